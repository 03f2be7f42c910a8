//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/pipeline/codec/codectest"
	"github.com/stream-arrow/twgd/test/servers"
)

// loadedSink is a stream that has been loaded with run --once, so that commands can be measured on it.
type loadedSink struct {
	dir     string
	records int
	load    used
}

// sinkUnderCommand returns the options of a sink below a folder.
type sinkUnderCommand struct {
	name    string
	options func(dir string) string
}

func inFolder(kind string) func(string) string {
	return func(dir string) string { return fmt.Sprintf(`%s: {to: "file://%s/lake", rows: typed}`, kind, dir) }
}

var localDelta = sinkUnderCommand{"Delta", inFolder("delta")}

// inCatalog returns an Iceberg sink that has a new table each time.
func inCatalog(uri string) sinkUnderCommand {
	return sinkUnderCommand{"Iceberg", func(string) string {
		return fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.t%s, rows: typed}", uri, rand.Text())
	}}
}

// commandInput is a topic and the way to decode it.
type commandInput struct {
	topic, decode string
	records       int
}

func (b *bench) produceInput(ctx context.Context, w workload, decode string) (commandInput, error) {
	in := commandInput{"bench_" + rand.Text(), decode, w.count()}
	if _, err := b.kafka.CreateTopic(ctx, in.topic, int32(len(w)), nil); err != nil {
		return in, err
	}
	return in, w.produce(ctx, b.kafka.Brokers(), in.topic, kgo.ProducerBatchCompression(kgo.Lz4Compression()))
}

func (b *bench) produceFlatInput(ctx context.Context, records, partitions int) (commandInput, error) {
	w, _ := newFlatOrders(records, partitions, time.Now())
	return b.produceInput(ctx, w, "{value: {format: json, columns: "+flatOrderColumns+"}}")
}

func (b *bench) produceAvroInput(ctx context.Context) (commandInput, error) {
	schema := filepath.Join(b.dir, "order.avsc")
	w, err := newOrders(b.records/typedShare, b.partitions, time.Now())
	if err := errors.Join(err, os.WriteFile(schema, []byte(codectest.OrderSchema), 0o644)); err != nil {
		return commandInput{}, err
	}
	return b.produceInput(ctx, w, fmt.Sprintf(`{value: {format: avro, schema: "file://%s"}}`, schema))
}

// withLoaded loads a topic into a sink, and calls f before it deletes the files.
func (b *bench) withLoaded(ctx context.Context, in commandInput, sink sinkUnderCommand, f func(loadedSink) error) error {
	return b.inScratch(func(dir string) error {
		stream := b.stream(in.topic, "file://"+dir+"/raw", "{name: lake, "+sink.options(dir)+"}")
		load, err := b.runOnce(ctx, dir, "\n"+stream+"    decode: "+in.decode+"\n")
		if err != nil {
			return err
		}
		return f(loadedSink{dir, in.records, load})
	})
}

// sinkCommand is a command whose output must show that it has handled all rows.
type sinkCommand struct {
	args []string
	want string // with the number of rows
}

var (
	auditValues = sinkCommand{[]string{"audit", "--values"}, "values: %d rows compared with raw, 0 differences"}
	rebuildSink = sinkCommand{[]string{"sink", "rebuild", "bench/lake"}, "%d rows rebuilt"}
)

// runOn returns what a command used, including its startup.
func (b *bench) runOn(ctx context.Context, s loadedSink, c sinkCommand) (u used, wall time.Duration, err error) {
	n, err := execute(filepath.Join(s.dir, "command.log"), b.env, b.twgd, append(c.args, "-c", filepath.Join(s.dir, "twgd.yaml"))...)
	if err != nil {
		return u, 0, err
	}
	for n.sleep(ctx, 10*time.Millisecond) == nil {
		u.peak = max(u.peak, field(procFile(n.cmd.Process.Pid, "status"), "VmHWM")<<10)
	}
	wall = time.Since(n.began)
	if err := n.kill(); err != nil || !n.cmd.ProcessState.Success() || !strings.Contains(n.printed(), fmt.Sprintf(c.want, s.records)) {
		return u, wall, errors.Join(fmt.Errorf("%s has not handled %d rows", c.args, s.records), err, ctx.Err(), n.logTail())
	}
	u.cpu = n.cmd.ProcessState.UserTime() + n.cmd.ProcessState.SystemTime()
	return u, wall, nil
}

// measureAuditCost compares audit --values with the load, for the JSON and Avro orders in each file format.
func measureAuditCost(ctx context.Context, b *bench) (err error) {
	json, err := b.produceFlatInput(ctx, b.records, b.partitions)
	if err != nil {
		return err
	}
	avro, err := b.produceAvroInput(ctx)
	if err != nil {
		return err
	}
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	for _, sink := range []sinkUnderCommand{localDelta, {"Parquet", inFolder("parquet")}, inCatalog(catalog.URL)} {
		if err := b.auditAgainstLoad(ctx, "JSON to "+sink.name, json, sink, aim{AtMost: 0.8}); err != nil {
			return err
		}
		if err := b.auditAgainstLoad(ctx, "Avro to "+sink.name, avro, sink, aim{AtMost: 0.9}); err != nil {
			return err
		}
	}
	return nil
}

// measureAudit compares audit --values with the load of a replica, and its cost per row at three sizes.
func measureAudit(ctx context.Context, b *bench) error {
	inputs, err := b.scaledInputs(ctx)
	if err != nil {
		return err
	}
	if err := b.needPostgres(ctx); err != nil {
		return err
	}
	events, err := b.produceInput(ctx, withChangeEnvelopes(b.records/5, b.partitions), "{key: {format: json, unwrap: connect}, value: {format: json, unwrap: debezium}}")
	if err != nil {
		return err
	}
	replica := sinkUnderCommand{"Postgres", func(string) string {
		return fmt.Sprintf("postgres: {dsn: %q, table: t%s, rows: typed, keep: latest}", b.dsn, strings.ToLower(rand.Text()))
	}}
	if err := b.auditAgainstLoad(ctx, "Debezium to Postgres", events, replica, aim{AtMost: 3.3}); err != nil {
		return err
	}
	_, err = b.scaleInTables(ctx, inputs, auditValues)
	return err
}

func (b *bench) auditAgainstLoad(ctx context.Context, name string, in commandInput, sink sinkUnderCommand, cost aim) error {
	var loads, audits, cores, peaks []float64
	for range b.runs {
		if err := b.withLoaded(ctx, in, sink, func(s loadedSink) error {
			u, wall, err := b.runOn(ctx, s, auditValues)
			loads, audits = append(loads, float64(s.records)/s.load.cpu.Seconds()), append(audits, float64(s.records)/u.cpu.Seconds())
			cores, peaks = append(cores, u.cpu.Seconds()/wall.Seconds()), append(peaks, float64(u.peak)/1e6)
			return err
		}); err != nil {
			return err
		}
	}
	b.report.add(name+": load", "records/CPU-s", loads)
	b.report.add(name+": audit --values", "records/CPU-s", audits)
	b.report.add(name+": audit --values, cores in use", "cores", cores)
	b.report.add(name+": audit --values, peak RSS", "MB", peaks, aim{AtMost: 350})
	b.report.add(name+": CPU time of audit --values / of the load", "ratio", ratios(loads, audits), cost)
	return nil
}

// measureRebuild compares the rebuild of tables with that of Parquet files, and its cost per row at three sizes.
func measureRebuild(ctx context.Context, b *bench) error {
	inputs, err := b.scaledInputs(ctx)
	if err != nil {
		return err
	}
	parquet, err := b.scale(ctx, inputs, sinkUnderCommand{"Parquet", inFolder("parquet")}, rebuildSink)
	if err != nil {
		return err
	}
	tables, err := b.scaleInTables(ctx, inputs, rebuildSink)
	if err != nil {
		return err
	}
	for _, name := range []string{"Iceberg", "Delta"} {
		b.report.add(fmt.Sprintf("%d partitions: records/CPU-s of %s / of Parquet", 10*b.partitions, name), "ratio", ratios(tables[name], parquet), aim{AtLeast: 0.5})
	}
	return nil
}

// scaledInputs returns a tenth of the orders, all of them, and all of them in ten times the partitions.
func (b *bench) scaledInputs(ctx context.Context) (inputs [3]commandInput, err error) {
	for i, size := range [3][2]int{{b.records / 10, b.partitions}, {b.records, b.partitions}, {b.records, 10 * b.partitions}} {
		if inputs[i], err = b.produceFlatInput(ctx, size[0], size[1]); err != nil {
			break
		}
	}
	return inputs, err
}

// scaleInTables calls scale for the Iceberg and the Delta sink.
func (b *bench) scaleInTables(ctx context.Context, inputs [3]commandInput, c sinkCommand) (rates map[string][]float64, err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	rates = map[string][]float64{}
	for _, sink := range []sinkUnderCommand{inCatalog(catalog.URL), localDelta} {
		if rates[sink.name], err = b.scale(ctx, inputs, sink, c); err != nil {
			break
		}
	}
	return rates, err
}

// scale reports how the cost per row of a command grows, and returns its rates for the last input.
func (b *bench) scale(ctx context.Context, inputs [3]commandInput, sink sinkUnderCommand, c sinkCommand) ([]float64, error) {
	var rates [3][]float64
	var peaks []float64
	for i, in := range inputs {
		peaks = nil
		if err := b.withLoaded(ctx, in, sink, func(s loadedSink) error {
			for range b.runs {
				u, _, err := b.runOn(ctx, s, c)
				if err != nil {
					return err
				}
				rates[i], peaks = append(rates[i], float64(s.records)/u.cpu.Seconds()), append(peaks, float64(u.peak)/1e6)
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	b.report.add(fmt.Sprintf("%s, %d partitions", sink.name, 10*b.partitions), "records/CPU-s", rates[2])
	b.report.add(fmt.Sprintf("%s, %d partitions: peak RSS", sink.name, 10*b.partitions), "MB", peaks)
	b.report.add(sink.name+": CPU per row at ten times the rows", "ratio", ratios(rates[0], rates[1]), aim{AtMost: 1.5})
	b.report.add(sink.name+": CPU per row at ten times the partitions", "ratio", ratios(rates[1], rates[2]), aim{AtMost: 1.5})
	return rates[2], nil
}

// withChangeEnvelopes returns inserts of the flat orders as Debezium writes them with schemas, in about 3 KB each.
func withChangeEnvelopes(n, partitions int) workload {
	fields := func(columns string) string {
		var all []string
		for column := range strings.FieldsSeq(columns) {
			name, kind, _ := strings.Cut(column, ":")
			all = append(all, fmt.Sprintf(`{"type":%q,"optional":%t,"field":%q}`, kind, name != "id", name))
		}
		return strings.Join(all, ",")
	}
	row := `{"type":"struct","fields":[` + fields("id:int64 customer:int64 quantity:int32 sku:string status:string currency:string city:string email:string note:string price:double gift:boolean") +
		`,{"type":"string","optional":true,"name":"io.debezium.time.ZonedTimestamp","version":1,"field":"created_at"}],"optional":true,"name":"shop.public.orders.Value","field":`
	schema := `{"type":"struct","fields":[` + row + `"before"},` + row + `"after"},{"type":"struct","fields":[` +
		fields("version:string connector:string name:string ts_ms:int64 snapshot:string db:string sequence:string schema:string table:string txId:int64 lsn:int64 xmin:int64") +
		`],"optional":false,"name":"io.debezium.connector.postgresql.Source","field":"source"},` + fields("op:string ts_ms:int64 ts_us:int64 ts_ns:int64") +
		`],"optional":false,"name":"shop.public.orders.Envelope","version":2}`
	w, _ := newFlatOrders(n, partitions, time.Now())
	for p, records := range w {
		for i := range records {
			r, id := &records[i], i*partitions+p
			r.Key = fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[%s],"optional":false,"name":"shop.public.orders.Key"},"payload":{"id":%d}}`, fields("id:int64"), id)
			r.Value = fmt.Appendf(nil, `{"schema":%s,"payload":{"before":null,"after":%s,"source":{"version":"3.1.0.Final","connector":"postgresql","name":"shop","ts_ms":%d,`+
				`"snapshot":"false","db":"shop","sequence":"[null,\"%d\"]","schema":"public","table":"orders","txId":%d,"lsn":%[4]d,"xmin":null},`+
				`"op":"c","ts_ms":%[3]d,"ts_us":%[3]d000,"ts_ns":%[3]d000000}}`, schema, r.Value, r.Timestamp, 200*id, id/10)
		}
	}
	return w
}
