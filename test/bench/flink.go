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

// flinkRace writes JSON backlogs to Iceberg with twgd and Flink SQL in turn.
type flinkRace struct {
	*bench
	target  string // where the tables are, for the report
	catalog string
	fileIO  string   // the Java class that writes Flink's files
	jvm     []string // further options

	raw   func(dir string) string               // returns the URL of raw for the node in a folder
	check func(table string, want digest) error // compares a table with the produced records
}

// flinkHeat is one workload of a flinkRace.
type flinkHeat struct {
	shape   orderShape
	records int
	warmUps int     // copies that Flink makes before it is measured
	lead    float64 // target ratio of twgd's records per CPU-second to Flink's
	memory  aim     // for twgd

	// baseline is an earlier twgd. If it is set, it takes part, and the middle of the backlog is measured too, which needs
	// enough records for several commits.
	baseline string
	pace     aim // for the ratio of twgd's records per second in that middle to Flink's
}

// orderTopic is a topic that has been filled with flat orders.
type orderTopic struct {
	name  string
	want  digest
	bytes int // of keys and values before compression
}

func (b *bench) produceOrders(ctx context.Context, shape orderShape, records int) (orderTopic, error) {
	name := "bench_" + rand.Text()
	w, want := shape.generate(name, records, b.partitions, time.Now())
	return orderTopic{name, want, w.bytes()}, b.fillTopic(ctx, name, w)
}

// measureFlink runs the race on a local disk.
func measureFlink(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	race := flinkRace{bench: b, target: "Iceberg", catalog: catalog.URL, fileIO: "org.apache.iceberg.hadoop.HadoopFileIO",
		raw: func(dir string) string { return "file://" + dir + "/raw" },
		check: func(table string, want digest) error {
			return want.compare(ctx, strings.TrimPrefix(catalog.Warehouse, "file://")+"/bench/"+table+"/data")
		}}
	return race.run(ctx,
		flinkHeat{shape: smallOrders, records: b.records, warmUps: 2, lead: 3, memory: aim{AtMost: 300}},
		flinkHeat{shape: largeOrders, records: b.records / 4, warmUps: 1, lead: 1, memory: aim{AtMost: 300}})
}

const flinkName = "Flink SQL " + servers.FlinkVersion

// run measures the heats with one JVM, so that each also warms it up for the next.
func (r flinkRace) run(ctx context.Context, heats ...flinkHeat) error {
	flink, err := r.startFlink(ctx)
	if err != nil {
		return err
	}
	defer flink.kill()
	for _, h := range heats {
		if err := r.runHeat(ctx, flink, h); err != nil {
			return fmt.Errorf("%s: %w", h.shape.name, err)
		}
	}
	return nil
}

// racer is one program in a heat, with its results.
type racer struct {
	name   string
	load   func(context.Context, orderTopic) (_ pass, table string, _ error)
	passes passes
	tables []string // one for each pass
}

func (r flinkRace) racerOf(name, program string) *racer {
	r.bench = r.withProgram(program)
	return &racer{name: name, load: func(ctx context.Context, t orderTopic) (pass, string, error) { return r.load(ctx, t, false) }}
}

// runHeat alternates passes of Flink and twgd. The elapsed time of each includes its start. The CPU time does not:
// for both, that of a load of a few records is subtracted.
func (r flinkRace) runHeat(ctx context.Context, flink *flinkPeer, h flinkHeat) error {
	few, fewErr := r.produceOrders(ctx, h.shape, r.partitions)
	backlog, err := r.produceOrders(ctx, h.shape, h.records)
	if err := errors.Join(fewErr, err); err != nil {
		return err
	}
	for range h.warmUps {
		if _, _, err := flink.copy(ctx, backlog); err != nil {
			return errors.Join(err, flink.logTail())
		}
	}
	theirs, ours := &racer{name: flinkName, load: flink.copy}, r.racerOf("twgd", r.twgd)
	racers := []*racer{theirs, ours}
	if h.baseline != "" {
		racers = append(racers, r.racerOf("the baseline", h.baseline))
	}
	for run := range r.runs * len(racers) {
		next := racers[run%len(racers)]
		if err := r.runPass(ctx, next, few, backlog); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", next.name, err), flink.logTail())
		}
	}
	r.addHeat(h, backlog.bytes, ours.passes, theirs.passes)
	if h.baseline != "" {
		err = r.addMiddles(ctx, h, theirs, ours, racers[2])
	}
	if err != nil || r.profile == "" {
		return err
	}
	profiled, _, err := r.load(ctx, backlog, true)
	r.report.addSteps(ofBacklog, r.workload(h.shape), passes{profiled}, h.records)
	return err
}

// workload returns the name of a heat in the report.
func (r flinkRace) workload(s orderShape) string { return s.name + " to " + r.target }

func (r flinkRace) addHeat(h flinkHeat, bytes int, ours, theirs passes) {
	name := r.workload(h.shape)
	megabytes := func(p pass) float64 { return p.perCPUSecond(bytes) / 1e6 }
	peak := func(p pass) float64 { return float64(p.peak) / 1e6 }
	ourRates := ours.costs().perSecond(h.records)
	theirRates := theirs.costs().perSecond(h.records)

	r.report.add(name+": input", "bytes/record", []float64{float64(bytes) / float64(h.records)})
	r.report.addRivals(name, flinkName, ours.costs().perCPUSecond(h.records), theirs.costs().perCPUSecond(h.records), h.lead)
	r.report.add(name+": twgd", "MB/CPU-s", ours.each(megabytes))
	r.report.add(name+": "+flinkName, "MB/CPU-s", theirs.each(megabytes))
	r.report.add(name+": twgd", "records/s", ourRates)
	r.report.add(name+": "+flinkName, "records/s", theirRates)
	r.report.add(name+": records/s of twgd / of "+flinkName, "ratio", ratios(ourRates, theirRates))
	r.report.add(name+": twgd", "cores", ours.each(func(p pass) float64 { return p.cpu.Seconds() / p.wall.Seconds() }))
	r.report.add(name+": twgd, peak RSS", "MB", ours.each(peak), h.memory)
	r.report.add(name+": "+flinkName+", peak RSS", "MB", theirs.each(peak))
}

// addMiddles adds the rates in the middle of the backlog, which include neither a start nor a last timer.
func (r flinkRace) addMiddles(ctx context.Context, h flinkHeat, flink, ours, baseline *racer) error {
	name, rates := r.workload(h.shape)+", middle of the backlog: ", map[*racer][]float64{}
	for _, program := range []*racer{ours, baseline, flink} {
		for _, table := range program.tables {
			rate, err := middleRateOf(ctx, r.catalog, table, h.records)
			if err != nil {
				return fmt.Errorf("%s: %w", program.name, err)
			}
			rates[program] = append(rates[program], rate)
		}
		r.report.add(name+program.name, "records/s", rates[program])
	}
	r.report.add(name+"twgd / "+flinkName, "ratio", ratios(rates[ours], rates[flink]), h.pace)
	r.report.add(name+"the baseline / "+flinkName, "ratio", ratios(rates[baseline], rates[flink]))
	return nil
}

// runPass measures and checks a load of the backlog, and subtracts the CPU time of a load of a few records.
func (r flinkRace) runPass(ctx context.Context, program *racer, few, backlog orderTopic) error {
	start, _, err := program.load(ctx, few)
	if err != nil {
		return err
	}
	p, table, err := program.load(ctx, backlog)
	if err != nil {
		return err
	}
	r.say("%s: %.1f CPU-s, of which %.1f for the start, in %.1f s", table, p.cpu.Seconds(), start.cpu.Seconds(), p.wall.Seconds())
	p.cpu -= start.cpu
	program.passes = append(program.passes, p)
	program.tables = append(program.tables, table)
	return r.check(table, backlog.want)
}

// load measures twgd from the start of its process until a new table has all rows.
func (r flinkRace) load(ctx context.Context, t orderTopic, profiled bool) (p pass, table string, err error) {
	table = "twgd" + rand.Text()
	err = r.inScratch(func(dir string) error {
		sink := fmt.Sprintf("{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, metadata: key, roll: {age: 5s}}%s}", r.catalog, table, r.laneQueue())
		decode := "    decode: {value: {format: json, columns: " + t.want.shape.columns() + "}}\n"
		n, err := startNode(ctx, r.twgd, dir, r.stream(t.name, r.raw(dir), sink)+decode, r.env)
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
		end, err := n.awaitCheck(ctx, func(ctx context.Context) error { return checkIceberg(ctx, r.catalog, table, t.want.Rows) })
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
		return r.keepProfile(r.workload(t.want.shape), found)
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
func (k *flinkPeer) copy(ctx context.Context, t orderTopic) (p pass, table string, err error) {
	table, script := fmt.Sprint("flink", k.jobs), fmt.Sprint(k.jobs, ".sql")
	k.jobs++
	columns := strings.NewReplacer("{", "", "}", "", ":", "", "text", "STRING", "timestamp", "TIMESTAMP_LTZ(6)").Replace(t.want.shape.columns())
	staged := filepath.Join(k.dir, "next")
	err = os.WriteFile(staged, fmt.Appendf(nil, flinkScript, k.catalog, table, k.broker, t.name, columns, k.fileIO), 0o644)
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
	_, err = k.awaitCheck(ctx, func(ctx context.Context) error { return checkIceberg(ctx, k.catalog, table, t.want.Rows) })
	return pass{cost: cost{cpu: cpuOf(procFile(pid, "stat")) - before, wall: time.Since(began)}, peak: field(procFile(pid, "status"), "VmHWM") << 10}, table, err
}
