//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	catchUpDeadline = 5 * time.Second
	catchUpRollAge  = 2 * time.Second // the deadline must be more than twice as long
	// backlogAge is the age from which every node treats the records of other nodes as backlog.
	backlogAge = catchUpDeadline + 10*time.Second
	// catchUpAim bounds each elapsed time, relative to the catch-up of a standalone node.
	catchUpAim = 1.25
)

// deployment is the nodes that catch up.
type deployment struct {
	name   string
	voters int // 0 for a node without a cluster
}

// deployments begins with the one that the others are compared with, and whose table is rebuilt.
var deployments = []deployment{{"standalone", 0}, {"one voter", 1}, {"three nodes", 3}}

// catchUp has a raw store with all orders, of which each pass gets a copy.
type catchUp struct {
	*lakeRun
	stored time.Time // when raw was complete
}

// catchUpCost is what one catch-up or rebuild has taken.
type catchUpCost struct {
	cost
	snapshots int
}

// measureCatchUp adds a sink to a stream whose raw has all records, in each deployment, and rebuilds that sink.
func measureCatchUp(ctx context.Context, b *bench) error {
	return b.withOrdersAndBucket(ctx, b.records, func(r *lakeRun) (err error) {
		c := &catchUp{lakeRun: r}
		if _, err := b.runOnce(ctx, r.dir, "\n"+b.stream(r.topic, r.url("original"), "")+decodeFlatOrders); err != nil {
			return err
		}
		c.stored = time.Now()
		trust, err := r.certificates.JavaOptions(ctx)
		if err != nil {
			return err
		}
		catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: r.server, Endpoint: r.proxy.Endpoint(), JVM: trust})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, catalog.Close()) }()
		formats := []lakeFormat{icebergFormat(catalog.URL), r.deltaFormat()}
		if _, err := c.passes(ctx, b, formats[0], deployments[1]); err != nil { // warms up the catalog's JVM
			return err
		}
		for _, format := range formats {
			err = errors.Join(err, c.compare(ctx, b, format.name, format))
			if b.baseline != "" {
				err = errors.Join(err, c.compare(ctx, b.withProgram(b.baseline), "baseline, "+format.name, format))
			}
		}
		return err
	})
}

// compare reports the passes of one program and format.
func (c *catchUp) compare(ctx context.Context, program *bench, label string, format lakeFormat) error {
	names := []string{deployments[0].name, "rebuild"}
	for _, d := range deployments[1:] {
		names = append(names, d.name)
	}
	runs := make([][]catchUpCost, c.runs)
	for run := range runs {
		for _, d := range deployments {
			spent, err := c.passes(ctx, program, format, d)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", label, d.name, err)
			}
			runs[run] = append(runs[run], spent...)
		}
	}
	for i, name := range names {
		add := func(figure, unit string, of func(run []catchUpCost) float64, aims ...aim) {
			c.report.add(label+", "+name+figure, unit, each(func(run int) float64 { return of(runs[run]) }, c.runs), aims...)
		}
		add("", "s", func(run []catchUpCost) float64 { return run[i].wall.Seconds() })
		add(": CPU time", "s", func(run []catchUpCost) float64 { return run[i].cpu.Seconds() })
		add(": snapshots", "commits", func(run []catchUpCost) float64 { return float64(run[i].snapshots) })
		if i > 0 {
			add(" / standalone", "ratio", func(run []catchUpCost) float64 { return run[i].wall.Seconds() / run[0].wall.Seconds() }, aim{AtMost: catchUpAim})
		}
	}
	return nil
}

// passes returns the cost of a catch-up into a new table, followed by that of a rebuild if the node is standalone.
func (c *catchUp) passes(ctx context.Context, program *bench, format lakeFormat, d deployment) ([]catchUpCost, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	places, err := program.places(max(d.voters, 1))
	if err != nil {
		return nil, err
	}
	p := &catchUpPass{catchUp: c, program: program, format: format, places: places,
		table: strings.ReplaceAll(filepath.Base(filepath.Dir(places[0].dir)), "-", "_")}
	defer p.killNodes()
	if err := c.copyObjects(ctx, "original/", p.table+"/raw/"); err != nil {
		return nil, err
	}
	if err := p.startNodes(ctx, d); err != nil {
		return nil, err
	}
	if err := p.nodes[0].sleep(ctx, time.Until(c.stored.Add(backlogAge))); err != nil {
		return nil, err
	}
	caughtUp, err := p.addSink(ctx)
	if err != nil || d.voters > 0 {
		return []catchUpCost{caughtUp}, err
	}
	rebuilt, err := p.rebuild(ctx, caughtUp.snapshots)
	return []catchUpCost{caughtUp, rebuilt}, err
}

// catchUpPass is one deployment with a raw store and a table of its own.
type catchUpPass struct {
	*catchUp
	program *bench
	format  lakeFormat
	table   string
	places  []place
	nodes   []*node
}

// startNodes starts the nodes with a stream that has no sinks, and waits until each of them reads its share of the partitions.
func (p *catchUpPass) startNodes(ctx context.Context, d deployment) error {
	stream := fmt.Sprintf("streams:\n  - name: bench\n    source: {kafka: {brokers: [%q], topics: [%s], group: %s}}\n    raw: {to: %q}\n%s",
		p.kafka.Brokers()[0], p.topic, p.table, p.url(p.table+"/raw"), decodeFlatOrders)
	start := func(at place) (*node, error) { return at.launchWith(p.program, p.places, stream, p.env) }
	if d.voters == 0 {
		start = func(at place) (*node, error) { return launch(p.program.twgd, at.dir, "id: bench", stream, p.env) }
	}
	for _, at := range p.places {
		n, err := start(at)
		if err != nil {
			return err
		}
		p.nodes = append(p.nodes, n)
	}
	for _, n := range p.nodes {
		if err := n.awaitReady(ctx); err != nil {
			return err
		}
		if err := n.awaitReading(ctx, max(p.partitions/len(p.nodes), 1)); err != nil {
			return err
		}
	}
	return awaitVoters(ctx, p.nodes[:d.voters])
}

func (p *catchUpPass) killNodes() {
	for _, n := range p.nodes {
		n.kill()
	}
}

// addSink reloads all nodes with the sink, and stops them once the table has all rows.
func (p *catchUpPass) addSink(ctx context.Context) (spent catchUpCost, err error) {
	sinks := fmt.Sprintf("    sinks: [{name: lake, deadline: %v, %s%s}]\n", catchUpDeadline, p.format.sink(p.table), p.laneQueue())
	began, cpuBefore := time.Now(), p.cpu()
	var reloads errgroup.Group
	for _, at := range p.places {
		reloads.Go(func() error { return at.reloadWith(ctx, p.program, sinks) })
	}
	if err := reloads.Wait(); err != nil {
		return spent, err
	}
	spent.wall, err = p.awaitTable(ctx, began)
	if err != nil {
		return spent, errors.Join(err, p.nodes[0].logTail())
	}
	spent.cpu = p.cpu() - cpuBefore
	for _, n := range p.nodes {
		if _, err := n.stop(); err != nil {
			return spent, err
		}
	}
	state, err := p.format.read(ctx, p.table)
	spent.snapshots = state.snapshots
	return spent, errors.Join(err, wantRows(state.rows, p.records))
}

func (p *catchUpPass) cpu() (total time.Duration) {
	for _, n := range p.nodes {
		total += activityOf(n.cmd.Process.Pid).cpu
	}
	return total
}

// awaitTable returns how long after began the table had all rows. It reads the table only once the nodes have counted
// enough rows, which may include some that two of them have written.
func (p *catchUpPass) awaitTable(ctx context.Context, began time.Time) (time.Duration, error) {
	for {
		elapsed, counted := time.Since(began), 0.0
		for _, n := range p.nodes {
			m, err := n.metrics()
			if err != nil {
				return 0, err
			}
			counted += m["twg_sink_rows_total"]
		}
		if counted >= float64(p.records) {
			state, err := p.format.read(ctx, p.table)
			if err != nil || state.rows >= p.records {
				return elapsed, err
			}
		}
		if err := p.nodes[0].sleep(ctx, 100*time.Millisecond); err != nil {
			return 0, fmt.Errorf("%v rows are written: %w", counted, err)
		}
	}
}

// rebuild runs `twgd sink rebuild` on a table that has some snapshots already.
func (p *catchUpPass) rebuild(ctx context.Context, snapshots int) (catchUpCost, error) {
	u, wall, err := p.program.runOn(ctx, loadedSink{dir: p.places[0].dir, records: p.records}, rebuildSink)
	if err != nil {
		return catchUpCost{}, err
	}
	state, err := p.format.read(ctx, p.table)
	return catchUpCost{cost{cpu: u.cpu, wall: wall}, state.snapshots - snapshots}, errors.Join(err, wantRows(state.rows, p.records))
}
