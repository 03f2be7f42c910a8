//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// sparkShell runs the statement in each file N.sql of a directory, and stores its rows or its error in N.json.
const sparkShell = `
import itertools, json, time
spark.conf.set("spark.sql.session.timeZone", "UTC")
spark.conf.set("spark.sql.sources.parallelPartitionDiscovery.parallelism", "1")
spark.conf.set("spark.databricks.delta.retentionDurationCheck.enabled", "false")
for n in itertools.count():
    path = f"{sys.argv[1]}/{n}"
    while not os.path.exists(path + ".sql"):
        time.sleep(0.05)
    if not (statement := open(path + ".sql").read()):
        break
    try:
        result = {"rows": [" ".join(map(str, row)) for row in spark.sql(statement).collect()]}
    except Exception as e:
        result = {"error": str(e)[:2000]}
    json.dump(result, open(path + ".tmp", "w"))
    os.rename(path + ".tmp", path + ".json")
`

// startSpark returns a function that runs a statement in one session of Spark, and returns its rows as text.
func startSpark(t *testing.T, run func(ctx context.Context, script string, args ...string) error) func(format string, args ...any) []string {
	dir, n, ended := harness.Dir(t), 0, make(chan struct{})
	var failure error
	go func() { failure = run(t.Context(), sparkShell, dir); close(ended) }()
	t.Cleanup(func() { <-ended })
	return func(format string, args ...any) []string {
		t.Helper()
		path, statement := filepath.Join(dir, fmt.Sprint(n)), fmt.Sprintf(format, args...)
		n++
		harness.Must(t, os.WriteFile(path+".new", []byte(statement), 0o600))
		harness.Must(t, os.Rename(path+".new", path+".sql"))
		var result struct {
			Rows  []string
			Error string
		}
		harness.Await(t, statement, 10*time.Minute, func() (string, bool) {
			select {
			case <-ended:
				if statement != "" || failure != nil {
					t.Fatalf("Spark has ended: %v", failure)
				}
				return "", true
			default:
			}
			data, err := os.ReadFile(path + ".json")
			return "no result", err == nil && json.Unmarshal(data, &result) == nil
		})
		if result.Error != "" {
			t.Fatalf("%s: %s", statement, result.Error)
		}
		return result.Rows
	}
}

func TestDeltaWithSpark_Long(t *testing.T) {
	t.Parallel()
	sql, root := startSpark(t, servers.DeltaSpark), harness.Dir(t)
	name := func(table string) string { return "delta.`" + root + "/" + table + "`" }
	created, own, latest := name("created"), name("own"), name("latest")
	sql(`create table %s (id smallint, region string, name varchar(20)) using delta partitioned by (region) tblproperties (
		'delta.columnMapping.mode' = 'name', 'delta.enableDeletionVectors' = 'true', 'delta.enableRowTracking' = 'true', 'delta.checkpointPolicy' = 'v2',
		'delta.enableInCommitTimestamps' = 'true', 'delta.checkpointInterval' = '3', 'delta.checkpoint.writeStatsAsJson' = 'false')`, own)
	sql("insert into %s values (-1, 'asia', 'by Spark')", own)
	b := lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer", "columns": map[string]string{"id": "bigint", "region": "text", "price": "decimal(9,2)", "gift wrap": "struct<paper: text>"}}}
		s.Sinks = nil
		for table, options := range map[string]map[string]any{"created": {"partition_by": []string{"hour"}}, "own": nil, "latest": {"keep": "latest"}} {
			sink := deltaTable{t, "file://" + root + "/" + table}.sink(options)[0]
			sink.Name = table
			s.Sinks = append(s.Sinks, sink)
		}
	})
	b.node.Start()
	b.sendOrders(0, 20, "")
	version, _, _ := strings.Cut(sql("describe history %s limit 1", created)[0], " ")
	b.sendOrders(20, 24, `,"price":-1.5,"gift wrap":{"paper":"red"}`)

	sql("restore %s to version as of %s", created, version)
	sql("optimize %s", own)
	sql("delete from %s where id = 3", own)
	sql("alter table %s rename column gift_wrap to wrapping", own)
	sql("optimize %s", latest)
	b.node.Kill()
	b.node.Start()
	b.sendOrders(22, 26, `,"price":2,"gift wrap":{"paper":"blue"}`)
	sql("optimize %s", created)
	sql("vacuum %s retain 0 hours", latest)
	b.exits(3, "own", "audit", "--values")
	b.exits(0, "", "recover", "--sink", "own", "--from", "0", "--to", "5")
	b.auditsClean()
	b.exits(0, "", "forget", "--key", "person-7", "--yes")
	b.sendOrders(25, 27, "")
	b.auditsClean()
	b.stop()

	expect := func(got []string, want ...string) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("Spark reads %q, want %q", got, want)
		}
	}
	const totals = "select count(*), count(distinct id), sum(id), sum(price), count_if(region = 'eu/west'), count_if(name = concat('name-', id, '.')) from %s"
	expect(sql(totals, created), "29 26 414 2.00 15 29")
	expect(sql(totals, own), "30 27 413 2.00 15 29")
	expect(sql(totals, latest), "26 26 344 3.00 14 26")
	expect(sql("select id, wrapping.paper from %s where id = 23 and price > 0 or id = -1 order by id", own), "-1 None", "23 blue")
	expect(sql("select count(distinct _metadata.row_id) from %s", own), "30")
	expect(sql("select id, gift_wrap.paper from %s where id between 21 and 22 and __kafka_timestamp > '2020-01-01' order by id", latest), "21 red", "22 blue")
	sql("")
}

func TestDeltaSkippingAndRetypeWithSpark_Long(t *testing.T) {
	t.Parallel()
	sql := startSpark(t, servers.DeltaSpark)
	d, filters := deltaOfExtremes(t)
	for predicate, want := range filters {
		if got := slices.Sorted(slices.Values(sql("select id from %s where %s", d.inSpark(), predicate))); strings.Join(got, " ") != want {
			t.Errorf("%s: Spark reads %q, want %s", predicate, got, want)
		}
	}
	retypeWithSpark(t, sql)
	sql("")
}

// retypeWithSpark retypes a column of a table to which Spark has added column mapping.
func retypeWithSpark(t *testing.T, sql sparkSQL) {
	d := newDeltaTable(t)
	b := layOrders(t, d, nil)
	b.node.Start()
	b.sendOrders(0, 1, `,"qty":1`)
	b.sendOrders(1, 2, `,"qty":1.5`)
	b.stop()
	sql("ALTER TABLE delta.`%s` SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')", d.to)
	b.exits(0, "2 rows rebuilt", "columns", "retype", "--column", "qty", "--type", "double")
	if got := sql("SELECT sum(qty) FROM delta.`%s`", d.to); got[0] != "2.5" {
		t.Errorf("Spark reads the sum %q", got)
	}
	d.answers(map[string][]string{"select id, qty, _extra from t order by id": {"0 1.0 None", "1 1.5 None"}})
}
