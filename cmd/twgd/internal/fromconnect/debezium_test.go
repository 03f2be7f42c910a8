package fromconnect

import (
	"strings"
	"testing"
)

func TestDebeziumsSource(t *testing.T) {
	const source = "name=a\nconnector.class=PostgresConnector\ndatabase.hostname=h\ndatabase.dbname=d\n"
	for own, want := range map[string]string{
		"":                              "slot: twgd_debezium",
		"plugin.name=pgoutput":          "slot: debezium",
		"database.hostname=::1":         "postgres://[::1]:5432/d",
		"database.user=${file:/f:user}": "${A_DSN}",
		"table.whitelist=public.*":      "tables: [public*.*]",
		`table.include.list=^s\\.(orders?|t[12])$`:               "tables: [s.order, s.orders, s.t1, s.t2]",
		"table.include.list=.*line,x.t\nschema.include.list=s":   "tables: [s.*line]",
		"table.exclude.list=.*log.*":                             "exclude_tables: ['*.*log*', '*log*.*']",
		"schema.exclude.list=tmp":                                "exclude_tables: [tmp.*]",
		"publication.autocreate.mode=disabled":                   "no tables",
		`column.exclude.list=s.t.c\\d+`:                          "error: f: column.exclude.list: expected qualified names",
		"column.exclude.list=password":                           "error: f: column.exclude.list: expected qualified names",
		"column.mask.hash.MD5.with.salt.hunter2=(":               "expected qualified names",
		"column.include.list=s.t.id":                             "error: f: column.include.list",
		"table.include.list=s.t\ncolumn.include.list=s.t.(a|id)": "include_columns: [s.t.a, s.t.id]",
		"database.hostname=u:hunter2@h":                          "error: f: database.hostname",
		"transforms=m\ntransforms.m.type=MaskField$Value":        "error: f: transforms.m.type",
	} {
		r, err := Convert(File{"f", []byte(source + own)}, Options{})
		got := r.Config
		if err != nil {
			got = "error: " + err.Error()
		} else if !strings.Contains(got, " tables: ") {
			got += "no tables"
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("with %q, want %q and no secret:\n%s", own, want, got)
		}
	}
}
