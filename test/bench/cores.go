//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// machine is what a pass of the section cores runs on.
type machine struct {
	cores int
	// slowdown multiplies CPU time, the bucket's response times and the stream's timers. It is 1 in a real run. The
	// broker and the timers that a configuration cannot set keep their speed.
	slowdown int
}

var (
	largeMachine     = machine{cores: 16, slowdown: 10}
	realMachine      = machine{cores: 2, slowdown: 1}
	simulatedMachine = machine{cores: 2, slowdown: 4} // shows how close the simulation is to realMachine
)

// commitShare is the part of the backlog in each commit, so that three are in its middle. A table's commits run one
// at a time, so smaller ones would measure their latency, which matters little with the default roll.
const commitShare = 0.29

// speedBaseline returns the program of -baseline, or else the last release whose sizes do not grow with the cores.
func (b *bench) speedBaseline(ctx context.Context) (string, error) {
	if b.baseline != "" {
		return b.baseline, nil
	}
	return servers.Release(ctx, "0.6.0")
}

// coresRun loads one backlog into a new Iceberg table for each pass.
type coresRun struct {
	icebergBucket
	few        orderTopic // creates the table, which would otherwise delay the first commit of the backlog
	backlog    orderTopic
	slowmotion string // the program
}

// coresPass is the outcome of a pass.
type coresPass struct {
	used
	rate float64 // records per simulated second, in the middle of the backlog
	late float64 // see the command slowmotion
}

// measureCores simulates a machine with 16 cores in slow motion, and compares the rate of one table with the baseline's.
func measureCores(ctx context.Context, b *bench) error {
	baseline, err := b.speedBaseline(ctx)
	if err != nil {
		return err
	}
	return b.withCoresRun(ctx, func(r coresRun) error {
		variants := []struct {
			program string
			on      machine
		}{{b.twgd, largeMachine}, {baseline, largeMachine}, {b.twgd, realMachine}, {baseline, realMachine}, {b.twgd, simulatedMachine}}
		all := make([][]coresPass, len(variants))
		for run := range b.runs * len(variants) {
			i := run % len(variants)
			p, err := r.checkedPass(ctx, variants[i].program, variants[i].on)
			if err != nil {
				return fmt.Errorf("%s on %+v: %w", variants[i].program, variants[i].on, err)
			}
			all[i] = append(all[i], p)
		}
		r.addPair("16 simulated cores", all[0], all[1], aim{AtLeast: 2.5})
		r.addPair("2 real cores", all[2], all[3], aim{AtLeast: 0.95})
		b.report.add("records/s on 2 simulated cores / on 2 real ones", "ratio", ratios(figures(all[4], coresPass.perSecond), figures(all[2], coresPass.perSecond)))
		b.report.add("16 simulated cores: time lost because the real ones were busy", "%", figures(all[0], coresPass.latePercent), aim{AtMost: 5})
		return nil
	})
}

func (p coresPass) perSecond() float64   { return p.rate }
func (p coresPass) cpuSeconds() float64  { return p.cpu.Seconds() }
func (p coresPass) peakMB() float64      { return float64(p.peak) / 1e6 }
func (p coresPass) latePercent() float64 { return 100 * p.late }

func figures(all []coresPass, figure func(coresPass) float64) (values []float64) {
	for _, p := range all {
		values = append(values, figure(p))
	}
	return values
}

// addPair adds the figures of twgd and of the baseline on one machine.
func (r coresRun) addPair(name string, ours, theirs []coresPass, pace aim) {
	ourRates, theirRates := figures(ours, coresPass.perSecond), figures(theirs, coresPass.perSecond)
	r.report.add(name+": twgd", "records/s", ourRates)
	r.report.add(name+": the baseline", "records/s", theirRates)
	r.report.add(name+": records/s / the baseline's", "ratio", ratios(ourRates, theirRates), pace)
	r.report.add(name+": CPU time / the baseline's", "ratio", ratios(figures(ours, coresPass.cpuSeconds), figures(theirs, coresPass.cpuSeconds)), aim{AtMost: 1.1})
	r.report.add(name+": twgd, peak RSS", "MB", figures(ours, coresPass.peakMB))
}

func (b *bench) withCoresRun(ctx context.Context, f func(coresRun) error) error {
	slowmotion := filepath.Join(b.dir, "slowmotion")
	if out, err := exec.CommandContext(ctx, "go", "build", "-tags", "e2e", "-o", slowmotion, module+"test/bench/slowmotion").CombinedOutput(); err != nil {
		return fmt.Errorf("build slowmotion: %w: %s", err, out)
	}
	few, fewErr := b.produceOrders(ctx, smallOrders, b.partitions)
	backlog, err := b.produceOrders(ctx, smallOrders, 4*b.records) // several times what a node can hold
	if err := errors.Join(fewErr, err); err != nil {
		return err
	}
	return b.withIcebergInBucket(ctx, func(l icebergBucket) error { return f(coresRun{l, few, backlog, slowmotion}) })
}

// stream returns the configuration of the node in dir.
func (r coresRun) stream(dir, table string, topic orderTopic, on machine) string {
	stretched := func(d time.Duration) time.Duration { return d * time.Duration(on.slowdown) }
	return fmt.Sprintf(`
  - name: bench
    source: {kafka: {brokers: [%q], topics: [%s], group: %s}}
    raw: {to: %q, flush: {age: %.0fs}}
    sinks: [{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, metadata: key, compact: false, roll: {rows: %d, age: %.0fs}}%s}]
`, r.kafka.Brokers()[0], topic.name, table, r.rawOf(dir), stretched(5*time.Second).Seconds(),
		r.catalog, table, int(commitShare*float64(r.backlog.want.Rows)), stretched(time.Minute).Seconds(), r.laneQueue()) + decodeFlatOrders
}

// checkedPass measures the middle of the backlog, loads the rest at full speed, and compares the table with the records.
func (r coresRun) checkedPass(ctx context.Context, program string, on machine) (p coresPass, err error) {
	table := "t" + rand.Text()
	err = r.inScratch(func(dir string) error {
		if _, err := r.withProgram(program).runOnce(ctx, dir, r.stream(dir, table, r.few, on)); err != nil {
			return err
		}
		stream := r.stream(dir, table, r.backlog, on)
		p, err = r.pass(ctx, program, dir, stream, on)
		if err != nil {
			return err
		}
		rest, err := r.withProgram(program).runOnce(ctx, dir, stream)
		p.cpu += rest.cpu
		return err
	})
	if err != nil {
		return p, err
	}
	rate, err := middleRateOf(ctx, r.catalog, table, r.backlog.want.Rows)
	p.rate = rate * float64(on.slowdown)
	r.say("%s on %+v: %.0f records/s, %.1f CPU-s", program, on, p.rate, p.cpu.Seconds())
	want := r.backlog.want
	want.Rows += r.few.want.Rows
	want.Sum += r.few.want.Sum
	return p, errors.Join(err, r.compare(ctx, table, want))
}

// pass runs a node until the next commit would be after the middle of the backlog.
func (r coresRun) pass(ctx context.Context, program, dir, stream string, on machine) (p coresPass, err error) {
	r.proxy.SetLatency(0)
	env := append(slices.Clone(r.env), fmt.Sprint("GOMAXPROCS=", on.cores))
	n, err := launch(program, dir, "id: bench, shutdown_grace: 2m, memory_limit: 2GiB", "streams:"+stream, env)
	if err != nil {
		return p, err
	}
	defer n.kill()
	if _, err := n.awaitRaw(ctx, 1); err != nil { // the start is not measured, and runs at full speed
		return p, errors.Join(err, n.logTail())
	}
	r.proxy.SetLatency(float64(on.slowdown))
	lateness, err := r.slowDown(n, dir, on)
	if err != nil {
		return p, err
	}
	if err := r.awaitMiddle(ctx, n, dir, on); err != nil {
		return p, errors.Join(err, n.logTail())
	}
	r.proxy.SetLatency(0)
	p.used, err = n.stop()
	if err != nil {
		return p, err
	}
	p.late, err = lateness()
	return p, err
}

// awaitMiddle waits for the last commit in the middle of the backlog. With -profile, it keeps a profile of that time.
func (r coresRun) awaitMiddle(ctx context.Context, n *node, dir string, on machine) (err error) {
	var taking *cpuProfile
	if r.profile != "" {
		taking, err = beginProfile(dir)
	}
	rows := float64(r.backlog.want.Rows)
	for share := commitShare; err == nil && share <= middleTo; share += commitShare { // each wait has a time limit
		_, _, err = n.await(ctx, "twg_sink_rows_total", rows*(share-commitShare/2))
	}
	if err != nil || taking == nil {
		return err
	}
	found, err := taking.end()
	if err != nil {
		return err
	}
	return r.keepProfile(fmt.Sprintf("%s, %d cores, slowdown %d", n.program(), on.cores, on.slowdown), found)
}

// slowDown runs a node in slow motion. lateness waits for the node's end, and returns what slowmotion has printed.
func (r coresRun) slowDown(n *node, dir string, on machine) (lateness func() (float64, error), _ error) {
	if on.slowdown == 1 {
		return func() (float64, error) { return 0, nil }, nil
	}
	tracer, err := execute(filepath.Join(dir, "slowmotion.log"), nil, r.slowmotion, strconv.Itoa(on.slowdown), strconv.Itoa(n.cmd.Process.Pid))
	return func() (float64, error) {
		<-tracer.ended
		if !tracer.cmd.ProcessState.Success() {
			return 0, errors.New(tracer.printed())
		}
		return strconv.ParseFloat(strings.TrimSpace(tracer.printed()), 64)
	}, err
}
