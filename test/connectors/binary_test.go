//go:build e2e

package connectors

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const program = "./mytwgd"

func TestBinaryFromTheGuide_Long(t *testing.T) {
	m := newModule(t)
	m.run(t, 0, "go", "build", "-ldflags=-s -w")

	t.Run("the connectors pass their suites", func(t *testing.T) {
		out := m.run(t, 0, "go", "test", "-vet=off", "-ldflags=-s -w", "-count=1", "-v", "./connectors")
		contains(t, out, "--- PASS: TestTail ", "--- PASS: TestArchive ", "--- PASS: TestArchive/Erase ", "--- PASS: TestArchive/Search ")
	})
	t.Run("the schema has both kinds", func(t *testing.T) {
		schema := m.run(t, 0, program, "config", "schema")
		if !json.Valid([]byte(schema)) {
			t.Fatal("the schema is not JSON")
		}
		contains(t, schema, `"tail"`, "Time between checks for new lines.", `"archive"`, "Directory for the records.", `"kafka"`, `"parquet"`)
	})

	// The guide's own commands write the configuration, and load and audit two records.
	m.run(t, 0, "sh", "-ec", regexp.MustCompile("(?s)```sh\n(.*?)```").FindStringSubmatch(m.guide)[1])
	input := filepath.Join(m.dir, "in.jsonl")
	want := strings.Fields(read(t, input))
	m.holds(t, want)

	t.Run("validate names the line of a bad option", func(t *testing.T) {
		good := read(t, filepath.Join(m.dir, "twgd.yaml"))
		for _, c := range []struct{ old, bad, place, problem string }{
			{"100ms", "1ms", "bad.yaml:8:", "10ms"},
			{input, "in.jsonl", "bad.yaml:7:", "expected an absolute path"},
			{"archive: {", "archive: {shared: maybe, ", "bad.yaml:11:", "archive.shared"},
		} {
			write(t, filepath.Join(m.dir, "bad.yaml"), strings.Replace(good, c.old, c.bad, 1))
			contains(t, m.run(t, 2, program, "validate", "-c", "bad.yaml"), c.place, c.problem)
		}
	})

	twgd := func(code int, args ...string) string {
		t.Helper()
		return m.run(t, code, program, append(args, "-c", "twgd.yaml")...)
	}
	// A second run continues at the cursor.
	for id := 3; id <= 250; id++ {
		want = append(want, fmt.Sprintf(`{"id":%d,"city":"Lyon"}`, id))
	}
	write(t, input, strings.Join(want, "\n")+"\n")
	twgd(0, "run", "--once")
	m.holds(t, want)
	twgd(0, "audit", "--values", "--rows", "--strict")

	// One changed value fails the audit, and a rebuild restores it.
	encoded := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	changed := m.rows(t)[1]
	write(t, changed, strings.Replace(read(t, changed), encoded(want[1]), encoded(`{"id":2,"city":"Rome"}`), 1))
	contains(t, twgd(3, "audit", "--values"), "__kafka_value")
	twgd(0, "sink", "rebuild", "orders/files")
	m.holds(t, want)
	twgd(0, "audit", "--values")

	// A running node erases a record, which then stays erased.
	config := filepath.Join(m.dir, "twgd.yaml")
	write(t, config, strings.Replace(read(t, config), "node: {", `node: {http: "127.0.0.1:0", `, 1))
	node := exec.CommandContext(t.Context(), program, "run", "-c", config)
	node.Dir, node.Stderr = m.dir, t.Output()
	must(t, node.Start())
	wait := sync.OnceValue(node.Wait)
	t.Cleanup(func() { _ = wait() }) // after a failure, the test's context has killed it
	twgd(0, "forget", "--where", "city=Oslo", "--yes")
	must(t, node.Process.Signal(os.Interrupt))
	must(t, wait())
	want = slices.Delete(want, 1, 2)
	m.holds(t, want)
	twgd(0, "sink", "rebuild", "orders/files")
	twgd(0, "run", "--once")
	m.holds(t, want)
	twgd(0, "audit", "--values", "--rows")
}

// rows returns the files of the sink's rows, in offset order.
func (m *module) rows(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(m.dir, "archive/orders/*/*/*.json"))
	must(t, err)
	return paths
}

// holds expects the sink to have exactly these values.
func (m *module) holds(t *testing.T, want []string) {
	t.Helper()
	var got []string
	for _, path := range m.rows(t) {
		var row struct{ Record struct{ Value []byte } }
		must(t, json.Unmarshal([]byte(read(t, path)), &row))
		got = append(got, string(row.Record.Value))
	}
	if len(got) == 0 || !slices.Equal(got, want) {
		t.Fatalf("the sink has %q, want %q", got, want)
	}
}

func contains(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("%q is missing from:\n%s", part, output)
		}
	}
}
