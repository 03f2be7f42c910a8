//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// retypeBed is a stream of JSON into a typed table and typed files.
type retypeBed struct {
	*bed
	dsn, lake string
}

func layRetype(t *testing.T, columns map[string]string) *retypeBed {
	b := &retypeBed{dsn: suite.Database(t), lake: harness.Dir(t)}
	b.bed = lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer", "columns": columns}}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", b.dsn), harness.ToParquet("lake", "file://"+b.lake)}
		s.Sinks[0].Postgres.Rows, s.Sinks[1].Parquet.Rows = "typed", "typed"
		s.Source.Kafka.Topics, s.Source.Kafka.Group, s.Source.Kafka.Session, s.Source.Kafka.Partitions = nil, "", "", map[string][]int32{s.Source.Kafka.Topics[0]: {0, 1}}
	})
	return b
}

// discounts sends n records with this discount, and waits until all sinks cover them.
func (b *retypeBed) discounts(n int64, value string) {
	b.Helper()
	b.send(n, value)
	b.complete(b.Count())
}

func (b *retypeBed) send(n int64, value string) {
	var records []harness.Record
	for i := range n {
		records = append(records, harness.Record{Partition: int32(i % 2), Value: fmt.Appendf(nil, `{"id":%d,"discount":%s}`, b.Count()+i, value)})
	}
	b.Send(records...)
}

func (b *retypeBed) run(code int, text, command string) {
	b.Helper()
	got, printed := b.node.Ask(strings.Fields(command)...)
	if got != code || !strings.Contains(printed, text) {
		b.Fatalf("twgd %s: exit code %d, want %d and %q:\n%s", command, got, code, text, printed)
	}
	b.Logf("twgd %s:\n%s", command, printed)
}

func (b *retypeBed) table(expressions, want string) {
	b.Helper()
	b.compare("PostgreSQL", harness.Query[string](b, b.dsn, "select concat_ws(' ', "+expressions+") from orders"), []string{want})
}

// sumDiscounts reads each file separately, so that no reader reconciles their types.
const sumDiscounts = `
import glob, json, sys, pyarrow.parquet as pq
files = [pq.ParquetFile(f).read() for f in glob.glob(sys.argv[1] + "/**/*.parquet", recursive=True)]
values = lambda name: [v for f in files for v in f[name].to_pylist() if v is not None]
types = "|".join(sorted({str(f["discount"].type) for f in files}))
print(json.dumps([f"{types} {len(values('id'))} {sum(values('discount'))} {len(values('_extra'))}"]))
`

// files checks the types of discount, the number of rows, their sum, and the rows with _extra.
func (b *retypeBed) files(dir, want string) {
	b.Helper()
	var got []string
	harness.Must(b, servers.PythonJSON(b.Context(), sumDiscounts, nil, &got, dir))
	b.compare("pyarrow", got, []string{want})
}

func (b *retypeBed) counts(misfits float64, rejected int64) {
	b.Helper()
	b.node.WaitUntil(fmt.Sprint(misfits, " misfits and ", rejected, " rejects"), patience, func(s harness.StreamStatus) bool {
		return b.metric("twg_sink_misfit_values") == misfits && s.Quarantine.Records != nil && *s.Quarantine.Records == rejected
	})
}

const discountTotals = "min(pg_typeof(discount)::text), count(*), sum(discount), count(_extra)"

func TestRetypeCorrectsSums_Long(t *testing.T) {
	t.Parallel()
	columns := map[string]string{"id": "bigint", "discount": "bigint"}
	b := layRetype(t, columns)
	b.node.Start()
	b.discounts(100, "1")
	b.discounts(4, "0.25") // rejected
	b.stop()
	delete(columns, "discount")
	b.node.Start()
	b.discounts(25_000, "2.5")
	b.counts(2*25_000, 4)
	b.stop()
	b.node.Start()
	b.counts(2*25_000, 4)
	b.table(discountTotals, "bigint 25100 100 25000")
	harness.Exec(t, b.dsn, "alter table orders add remark text; update orders set remark = 'mine' where id = 200")

	const retype = "columns retype --column discount --type decimal(12,2)"
	b.run(0, "sink lake: 25104 rows rebuilt (4 previously rejected)", retype)
	b.discounts(2, "0.75")
	b.counts(0, 0)
	b.table(discountTotals+", max(remark)", "numeric 25106 62602.50 0 mine")
	b.files(b.lake, "decimal128(38, 2) 25106 62602.50 0")
	b.run(0, "", "audit --rows --values --strict")
	b.stop()

	harness.Exec(t, b.dsn, "update orders set discount = 99 where id = 7; delete from orders where id = 8")
	b.run(3, "discount", "audit --values")
	b.run(0, "sink db: 25106 rows rebuilt (0 previously rejected)", "sink rebuild s/db")
	b.table(discountTotals, "numeric 25106 62602.50 0")

	later := harness.Dir(t)
	sink := harness.ToParquet("later", "file://"+later)
	sink.Parquet.Rows = "typed"
	b.node.Streams[0].Sinks = append(b.node.Streams[0].Sinks, sink)
	b.node.Start()
	b.complete(b.Count())
	b.files(later, "decimal128(38, 2) 25106 62602.50 0")
}

func TestRetypeLosesNoValue_Long(t *testing.T) {
	t.Parallel()
	columns := map[string]string{"id": "bigint", "discount": "text"}
	b := layRetype(t, columns)
	b.node.Start()
	b.discounts(4, `"3"`)
	b.discounts(1, `"none"`)
	b.stop()
	columns["discount"] = "bigint"
	b.run(3, "1 existing row would now be rejected", "columns retype --column discount")
	b.table(discountTotals+", max(_extra->>'discount')", "bigint 5 12 1 none")
	b.run(0, "1 rejected (1 removed)", "columns retype --column discount --allow-rejects")
	b.table(discountTotals, "bigint 4 12 0")
	b.files(b.lake, "int64 4 12 0")
	b.run(0, "", "audit --rows")

	b.node.Streams[0].Sinks[0].Postgres.Create = new(bool)
	columns["discount"] = "decimal(12,2)"
	const alter = `ALTER TABLE "public"."orders" ALTER COLUMN "discount" TYPE numeric USING "discount"::text::numeric;`
	b.run(5, alter, "columns retype --column discount")
	b.table(discountTotals, "bigint 4 12 0")
	b.run(0, "discount  bigint", "columns show")
	harness.Exec(t, b.dsn, alter)
	b.run(0, "is now decimal(12,2)", "columns retype --column discount")
	b.files(b.lake, "decimal128(38, 2) 4 12.00 0")

	// A covered row whose record raw does not have.
	harness.Exec(t, b.dsn, `update orders set __kafka_offset = 50, _twg_record_id = gen_random_uuid(), discount = 100 where id = 0;
		update _twg_coverage set spans = spans || int8range(50, 51)`)
	b.run(5, "1 row has offsets that are no longer in raw", "sink rebuild s/db")
	b.table(discountTotals, "numeric 4 109.00 0")
	b.run(3, "1 row has offsets that are no longer in raw", "sink rebuild s/db --partial")
	b.table(discountTotals, "numeric 5 112.00 0")
}

func TestRecoveredRejectsCountAsWritten_Long(t *testing.T) {
	t.Parallel()
	b := layRetype(t, map[string]string{"id": "bigint", "discount": "bigint"})
	b.node.Start()
	b.discounts(6, "1")
	harness.Exec(t, b.dsn, "alter table orders add constraint small check (id not between 6 and 8), add check (id <> 9)")
	b.discounts(4, "10")
	b.counts(0, 4)
	harness.Exec(t, b.dsn, "alter table orders drop constraint small")
	b.run(0, "added 3 rows; replayed 9 rows from 2 partitions (existing rows are unchanged): 3 previously rejected and now written, 1 rejected", "recover s/db --from 0")
	b.table(discountTotals, "bigint 9 36 0")
	b.counts(0, 1)
	b.stop()
	b.node.Start()
	b.counts(0, 1)
}

func TestRetypeReachesAllNodes_Long(t *testing.T) {
	t.Parallel()
	b := layRetype(t, map[string]string{"id": "bigint"})
	raw := suite.Bucket(t, "raw")
	var nodes []*harness.Node
	for _, id := range []string{"a", "b", "c"} {
		s := suite.Stream(b.topic, raw)
		s.Decode, s.Sinks, s.Raw.Flush.Age = b.stream.Decode, b.stream.Sinks, "100ms"
		s.Sinks[1].Parquet.Shared = true
		nodes = append(nodes, suite.Node(t, id, s))
	}
	harness.Gather(t, nodes)
	b.node = nodes[2]
	const retype = "columns retype --column discount --type double"
	for _, n := range nodes {
		n.Start()
	}
	await := func(text string, args ...string) {
		harness.Await(t, text, 2*time.Minute, func() (string, bool) {
			_, printed := b.node.Ask(args...)
			return printed, strings.Count(printed, text) == 4 // two partitions in two sinks
		})
	}
	harness.Await(t, "three members", time.Minute, func() (string, bool) {
		var overview struct{ Nodes []struct{ Version string } }
		_, body, _ := b.node.Get("/overview")
		return string(body), json.Unmarshal(body, &overview) == nil && len(overview.Nodes) == 3
	})
	b.send(10, "1")
	await(" 5 of 5", "audit", "--rows")
	b.run(0, "sink lake: 10 rows rebuilt", retype)
	b.send(10, "0.5")
	await(" 10 of 10", "audit", "--rows")
	b.table(discountTotals, "double precision 20 15 0")
	b.files(b.lake, "double 20 15.0 0")

	nodes[0].Stop()
	b.run(0, "sink db: 20 rows rebuilt", retype)
}
