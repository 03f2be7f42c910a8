//go:build e2e

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/test/servers"
)

const peersTopic = "bench_peers"

// contest is work that twgd and Bento do in turn, on the same topic.
type contest struct {
	name    string
	twgd    flow
	bento   bentoFlow
	tables  []string                        // that are emptied before; none if no table is written
	compare func(ctx context.Context) error // what both have written, beyond its number; may be nil
}

// peerNames are the values of -peers.
var peerNames = []string{"pyarrow", "clickhouse", "flink", "bento"}

// measurePeers compares twgd with the selected peers.
func measurePeers(ctx context.Context, b *bench) error {
	if err := measureJSONPeers(ctx, b); err != nil {
		return err
	}
	if slices.Contains(b.peers, "flink") {
		if err := measureFlink(ctx, b); err != nil {
			return err
		}
	}
	if !slices.Contains(b.peers, "bento") {
		return nil
	}
	return measureBento(ctx, b)
}

// measureBento is the broker into sinks, by twgd and by Bento.
func measureBento(ctx context.Context, b *bench) error {
	program, err := servers.Bento(ctx)
	if err != nil {
		return err
	}
	_, lake, db, err := b.typedFlows(ctx, peersTopic, "key")
	if err != nil {
		return err
	}
	if _, err := b.db.Exec(ctx, "CREATE TABLE peer "+orderTable); err != nil {
		return err
	}
	for _, c := range []contest{
		{name: "orders into Parquet", twgd: lake, bento: ordersToParquet(lake)},
		{name: "orders into Postgres", twgd: db, bento: b.ordersToPostgres(db.n), tables: []string{"typed", "_twg_coverage", "peer"}, compare: b.sameOrders},
	} {
		if err := b.contest(ctx, program, c); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

func (b *bench) contest(ctx context.Context, program string, c contest) error {
	idle, err := b.idlePass(ctx, c.twgd)
	if err != nil {
		return err
	}
	bentoIdle, err := b.bentoIdle(ctx, program, c.bento)
	if err != nil {
		return err
	}
	twgd := rival{name: "twgd", pass: func() (pass, error) { return b.pass(ctx, c.twgd, idle) }}
	bento := rival{name: "Bento " + servers.BentoVersion, pass: func() (pass, error) { return b.bentoPass(ctx, program, c.bento, c.twgd.topic, bentoIdle) }}
	for range b.runs {
		if err := b.empty(ctx, c.tables...); err != nil {
			return err
		}
		for _, r := range []*rival{&twgd, &bento} {
			if err := r.run(ctx, b); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
		if c.compare != nil {
			if err := c.compare(ctx); err != nil {
				return err
			}
		}
	}
	b.addContest(c, twgd, bento)
	return nil
}

// rival is one of the two programs with what it has taken, run by run.
type rival struct {
	name   string
	pass   func() (pass, error)
	passes passes
	server costs // of Postgres
}

func (r *rival) run(ctx context.Context, b *bench) error {
	if err := b.empty(ctx); err != nil { // a checkpoint, which else the next one would have
		return err
	}
	before := serverCPU(b.postgres.PID())
	p, err := r.pass()
	r.passes, r.server = append(r.passes, p), append(r.server, cost{cpu: serverCPU(b.postgres.PID()) - before})
	return err
}

func (b *bench) addContest(c contest, twgd, bento rival) {
	n := c.twgd.n
	add := func(unit string, of func(rival) []float64) {
		for _, r := range []rival{twgd, bento} {
			b.report.add(c.name+": "+r.name, unit, of(r))
		}
	}
	add("records/CPU-s", func(r rival) []float64 { return r.passes.costs().perCPUSecond(n) })
	add("records/s", func(r rival) []float64 { return r.passes.costs().perSecond(n) })
	add("MB of memory at most", func(r rival) []float64 { return r.passes.each(func(p pass) float64 { return float64(p.peak) / 1e6 }) })
	if len(c.tables) > 0 {
		add("records/CPU-s of the server", func(r rival) []float64 { return r.server.perCPUSecond(n) })
	}
	b.report.addLead("Avro "+c.name, "Bento", ratios(twgd.passes.costs().perCPUSecond(n), bento.passes.costs().perCPUSecond(n)), 5)
}
