package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestTestsOfTables(t *testing.T) {
	l := newLab(t)
	conf := l.clustered(l.deduped(l.deriving(inferredOrders, orderTables, "tags"), "    dedup: {mode: drop}\n    contract: {unique: true}\n"))
	run := func(code int, records string, want ...string) {
		t.Helper()
		file := filepath.Join(l.dir, "tests.yaml")
		l.must(os.WriteFile(file, []byte("tests:\n- name: tables\n  records:\n"+records), 0o644))
		l.wants(code, want, "test", "-c", conf, file)
	}
	run(exit.Done, `
  - {value: {id: 9, county: kent}, tables: {clean: {blocked: has no column "country"}}}
  - {value: {id: 1, country: de, tags: []}, row: {id: 1, country: de, tags: []}}
  - {value: {id: 0}, tables: {clean: {filtered: true}, tags: {filtered: true}}}
  - value: {id: 7, country: fr, total: 1.5, tags: [7, 8]}
    tables:
      clean: {rows: [{id: 7, country: FR, total: 1.50, tags: [7, 8]}]}
      tags: {rows: [{id: 7, tag: "7", share: 50}, {id: 7, tag: "8", share: 50, _twg_index: 1}]}
  - {value: {id: 3, total: 0}, row: {id: 3, total: 0}, tables: {clean: {rule: positive, rejected: dq}, tags: {rule: positive}}}
  - {value: {id: 4, total: 1}, tables: {tags: {rows: []}}}
  - {value: {id: 5, total: 1, tags: [1]}, tables: {tags: {rejected: "dq: table tags, column share"}}}
  - {value: {id: 5, total: 1, tags: [1]}, duplicate: true, tables: {clean: {rows: []}}}
  - {value: "{", tables: {clean: {rejected: decode}}}
`)
	run(exit.Failed, `  - {value: {id: 7, country: fr, total: 1, tags: [7]}}
  - {value: {id: 6, total: 1, tags: [7]}, tables: {clean: {rows: [{id: 6, total: 2, tags: [7]}]}, tags: {rows: [{id: 6, tag: "7", share: 100, _twg_index: 1}]}}}
  - {value: {id: 4, total: 1}, tables: {clean: {rows: []}, tags: {filtered: true}}}
  - {value: {id: 3, total: 0}, tables: {clean: {rows: []}, tags: {rule: other}}}
  - {value: {id: 1}, row: {id: 2}, tables: {clean: {rejected: dq}, tags: {}}}
`,
		`:4: record 1: table tags: no expectation set; got rows: [{"id":7,"tag":"7","share":50,"_twg_index":0}]`,
		":5: record 2: table clean: row 1: total is 1.00, expected 2\n", ":5: record 2: table tags: row 1: _twg_index is 0, expected 1\n",
		`:6: record 3: table clean: expected 0 rows; got rows: [{"id":4,`, ":6: record 3: table tags: expected the record to be filtered; got rows: []\n",
		":7: record 4: table clean: expected rows; record rejected: dq: table clean, rule positive: is false\n", ":7: record 4: table tags: expected a reject by rule other; ",
		":8: record 5: id is 1, expected 2\n", ":8: record 5: table clean: expected a reject with reason dq; got filtered: true\n", ":8: record 5: table tags: no expectation set; got filtered: true\n")
	for tables, want := range map[string]string{
		"{claen: {rows: []}}":                 `line 4: stream orders has no table "claen"; did you mean clean?`,
		"{clean: {rows: {id: 1}}}":            "tables.clean.rows: expected a list of rows",
		"{clean: {rows: [], filtered: true}}": "only one outcome is allowed: rows, filtered are given",
		"{clean: {row: {id: 1}}}":             "did you mean rows",
	} {
		run(exit.Usage, "  - {value: {id: 1}, tables: "+tables+"}\n", want)
	}
}
