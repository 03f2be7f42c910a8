package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline/expect"
)

const testingGuide = "../../../../docs/reference/testing.md"

// TestGuideToTests runs the files that the guide shows, and compares the output and the table of keys.
func TestGuideToTests(t *testing.T) {
	guide, err := os.ReadFile(testingGuide)
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{T: t}
	t.Chdir(t.TempDir())
	for _, block := range regexp.MustCompile("(?s)```yaml\n# (\\S+)\n.*?```").FindAllSubmatch(guide, -1) {
		text := bytes.TrimSuffix(bytes.TrimPrefix(block[0], []byte("```yaml\n")), []byte("```"))
		l.must(os.WriteFile(string(block[1]), text, 0o644))
	}
	code, out, said := l.twgd("test", "orders_test.yaml")
	if shown := "```\n$ twgd test orders_test.yaml\n" + out + said + "```\n"; code != exit.Failed || !bytes.Contains(guide, []byte(shown)) {
		t.Errorf("%s does not have\n%s", testingGuide, shown)
	}
	if keys := expect.Format.Keys("The file"); !bytes.Contains(guide, keys) {
		t.Errorf("%s does not have\n%s", testingGuide, keys)
	}
}

func TestTestsOfAConfiguration(t *testing.T) {
	l := &lab{T: t}
	dir := t.TempDir()
	write := func(name, text string) string {
		l.Helper()
		file := filepath.Join(dir, name)
		l.must(os.WriteFile(file, []byte(text), 0o644))
		return file
	}
	write("visit.avsc", visitSchema)
	write("more.avsc", strings.Replace(visitSchema, `]}`, `, {"name": "paid", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}}]}`, 1))
	stream := func(name, decode, dedup string) string {
		return "  - {name: " + name + ", source: {kafka: {brokers: [b:9092], topics: [" + name + "], group: " + name + "}}, raw: {to: file:///raw}, sinks: [{name: lake, parquet: {to: file:///lake/" + name + "}}], decode: " + decode + dedup + "}\n"
	}
	write("twgd.yaml", "node: {id: one}\ncluster: {size: 1, name: one}\nregistries: [{name: main, confluent: {urls: [\"http://registry\"], user: u, password: \"${file:/no/such}\"}}]\nstreams:\n"+
		stream("framed", "{value: {registry: main}}", "")+
		stream("held", "{value: {registry: main}, evolve: hold}", "")+
		stream("bare", "{value: {format: avro, schema: file://"+dir+"/visit.avsc}}", "")+
		stream("counted", "{value: {format: json, others: infer}}", ", dedup: {mode: measure, on: fields, fields: [id]}")+
		stream("dropped", "{value: {}}", ", dedup: {mode: drop}, contract: {unique: true}"))

	passing := write("passing.yaml", `
config: twgd.yaml
env: {"file:/no/such": hidden}
tests:
  - name: two schemas of a registry
    stream: framed
    records:
      - {value: {id: 1, city: Ulm}, schema: visit.avsc, row: {id: 1, city: Ulm}}
      - {value: {id: 2, city: Ely, paid: 1.5}, schema: more.avsc, row: {id: 2, city: Ely, paid: 1.50}}
      - {value: {id: 3, city: Bonn}, schema: visit.avsc, row: {id: 3, city: Bonn, paid: null}}
      - {value_b64: AAAAAAcCBlVsbQ==, schema: visit.avsc, row: {id: 1, city: Ulm}}
      - {value_b64: AAAAAAgCBlVsbQ==, rejected: "decode: schema 8: schema not found in the registry"}
      - {value: null, row: null}
  - name: new columns wait for an operator
    stream: held
    records:
      - {value: {id: 1, city: Ulm}, schema: visit.avsc, row: {id: 1, city: Ulm}}
      - {value: {id: 2, city: Ely, paid: 1.5}, schema: more.avsc, blocked: "new columns: paid"}
  - name: a schema for all values
    stream: bare
    records:
      - {value: {id: 1, city: Ulm}, row: {id: 1, city: Ulm}}
      - {value_b64: "/w==", rejected: decode}
  - name: duplicates have rows
    stream: counted
    records:
      - {value: {id: 1, at: 5e-1}, row: {id: 1, at: 0.5}}
      - {value: {id: 1.0, at: 7}, duplicate: true, row: {id: 1, at: 7}}
  - name: duplicates have none
    stream: dropped
    records:
      - {value: text}
      - {value: text, duplicate: true}
`)
	l.wants(exit.Done, []string{"ok    " + passing + ": two schemas of a registry\n", "ok    " + passing + ": duplicates have none\n"}, "test", passing)

	const fails = `
config: twgd.yaml
env: {"file:/no/such": hidden}
tests:
  - name: all wrong
    stream: counted
    records:
      - {value: {id: 1, on: true}, row: {id: 2, of: 1}}
      - {value: {id: 1}, row: {id: 1}}
      - {value: {id: 3}, duplicate: true, row: {id: 3}}
      - {value: {id: 4}, rejected: decode}
      - {value: "{", row: {id: 5}}
      - {value: {id: 6}}
`
	failing := write("failing.yaml", fails)
	l.wants(exit.Failed, []string{
		":8: record 1: id is 1, expected 2\n", ":8: record 1: of is null, expected 1\n", ":8: record 1: on is true, expected null\n",
		":9: record 2: unexpected duplicate; to expect it, add duplicate: true\n",
		":10: record 3: expected a duplicate, but no earlier record matches\n",
		`:11: record 4: record was accepted; got row: {"id":4}`,
		":12: record 5: record rejected: decode: ",
		`:13: record 6: no expectation set; got row: {"id":6}`,
	}, "test", failing)

	l.wants(exit.Usage, []string{`test "all wrong": the configuration has 5 streams: name one with stream: NAME`}, "test", write("which.yaml", strings.Replace(fails, "    stream: counted\n", "", 1)))
	for problem, test := range map[string]string{
		":5:5: tests[0].records[0].value: missing required key: for a tombstone, use value: null": "{row: null}",
		"only one outcome is allowed: row, rejected are given":                                    "{value: 1, row: {}, rejected: decode}",
		"line 5: stream framed uses registry main, which tests do not contact":                    "{value: 1}",
		"line 5: the value does not match its schema":                                             "{value: {id: x}, schema: visit.avsc}",
		"no such file or directory":                                                               "{value: {id: x}, schema: none.avsc}",
		"not a JSON number":                                                                       "{value: {id: [0x10]}, schema: visit.avsc}",
	} {
		file := write("bad.yaml", "env: {\"file:/no/such\": hidden}\ntests:\n- {name: n, stream: framed, records: [\n\n    "+test+"]}\n")
		l.wants(exit.Usage, []string{problem}, "test", "-c", dir+"/twgd.yaml", file)
	}
}
