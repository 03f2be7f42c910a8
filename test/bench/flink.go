//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// warmUpJobs is how many copies Flink makes before it is measured.
const warmUpJobs = 2

// flinkRace writes a JSON backlog to Iceberg with twgd and Flink SQL in turn.
type flinkRace struct {
	*bench
	flow    flow
	catalog string
	fileIO  string   // the Java class that writes Flink's files
	jvm     []string // further options

	raw   func(dir string) string  // returns the URL of raw for the node in a folder
	check func(table string) error // compares a table with the produced records
}

// measureFlink runs the race on a local disk.
func measureFlink(ctx context.Context, b *bench, f flow, want digest) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	f.name = "JSON + Iceberg"
	race := flinkRace{bench: b, flow: f, catalog: catalog.URL, fileIO: "org.apache.iceberg.hadoop.HadoopFileIO",
		raw: func(dir string) string { return "file://" + dir + "/raw" },
		check: func(table string) error {
			return want.compare(ctx, strings.TrimPrefix(catalog.Warehouse, "file://")+"/bench/"+table+"/data")
		}}
	ours, theirs, err := race.run(ctx)
	if err != nil {
		return err
	}
	b.addJSONPasses("twgd into Iceberg", ours, aim{AtMost: 300})
	b.addJSONPasses(flinkName, theirs)
	b.report.addLead("JSON to Iceberg", flinkName, ratios(sum(theirs.costs()), sum(ours.costs())), 3)
	return nil
}

const flinkName = "Flink SQL " + servers.FlinkVersion

// run returns the passes of twgd and of Flink. The elapsed time of each includes its start. The CPU time does not:
// for both, that of a load of a few records is subtracted.
func (r flinkRace) run(ctx context.Context) (ours, theirs passes, err error) {
	few := flow{topic: r.flow.topic + "_few", n: r.partitions}
	w, _ := newFlatOrdersOf(few.topic, few.n, r.partitions, time.Now())
	if err := r.fillTopic(ctx, few.topic, w); err != nil {
		return nil, nil, err
	}
	flink, err := r.startFlink(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer flink.kill()
	for range warmUpJobs {
		if _, _, err := flink.copy(ctx, r.flow); err != nil {
			return nil, nil, errors.Join(err, flink.logTail())
		}
	}
	unprofiled := func(ctx context.Context, f flow) (pass, string, error) { return r.load(ctx, f, false) }
	for range r.runs {
		q, err := r.withoutStart(ctx, few, flink.copy)
		if err != nil {
			return nil, nil, errors.Join(err, flink.logTail())
		}
		theirs = append(theirs, q)
		p, err := r.withoutStart(ctx, few, unprofiled)
		if err != nil {
			return nil, nil, fmt.Errorf("twgd: %w", err)
		}
		ours = append(ours, p)
	}
	profiled, _, err := r.load(ctx, r.flow, true)
	r.report.addSteps(ofBacklog, r.flow.name, passes{profiled}, r.flow.n)
	return ours, theirs, err
}

// withoutStart measures and checks a load of the backlog, and subtracts the CPU time of a load of a few records.
func (r flinkRace) withoutStart(ctx context.Context, few flow, load func(context.Context, flow) (pass, string, error)) (pass, error) {
	start, _, err := load(ctx, few)
	if err != nil {
		return pass{}, err
	}
	p, table, err := load(ctx, r.flow)
	if err != nil {
		return pass{}, err
	}
	r.say("%s: %.1f CPU-s, of which %.1f for the start, in %.1f s", table, p.cpu.Seconds(), start.cpu.Seconds(), p.wall.Seconds())
	p.cpu -= start.cpu
	return p, r.check(table)
}

// load measures twgd from the start of its process until a new table has all rows.
func (r flinkRace) load(ctx context.Context, f flow, profiled bool) (p pass, table string, err error) {
	table = "twgd" + rand.Text()
	err = r.inScratch(func(dir string) error {
		sink := fmt.Sprintf("{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, metadata: key, roll: {age: 5s}}%s}", r.catalog, table, r.laneQueue())
		n, err := startNode(ctx, r.twgd, dir, r.stream(f.topic, r.raw(dir), sink)+decodeFlatOrders, r.env)
		if err != nil {
			return err
		}
		defer n.kill()
		var profile *cpuProfile
		if profiled {
			profile, err = beginProfile(dir)
			if err != nil {
				return err
			}
		}
		end, err := n.awaitCheck(ctx, func(ctx context.Context) error { return checkIceberg(ctx, r.catalog, table, f.n) })
		if err != nil {
			return errors.Join(err, n.logTail())
		}
		pid := n.cmd.Process.Pid
		p = pass{cost: cost{cpu: cpuOf(procFile(pid, "stat")), wall: end.Sub(n.began)}, peak: field(procFile(pid, "status"), "VmHWM") << 10}
		if !profiled {
			return nil
		}
		found, err := profile.end()
		if err != nil {
			return err
		}
		p.steps = stepTimes(found, p.cpu)
		return r.keepProfile(f.name, found)
	})
	return p, table, err
}

// startFlink starts a JVM without a job. The caller kills it.
func (r flinkRace) startFlink(ctx context.Context) (*flinkPeer, error) {
	dir, err := r.scratch()
	if err != nil {
		return nil, err
	}
	args, err := servers.FlinkArguments(ctx, dir)
	if err != nil {
		return nil, err
	}
	flink := &flinkPeer{dir: dir, catalog: r.catalog, broker: r.kafka.Brokers()[0], fileIO: r.fileIO}
	flink.node, err = execute(filepath.Join(dir, "flink.log"), nil, "java", slices.Concat(r.jvm, args)...)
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
