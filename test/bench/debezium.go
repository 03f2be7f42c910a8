//go:build e2e

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed peer_upsert.py
var upsertScript string

// connectFields returns the fields of a Connect schema, given as name:type.
func connectFields(fields string) string {
	var out []string
	for f := range strings.FieldsSeq(fields) {
		name, typ, _ := strings.Cut(f, ":")
		out = append(out, fmt.Sprintf(`{"type":%q,"optional":true,"field":%q}`, typ, name))
	}
	return strings.Join(out, ",")
}

// newChangeEvents returns n events of about 3 KB as Debezium writes them with schemas. Each key is created,
// and updated twice.
func newChangeEvents(n, partitions int, now time.Time) workload {
	row := connectFields("id:int64 customer:int64 quantity:int64 sku:string status:string currency:string city:string email:string note:string price:double gift:boolean") +
		`,{"type":"int64","optional":true,"name":"io.debezium.time.MicroTimestamp","version":1,"field":"created_at"}`
	source := connectFields("version:string connector:string name:string ts_ms:int64 snapshot:string db:string ts_us:int64 ts_ns:int64 schema:string table:string txId:int64 lsn:int64 xmin:int64")
	schema := fmt.Sprintf(`{"type":"struct","fields":[{"type":"struct","fields":[%[1]s],"optional":true,"name":"shop.public.orders.Value","field":"before"},`+
		`{"type":"struct","fields":[%[1]s],"optional":true,"name":"shop.public.orders.Value","field":"after"},`+
		`{"type":"struct","fields":[%s],"optional":false,"name":"io.debezium.connector.postgresql.Source","field":"source"},%s],"optional":false,"name":"shop.public.orders.Envelope"}`,
		row, source, connectFields("op:string ts_ms:int64"))
	rng := rand.New(rand.NewPCG(1, 2))
	w, keys := make(workload, partitions), (n+2)/3
	for i := range n {
		id, at, op := i%keys, now.Add(time.Duration(i)*time.Microsecond), "u"
		if i < keys {
			op = "c"
		}
		customer := rng.IntN(5_000_000)
		value := fmt.Appendf(nil, `{"schema":%s,"payload":{"before":null,"after":{"id":%d,"customer":%d,"quantity":%d,"sku":"SKU-%06d","status":"paid","currency":"EUR","city":"Lyon",`+
			`"email":"user%d@example.com","note":"invoice %08x","price":%v,"gift":%t,"created_at":%d},"source":{"version":"3.6.0.Final","connector":"postgresql","name":"shop",`+
			`"ts_ms":%d,"snapshot":"false","db":"shop","ts_us":%d,"ts_ns":%d,"schema":"public","table":"orders","txId":%d,"lsn":%d,"xmin":null},"op":%q,"ts_ms":%d}}`,
			schema, id, customer, 1+rng.IntN(9), rng.IntN(1e6), customer, rng.Uint32(), float64(rng.IntN(1e5))/100, rng.IntN(8) == 0, at.UnixMicro(),
			at.UnixMilli(), at.UnixMicro(), at.UnixNano(), i/10, 200*i, op, at.UnixMilli())
		key := fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"type":"int64","optional":false,"field":"id"}],"optional":false,"name":"shop.public.orders.Key"},"payload":{"id":%d}}`, id)
		p := id % partitions
		w[p] = append(w[p], record.Record{Key: key, Value: value, Offset: int64(len(w[p])), Timestamp: at.UnixMilli()})
	}
	return w
}

// measureDebezium applies change events to Postgres with keep: latest, beside a Python loop.
func measureDebezium(ctx context.Context, b *bench) error {
	const topic, columns = "bench_changes", "id, customer, quantity, sku, status, currency, city, email, note, price, gift, created_at"
	w := newChangeEvents(b.records/largeShare, b.partitions, time.Now())
	if err := errors.Join(b.fillTopic(ctx, topic, w), b.needPostgres(ctx)); err != nil {
		return err
	}
	n := w.count()
	var ours, theirs, serverRatio []float64
	for run := range b.runs {
		table, start := fmt.Sprint("changes", run), serverCPU(b.postgres.PID())
		if err := b.inScratch(func(dir string) error {
			sink := fmt.Sprintf("{name: %s, postgres: {dsn: %q, table: %[1]s, create: true, rows: typed, keep: latest, metadata: key}}", table, b.dsn)
			u, err := b.loadTopic(ctx, dir, topic, sink, "{key: {format: json, unwrap: connect}, value: {format: json, unwrap: debezium}}")
			ours = append(ours, float64(n)/u.cpu.Seconds())
			return err
		}); err != nil {
			return err
		}
		between := serverCPU(b.postgres.PID())
		var python float64
		if err := servers.PythonJSON(ctx, upsertScript, nil, &python, b.kafka.Brokers()[0], topic, "peer-"+table, b.dsn, fmt.Sprint(n)); err != nil {
			return err
		}
		theirs = append(theirs, float64(n)/python)
		serverRatio = append(serverRatio, (between-start).Seconds()/(serverCPU(b.postgres.PID())-between).Seconds())
		var same int
		if err := b.db.QueryRow(ctx, "SELECT count(*) FROM "+table+" JOIN peer USING ("+columns+")").Scan(&same); err != nil {
			return err
		}
		_, err := b.db.Exec(ctx, "DROP TABLE peer, "+table)
		if err := errors.Join(err, wantRows(same, (n+2)/3)); err != nil {
			return err
		}
	}
	b.report.addRivals("Debezium's events to Postgres", "Python", ours, theirs, 2)
	b.report.add("CPU time of the server for twgd / for Python", "ratio", serverRatio)
	return nil
}
