//go:build e2e

package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	steadyRate = 20_000 // records a second that are produced beside a slow sink
	slowdown   = 10     // how many times fewer rows the sink can take
)

// measureSlow is what a sink that is slower than the source does to the intake and to memory: the
// same records come at the same rate, once with Postgres beside the node and once behind a thin
// line.
func measureSlow(ctx context.Context, b *bench) error {
	if err := b.needPostgres(ctx); err != nil {
		return err
	}
	w := newWorkload(steadyRate, b.valueSize, b.partitions, time.Now())
	size := 0
	for _, m := range encodeRows(w) {
		size += len(m)
	}
	fast, err := b.steady(ctx, "steady_fast", w, 0)
	if err != nil {
		return err
	}
	slow, err := b.steady(ctx, "steady_slow", w, size/slowdown)
	if err != nil {
		return err
	}
	r := &b.report
	for _, s := range []struct {
		name string
		watched
	}{{"fast sink", fast}, {"slow sink", slow}} {
		r.add(s.name+", produced", "records/s", []float64{s.produced})
		r.add(s.name+", taken into raw", "records/s", []float64{s.taken})
		r.add(s.name+", written to Postgres", "rows/s", []float64{s.written})
		r.add(s.name+", peak memory", "MB", []float64{s.peak}, mostMemory)
		if s.behind != nil {
			r.add(s.name+", behind at the end", "records", []float64{*s.behind})
		}
	}
	r.add("intake with the slow sink / with the fast one", "ratio", []float64{slow.taken / fast.taken}, aim{AtLeast: 0.95})
	return nil
}

// watched is what was seen of a node while records came steadily. Rates are of the whole time.
type watched struct {
	produced, taken, written float64
	peak                     float64  // MB
	behind                   *float64 // records that the sink has yet to take; nil where the node does not say
}

// steady produces the workload once a second, and watches a node that writes it to Postgres over a
// line that lets so many bytes a second pass; 0 is no limit.
func (b *bench) steady(ctx context.Context, topic string, w workload, line int) (seen watched, err error) {
	if _, err := b.kafka.CreateTopic(ctx, topic, int32(b.partitions), nil); err != nil {
		return seen, err
	}
	dir, err := b.scratch()
	if err != nil {
		return seen, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	proxy, err := servers.NewTCPFaults(b.postgres.Addr())
	if err != nil {
		return seen, err
	}
	defer proxy.Close()
	proxy.SetRate(line)
	dsn, err := servers.Via(b.dsn, proxy.Addr())
	if err != nil {
		return seen, err
	}
	n, err := startNode(ctx, b.twgd, dir, b.stream(topic, "file://"+dir+"/raw", b.postgresSink(dsn, topic)), nil)
	if err != nil {
		return seen, err
	}
	seen, err = b.watchSteady(ctx, n, topic, w)
	proxy.SetRate(0) // else the end would have to wait for what the lane holds
	_, stopErr := n.stop()
	_, dropErr := b.db.Exec(ctx, "DROP TABLE IF EXISTS "+topic)
	return seen, errors.Join(err, stopErr, dropErr)
}

func (b *bench) watchSteady(ctx context.Context, n *node, topic string, w workload) (seen watched, err error) {
	begin := time.Now()
	produced, err := b.produceSteadily(ctx, topic, w, 50)
	if err != nil {
		return seen, err
	}
	m, err := n.metrics()
	if err != nil {
		return seen, errors.Join(err, n.logTail())
	}
	seconds := time.Since(begin).Seconds()
	seen = watched{produced: float64(produced) / seconds, taken: m["twg_raw_records_total"] / seconds, written: m["twg_sink_rows_total"] / seconds,
		peak: float64(field(procFile(n.cmd.Process.Pid, "status"), "VmHWM")<<10) / 1e6}
	if behind, ok := m["twg_sink_behind_records"]; ok {
		seen.behind = &behind
	}
	return seen, nil
}

// produceSteadily produces the workload each second for as long as -slow says, in so many parts, and
// returns the number of records. A machine that is late catches up.
func (b *bench) produceSteadily(ctx context.Context, topic string, w workload, parts int) (produced int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.kafka.Brokers()...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	step := time.Second / time.Duration(parts)
	var first firstError
	next := time.NewTicker(step)
	defer next.Stop()
	begin := time.Now()
	for part := range b.slow * parts {
		for time.Since(begin) < time.Duration(part)*step {
			select {
			case <-next.C:
			case <-ctx.Done():
				return produced, ctx.Err()
			}
		}
		for p, records := range w {
			at := part % parts * len(records) / parts
			for _, r := range records[at : (part%parts+1)*len(records)/parts] {
				client.Produce(ctx, &kgo.Record{Partition: int32(p), Key: r.Key, Value: r.Value}, func(_ *kgo.Record, err error) { first.note(err) })
				produced++
			}
		}
	}
	return produced, errors.Join(client.Flush(ctx), first.get())
}
