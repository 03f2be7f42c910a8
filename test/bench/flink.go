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

	"github.com/stream-arrow/twgd/test/servers"
)

// flinkScript copies the flat orders to a new Iceberg table. The source is unbounded, because a bounded job
// may miss its last commit.
const flinkScript = `CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = '%[1]s', 'io-impl' = '%[6]s');
CREATE TABLE lake.bench.%[2]s (%[5]s, __kafka_topic STRING, __kafka_partition INT, __kafka_offset BIGINT)
	WITH ('write.parquet.compression-codec' = 'zstd', 'write.parquet.compression-level' = '1');
CREATE TABLE orders (%[5]s, t STRING METADATA FROM 'topic', p INT METADATA FROM 'partition', o BIGINT METADATA FROM 'offset')
	WITH ('connector' = 'kafka', 'properties.bootstrap.servers' = '%[3]s', 'topic' = '%[4]s', 'scan.startup.mode' = 'earliest-offset',
		'format' = 'json', 'json.timestamp-format.standard' = 'ISO-8601');
INSERT INTO lake.bench.%[2]s SELECT * FROM orders`

// flinkPeer is one JVM that copies a topic to one Iceberg table after the other.
type flinkPeer struct {
	*node
	dir, catalog, broker string
	fileIO               string // the Java class that writes the files
	jobs                 int
}

// measureFlink writes the JSON backlog to Iceberg with twgd and Flink SQL in turn.
func measureFlink(ctx context.Context, b *bench, f flow, want digest) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	same := func(table string) error {
		return want.compare(ctx, strings.TrimPrefix(catalog.Warehouse, "file://")+"/bench/"+table+"/data")
	}
	var table string
	f.name = "JSON + Iceberg"
	f.sinks = func(string) string {
		table = "t" + rand.Text()
		return fmt.Sprintf("{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, metadata: key, roll: {age: 5s}}%s}", catalog.URL, table, b.laneQueue())
	}
	f.written = func(string) error { return checkIceberg(ctx, catalog.URL, table, f.n) }
	f.check = func(context.Context, string) error { return same(table) }
	idle, err := b.idlePass(ctx, f)
	if err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		flink, err := b.startFlink(ctx, dir, catalog.URL, "org.apache.iceberg.hadoop.HadoopFileIO")
		if err != nil {
			return err
		}
		defer flink.kill()
		var ours, theirs passes
		for run := range b.runs + 1 {
			p, err := b.pass(ctx, f, idle)
			if err != nil {
				return fmt.Errorf("twgd: %w", err)
			}
			q, table, err := flink.copy(ctx, f)
			if err != nil {
				return errors.Join(err, flink.logTail())
			}
			if err := same(table); err != nil {
				return fmt.Errorf("%s: %w", table, err)
			}
			if run > 0 { // the first copy warms up the JVM
				ours, theirs = append(ours, p), append(theirs, q)
			}
		}
		name := "Flink SQL " + servers.FlinkVersion
		b.addJSONPasses("twgd into Iceberg", ours, aim{AtMost: 300})
		b.addJSONPasses(name, theirs)
		b.report.addLead("JSON to Iceberg", name, ratios(sum(theirs.costs()), sum(ours.costs())), 3)
		b.report.addSteps(ofBacklog, f.name, ours, f.n)
		return nil
	})
}

// startFlink starts a JVM without a job. The caller kills it.
func (b *bench) startFlink(ctx context.Context, dir, catalog, fileIO string) (*flinkPeer, error) {
	args, err := servers.FlinkArguments(ctx, dir)
	if err != nil {
		return nil, err
	}
	flink := &flinkPeer{dir: dir, catalog: catalog, broker: b.kafka.Brokers()[0], fileIO: fileIO}
	flink.node, err = execute(filepath.Join(dir, "flink.log"), nil, "java", args...)
	return flink, err
}

// copy measures one job, from its submission until the table has all rows.
func (k *flinkPeer) copy(ctx context.Context, f flow) (p pass, table string, err error) {
	table, script := fmt.Sprint("flink", k.jobs), fmt.Sprint(k.jobs, ".sql")
	k.jobs++
	columns := strings.NewReplacer("{", "", "}", "", ":", "", "text", "STRING", "timestamp", "TIMESTAMP_LTZ(6)").Replace(flatOrderColumns)
	staged := filepath.Join(k.dir, "next")
	err = os.WriteFile(staged, fmt.Appendf(nil, flinkScript, k.catalog, table, k.broker, f.topic, columns, k.fileIO), 0o644)
	if err := errors.Join(err, os.Rename(staged, filepath.Join(k.dir, script))); err != nil {
		return p, table, err
	}
	if _, err := k.awaitCheck(ctx, func(context.Context) error {
		if !strings.Contains(k.printed(), "submitted "+script) {
			return errors.New("the job was not submitted")
		}
		return nil
	}); err != nil {
		return p, table, err
	}
	pid := k.cmd.Process.Pid
	began, before := time.Now(), cpuOf(procFile(pid, "stat"))
	_, err = k.awaitCheck(ctx, func(ctx context.Context) error { return checkIceberg(ctx, k.catalog, table, f.n) })
	return pass{cost: cost{cpu: cpuOf(procFile(pid, "stat")) - before, wall: time.Since(began)}, peak: field(procFile(pid, "status"), "VmHWM") << 10}, table, err
}
