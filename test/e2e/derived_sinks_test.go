//go:build e2e

package e2e

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed derived_sinks.py
var derivedSinksScript string

// basketTables hide the email address, and drop test orders and items without a quantity. The edited queries
// have another column, and also drop every third order and single items.
func basketTables(edited bool) []harness.Table {
	more, where, least := "", "status <> 'test'", "1"
	if edited {
		more, where, least = ", upper(status) as added", where+" and id % 3 <> 0", "2"
	}
	return []harness.Table{
		{Name: "baskets", SQL: "select id, split_part(email, '@', 1) as label" + more + " from s where " + where + " or __kafka_tombstone"},
		{Name: "items", SQL: "select id, i ->> 'sku' as label" + more + " from s, unnest(json_elements(items)) as i where " + where + " and (i ->> 'qty')::integer >= " + least},
	}
}

// basketRow is a row of either table, as any reader returns it.
type basketRow struct {
	RecordID  string `json:"_twg_record_id"`
	Index     *int   `json:"_twg_index"`
	Tombstone bool   `json:"__kafka_tombstone"`
	Key       string
	ID        int64
	Label     string
	Added     string
}

func (r basketRow) String() string {
	return fmt.Sprintf("%s %s[%d] tombstone=%v %d %s %s", r.Key, r.RecordID, *cmp.Or(r.Index, new(-1)), r.Tombstone, r.ID, r.Label, r.Added)
}

// basketSink is a sink of one table, with the independent readers of its destination.
type basketSink struct {
	harness.Sink
	atLeastOnce bool
	readers     []func() []json.RawMessage
}

// basketBed is a stream with sinks for both tables.
type basketBed struct {
	*bed
	sinks  []basketSink
	edited bool
	want   map[string][]string
}

func layBaskets(t *testing.T, kinds ...func(t *testing.T, table string) basketSink) *basketBed {
	b := &basketBed{want: map[string][]string{}}
	b.bed = layOn(t, suite.Topic(t, 2, map[string]string{"retention.ms": "-1"}), func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "email": "text", "status": "text", "items": "json"}}}
		s.Tables = basketTables(false)
		for _, table := range s.Tables {
			for _, kind := range kinds {
				k := kind(t, table.Name)
				k.Name, k.From, k.Deadline = k.Name+"-"+table.Name, table.Name, "10m"
				b.sinks, s.Sinks = append(b.sinks, k), append(s.Sinks, k.Sink)
			}
		}
	})
	return b
}

// send produces n records, of which every fifth is a test order. With onlyTests, all are.
func (b *basketBed) send(n int64, onlyTests bool) { b.expect(b.Send(b.orders(n, onlyTests)...)) }

// expect adds the rows that the current queries make of these records.
func (b *basketBed) expect(records []harness.Record) {
	added, least := "", 1
	if b.edited {
		added, least = "OPEN", 2
	}
	for _, r := range records {
		var order struct {
			ID     int64
			Status string
			Items  []struct {
				SKU string
				Qty int
			}
		}
		if r.Value != nil {
			harness.Must(b, json.Unmarshal(r.Value, &order))
		}
		if order.Status == "test" || b.edited && r.Value != nil && order.ID%3 == 0 {
			continue
		}
		row := basketRow{RecordID: suite.IDs(b.topic, []harness.Record{r})[0], Key: string(r.Key), Tombstone: r.Value == nil, ID: order.ID}
		if !row.Tombstone {
			row.Label, row.Added = fmt.Sprint("user", order.ID), added
		}
		b.want["baskets"] = append(b.want["baskets"], row.String())
		for i, item := range order.Items {
			if row.Index, row.Label = &i, item.SKU; item.Qty >= least {
				b.want["items"] = append(b.want["items"], row.String())
			}
		}
	}
}

func (b *basketBed) orders(n int64, onlyTests bool) (records []harness.Record) {
	for id := b.Count(); len(records) < int(n); id++ {
		status, items := "open", []string{}
		if onlyTests || id%5 == 0 {
			status = "test"
		}
		for k := range id % 7 {
			items = append(items, fmt.Sprintf(`{"sku":"s%d-%d","qty":%d}`, id, k, (id+k)%3))
		}
		r := harness.Record{Partition: int32(id % 2), Key: fmt.Append(nil, "key-", id), Timestamp: march(int(id % 3 * 24)).UnixMilli(),
			Value: fmt.Appendf(nil, `{"id":%d,"email":"user%[1]d@secret.example","status":%q,"items":[%s]}`, id, status, strings.Join(items, ","))}
		if !onlyTests && id%50 == 1 {
			r.Value = nil
		}
		records = append(records, r)
	}
	return records
}

// edit changes both queries while the node is stopped.
func (b *basketBed) edit() {
	b.committed()
	b.stop()
	b.node.Streams[0].Tables, b.edited = basketTables(true), true
	b.node.Start()
}

// compare checks every reader of every sink. Only an at-least-once sink may repeat rows, and only after a kill.
func (b *basketBed) compare(killed bool) {
	b.committed()
	b.stop()
	for _, k := range b.sinks {
		for n, read := range k.readers {
			var got []string
			for _, text := range read() {
				var row basketRow
				if harness.Must(b, json.Unmarshal(text, &row)); strings.Contains(string(text), "secret") {
					b.Fatalf("%s has a column that the query has dropped: %s", k.Name, text)
				}
				got = append(got, row.String())
			}
			if slices.Sort(got); killed && k.atLeastOnce {
				got = slices.Compact(got)
			}
			harness.SameIDs(b, fmt.Sprint(k.Name, ", reader ", n), got, b.want[k.From])
		}
	}
}

// audit expects the sinks that twgd can read to match raw.
func (b *basketBed) audit() {
	b.Helper()
	args := []string{"--values"}
	for _, k := range b.sinks {
		if k.atLeastOnce {
			args = append(args, "--skip-sink", k.Name)
		}
	}
	if code, report := b.node.Audit(args...); code != 0 {
		b.Errorf("audit %q exits with code %d: %+v", args, code, report.Findings)
	}
}

func basketReader(t *testing.T, args ...string) func() []json.RawMessage {
	return func() (rows []json.RawMessage) {
		harness.Must(t, servers.PythonJSON(t.Context(), derivedSinksScript, nil, &rows, args...))
		return rows
	}
}

func basketsInPostgres(t *testing.T, _ string) basketSink {
	dsn := suite.Database(t)
	return basketSink{Sink: harness.ToPostgres("db", dsn), readers: []func() []json.RawMessage{func() []json.RawMessage {
		return harness.Query[json.RawMessage](t, dsn, "SELECT to_jsonb(o) || jsonb_build_object('key', convert_from(__kafka_key, 'UTF8')) FROM orders o")
	}}}
}

func basketsInParquet(t *testing.T, _ string) basketSink {
	dir := harness.Dir(t)
	return basketSink{Sink: harness.ToParquet("files", "file://"+dir), readers: []func() []json.RawMessage{basketReader(t, "pyarrow_files", dir)}}
}

func basketsByDay(t *testing.T, _ string) basketSink {
	dir := harness.Dir(t)
	k := basketSink{Sink: harness.ToParquet("days", "file://"+dir), readers: []func() []json.RawMessage{basketReader(t, "duckdb_files", dir)}}
	k.Parquet.PartitionBy = "day"
	return k
}

func basketsInKafka(t *testing.T, _ string) basketSink {
	brokers, topic := suite.Kafka.Brokers(), suite.Topic(t, 2, map[string]string{"retention.ms": "-1"}).Name
	return basketSink{toKafka("copy", brokers, topic, nil), true, []func() []json.RawMessage{basketReader(t, "kafka_topic", strings.Join(brokers, ","), topic)}}
}

func basketsInArrow(kind string) func(*testing.T, string) basketSink {
	return func(t *testing.T, _ string) basketSink {
		store, sink := arrowSinks[kind](t)
		return basketSink{sink, true, []func() []json.RawMessage{basketReader(t, "arrow_streams", store.Dir)}}
	}
}

func (l *lakehouse) baskets(t *testing.T, table string) basketSink {
	k := basketSink{Sink: l.sink(map[string]any{"table": "sales." + table, "partition_by": []string{"bucket(2, label)"}})[0]}
	for _, reader := range []string{"pyiceberg_table", "duckdb_table"} {
		k.readers = append(k.readers, func() (rows []json.RawMessage) {
			harness.Must(t, l.catalog.Python(t.Context(), derivedSinksScript, nil, &rows, reader, "sales."+table))
			return rows
		})
	}
	return k
}

func TestSinksTakeDerivedTables(t *testing.T) {
	t.Parallel()
	b := layBaskets(t, basketsInPostgres, basketsInParquet, basketsInKafka)
	b.send(300, false)
	b.node.Start()
	b.compare(false)
}

func TestDerivedSinksSurviveKills_Long(t *testing.T) {
	t.Parallel()
	b := layBaskets(t, basketsInPostgres, basketsInParquet, basketsByDay, basketsInKafka, basketsInArrow("flight"), basketsInArrow("zerobus"),
		newLakehouse(t, servers.IcebergOptions{}).baskets)
	b.node.Start()
	b.send(20, true) // no sink gets a row
	b.committed()
	for range 3 {
		b.send(500, false)
		b.committed()
		b.send(1500, false)
		n := b.Count()
		b.node.WaitUntil("new records in raw", sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() > n-1500 })
		b.node.Kill()
		b.node.Start()
	}
	b.edit()
	b.send(200, false)
	b.compare(true)
	b.audit()
}

func TestIcebergRebuildAppliesAnEditedQuery_Long(t *testing.T) {
	t.Parallel()
	b := layBaskets(t, newLakehouse(t, servers.IcebergOptions{}).baskets)
	b.node.Start()
	for range 3 {
		b.send(300, false)
		b.committed()
	}
	b.edit()
	for _, k := range b.sinks {
		b.send(300, false) // the node commits these beside the rebuild
		if code, out := b.node.Ask("sink", "rebuild", "s/"+k.Name); code != 0 || !strings.Contains(out, "yields no row") {
			t.Fatalf("the rebuild of %s exits with code %d:\n%s", k.Name, code, out)
		}
	}
	clear(b.want)
	b.expect(b.Acked())
	b.compare(false)
	b.audit()
}

func TestGlueDescribesUnnestedRows_Long(t *testing.T) {
	t.Parallel()
	moto, err := servers.Moto(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, moto.Close()) })
	harness.Must(t, moto.Python(t.Context(), `import boto3; boto3.client("glue").create_database(DatabaseInput={"Name": "sales"}); print(0)`, nil, new(int)))
	b := layBaskets(t, func(t *testing.T, table string) basketSink {
		k := basketSink{Sink: harness.ToParquet("glue", suite.Bucket(t, table))}
		k.Parquet.PartitionBy = "day"
		k.Parquet.Glue = map[string]any{"database": "sales", "table": table, "aws": map[string]string{"endpoint": moto.URL(), "region": servers.MotoRegion}}
		k.readers = append(k.readers, func() []json.RawMessage { return basketReader(t, "duckdb_files", suite.Local(t, k.Parquet.To))() })
		return k
	})
	b.node.Start()
	b.send(100, false)
	b.edit()
	b.send(100, false)
	b.compare(false)
	var columns []string
	harness.Must(t, moto.Python(t.Context(), `import boto3, json
table = boto3.client("glue").get_table(DatabaseName="sales", Name="items")["Table"]
print(json.dumps([c["Name"] + ":" + c["Type"] for c in table["StorageDescriptor"]["Columns"][12:]]))`, nil, &columns))
	if want := []string{"id:bigint", "label:string", "_twg_index:int", "added:string"}; !slices.Equal(columns, want) {
		t.Errorf("the Glue table has the columns %q, want %q", columns, want)
	}
}
