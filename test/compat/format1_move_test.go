//go:build e2e

package compat

import (
	"strings"
	"testing"
)

// TestFormat1IsConvertedBeforeItMoves_Long takes the oldest data to new locations, where its streams continue.
func TestFormat1IsConvertedBeforeItMoves_Long(t *testing.T) {
	t.Parallel()
	d := unpackFormat1(t)
	old, text := d.path("old.yaml"), readFile(t, d.config)
	for _, name := range []string{"RAW_orders", "RAW_payments", "LAKE_orders"} {
		text = strings.ReplaceAll(text, "${"+name+"}", d.env[name])
		d.env[name] += "_moved"
	}
	writeFile(t, old, text)
	d.reconfigure(`"${RAW_orders}"`, `"${RAW_orders}", shared: true`)
	if code, _, stderr := d.try("migrate --from " + old); code != 5 || !strings.Contains(stderr, "`twgd migrate -c "+old+"` first") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	moved := d.config
	d.config = old
	d.migrate("")
	d.config = moved
	d.migrate("--from " + old)
	d.continues()
}

func TestFormat1BecomesShared_Long(t *testing.T) {
	t.Parallel()
	d := unpackFormat1(t)
	d.reconfigure(`"${RAW_orders}"`, `"${RAW_orders}", shared: true`)
	if out := d.twgd("migrate"); !strings.Contains(string(out), "once more") {
		t.Fatalf("the first run does not ask for a second one: %s", out)
	}
	d.refuses("run --once") // without --once, the node would run its other stream
	d.migrate("")
	d.continues()
}
