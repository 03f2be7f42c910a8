//go:build e2e

package compat

import (
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestFormat1(t *testing.T) {
	if *recordFormat1 {
		recordFormat1State(t)
		return
	}
	for name, test := range map[string]func(*oldDeployment){
		"is refused and left intact": refuseFormat1,
		"streams continue":           continueFormat1,
		"backup is restored":         restoreFormat1,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(unpackFormat1(t))
		})
	}
}

// migrate returns the number of steps.
func (d *deployment) migrate(flags string) int {
	d.Helper()
	var result struct{ Steps []struct{} }
	harness.Must(d, json.Unmarshal(d.twgd("migrate "+flags), &result))
	return len(result.Steps)
}

// refuses checks that commands fail and name the migration.
func (d *deployment) refuses(commands ...string) {
	d.Helper()
	for _, command := range commands {
		code, stdout, stderr := d.try(command)
		if code == 0 || strings.HasPrefix(command, "run") && code != 5 || !strings.Contains(string(stdout)+stderr, "twgd migrate -c") {
			d.Errorf("twgd %s: exit code %d\n%s%s", command, code, stdout, stderr)
		}
	}
}

// stored returns the checksums of all files that twgd reads, and the coverage table.
func (d *deployment) stored() map[string]string {
	files := harness.Digests(d, d.state)
	maps.DeleteFunc(files, func(path, _ string) bool {
		return strings.HasPrefix(path, "/kafka") || strings.HasPrefix(path, "/empty") || strings.HasSuffix(path, "/lock")
	})
	files["coverage"] = harness.Query[string](d, d.env["DSN"], "select string_agg(c::text, ' ' order by c::text) from public._twg_coverage c")[0]
	return files
}

func refuseFormat1(d *oldDeployment) {
	before := d.stored()
	d.refuses("run", "validate", "validate --connect")
	if d.migrate("--dry-run") == 0 {
		d.Error("the dry run has no steps")
	}
	d.env["NODE"] = "empty" // without an old data directory, only raw shows the format
	for _, name := range format1Streams {
		d.refuses("audit --stream "+name, "raw cat --stream "+name)
	}
	d.refuses("validate", "run")
	_, out, _ := d.try("validate --connect")
	for _, what := range []string{"orders: raw: ", "payments: raw: ", "orders: sink db: "} {
		_, rest, _ := strings.Cut(string(out), what)
		if line, _, _ := strings.Cut(rest, "\n"); !strings.Contains(line, "twgd migrate") {
			d.Errorf("validate --connect: %s%s", what, line)
		}
	}
	delete(d.env, "NODE")

	node := harness.Connect(d, d.env["DSN"])
	_, err := node.Exec(d.Context(), "set application_name = 'twgd/payments/db'")
	harness.Must(d, err)
	if code, _, stderr := d.try("migrate"); code != 5 || !strings.Contains(stderr, "still connected") {
		d.Errorf("migrate while a node is connected: exit code %d: %s", code, stderr)
	}
	after := d.stored()
	harness.Unchanged(d, before, after, func(string) bool { return true })
	for path := range after {
		if before[path] == "" && !strings.HasPrefix(path, "/backup/empty") {
			d.Errorf("%s was created", path)
		}
	}
}

func continueFormat1(d *oldDeployment) {
	// Files that are reserved but missing must be written after the migration: a whole cut, and a cell.
	for _, pattern := range []string{"lake_orders/*/*/0/*0010-*.parquet", "lake_payments/*/*/1/*0003-*.parquet", "late/*/*/0/*0000-*.parquet"} {
		harness.Must(d, os.Remove(d.glob(pattern)[0]))
	}
	d.migrate("")
	d.continues()

	// The second node has only files of its own left to convert.
	d.env["NODE"] = "other"
	d.refuses("run")
	if steps := d.migrate(""); steps != len(format1Streams)+1 {
		d.Errorf("the second node had %d steps", steps)
	}
	d.compareQuarantine(3)
	d.twgd("validate --connect")

	d.reconfigure(`"${RAW_orders}"`, `"${RAW_orders}", shared: true`)
	for _, command := range []string{"validate", "validate --connect"} {
		if code, out, _ := d.try(command); code != 1 || !strings.Contains(string(out), "incompatible raw store layout") {
			d.Errorf("%s of the wrong layout: exit code %d\n%s", command, code, out)
		}
	}
}

// continues checks a deployment whose migration has just finished.
func (d *oldDeployment) continues() {
	before := d.stored()
	if steps := d.migrate(""); steps != 0 || !maps.Equal(before, d.stored()) {
		d.Errorf("a second migration had %d steps, or changed something", steps)
	}
	d.start()
	d.awaitOldCluster(1)
	d.ingest(upgradeAt, endAt)
	d.stop()
	d.compareStores(endAt)
	d.compareAudit("audit --rows --full --values", endAt)
	d.compareQuarantine(13, 23)
	for _, name := range format1Streams {
		d.twgd("raw verify --stream " + name)
	}
}

func restoreFormat1(d *oldDeployment) {
	d.twgd("backup verify")
	harness.Must(d, os.RemoveAll(d.path("node")))
	d.migrate("")
	d.compareAudit("audit --rows --values", upgradeAt)
	d.start()
	d.awaitOldCluster(2)
	d.stop()
}

// awaitOldCluster waits for the tuned setting, and for the dedup entries of the offsets that the first node
// has read.
func (d *oldDeployment) awaitOldCluster(incarnation int) {
	d.Helper()
	entries := len(format1Streams) * len(format1Records(upgradeAt, duplicate, func(offset int) bool { return offset >= 3 && offset < 10 }))
	d.await("the stored cluster state", func(s status) bool {
		c := s.Cluster
		return c.Incarnation == incarnation && c.Settings["cluster.replace_after"] == "7m" && c.Entries == entries
	})
}
