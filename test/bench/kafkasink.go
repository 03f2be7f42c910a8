//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// measureKafkaSink copies a topic with raw, without it and in transactions, beside a franz-go loop that only consumes and produces.
func measureKafkaSink(ctx context.Context, b *bench) error {
	const source = "bench_forward"
	if _, err := b.kafka.CreateTopic(ctx, source, int32(b.partitions), nil); err != nil {
		return err
	}
	if err := newWorkload(b.records, b.valueSize, b.partitions, time.Now()).produce(ctx, b.kafka.Brokers(), source); err != nil {
		return err
	}
	if err := b.startTransactionCoordinator(ctx); err != nil {
		return err
	}
	var twgd, once, sole, bare costs
	for run := range b.runs {
		own, err := b.intoTopic(ctx, fmt.Sprint("bench_twgd_", run), func(to string) (cost, error) { return b.forwardPass(ctx, "raw", "at_least_once", source, to) })
		if err != nil {
			return err
		}
		exact, err := b.intoTopic(ctx, fmt.Sprint("bench_once_", run), func(to string) (cost, error) { return b.forwardPass(ctx, "raw", "exactly_once", source, to) })
		if err != nil {
			return err
		}
		direct, err := b.intoTopic(ctx, fmt.Sprint("bench_sole_", run), func(to string) (cost, error) { return b.forwardPass(ctx, "state", "at_least_once", source, to) })
		if err != nil {
			return err
		}
		other, err := b.intoTopic(ctx, fmt.Sprint("bench_loop_", run), func(to string) (cost, error) {
			return measure(func() error { return b.copyLoop(ctx, source, to) })
		})
		if err != nil {
			return err
		}
		twgd, once, sole, bare = append(twgd, own), append(once, exact), append(sole, direct), append(bare, other)
	}
	n, r := b.records, &b.report
	r.add("twgd, with raw and record ids", "records/s", twgd.perSecond(n))
	r.add("twgd, with its start and stop", "records/CPU-s", twgd.perCPUSecond(n))
	r.add("twgd, exactly once", "records/s", once.perSecond(n))
	r.add("rate of exactly once / at least once", "ratio", ratios(once.perSecond(n), twgd.perSecond(n)), aim{AtLeast: 0.8})
	r.add("bare copy loop", "records/s", bare.perSecond(n))
	r.add("bare copy loop", "records/CPU-s", bare.perCPUSecond(n))
	r.add("rate of twgd / copy loop", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)))
	r.add("twgd / copy loop, by CPU", "ratio", ratios(twgd.perCPUSecond(n), bare.perCPUSecond(n)), aim{AtLeast: 0.5})
	r.add("rate of twgd without raw / copy loop", "ratio", ratios(sole.perSecond(n), bare.perSecond(n)))
	r.add("twgd without raw / copy loop, by CPU", "ratio", ratios(sole.perCPUSecond(n), bare.perCPUSecond(n)), aim{AtLeast: 0.5})
	return nil
}

// startTransactionCoordinator makes a new broker create its transaction log, which would delay the first pass.
func (b *bench) startTransactionCoordinator(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.kafka.Brokers()...), kgo.TransactionalID("bench"))
	if err != nil {
		return err
	}
	defer client.Close()
	_, _, err = client.ProducerID(ctx)
	return err
}

// intoTopic runs a pass into a topic that exists only meanwhile.
func (b *bench) intoTopic(ctx context.Context, topic string, pass func(topic string) (cost, error)) (cost, error) {
	if _, err := b.kafka.CreateTopic(ctx, topic, int32(b.partitions), nil); err != nil {
		return cost{}, err
	}
	c, err := pass(topic)
	return c, errors.Join(err, b.kafka.DeleteTopic(ctx, topic))
}

// forwardPass runs a node. store is the key of the stream's store: raw or state.
func (b *bench) forwardPass(ctx context.Context, store, delivery, from, to string) (c cost, err error) {
	dir, err := b.scratch()
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	sink := fmt.Sprintf("{name: copy, kafka: {brokers: [%q], topic: %s, delivery: %s}%s}", b.kafka.Brokers()[0], to, delivery, b.laneQueue())
	stream := strings.Replace(b.stream(from, "file://"+dir+"/store", sink), " raw: ", " "+store+": ", 1)
	n, err := startNode(ctx, b.twgd, dir, stream, nil)
	if err != nil {
		return c, err
	}
	if b.profile != "" {
		if err := b.profileForward(ctx, n, dir, "kafka-"+store+"-"+delivery); err != nil {
			return c, errors.Join(err, n.kill())
		}
	}
	return n.finish(ctx, "twg_sink_rows_total", b.records)
}

func (b *bench) profileForward(ctx context.Context, n *node, dir, name string) error {
	running, err := beginProfile(dir)
	if err != nil {
		return err
	}
	_, _, waited := n.await(ctx, "twg_sink_rows_total", float64(b.records))
	found, err := running.end()
	if err := errors.Join(waited, err); err != nil {
		return err
	}
	return b.keepProfile(name, found)
}

// finish waits until a metric has counted all records, and stops the node.
func (n *node) finish(ctx context.Context, metric string, records int) (cost, error) {
	if _, _, err := n.await(ctx, metric, float64(records)); err != nil {
		return cost{}, errors.Join(err, n.kill())
	}
	end := time.Now()
	begin, err := n.reading()
	u, stopped := n.stop()
	return cost{cpu: u.cpu, wall: end.Sub(begin)}, errors.Join(err, stopped)
}

// copyLoop uses the client's defaults, which are those of the sink: idempotent, acks=all and snappy.
func (b *bench) copyLoop(ctx context.Context, from, to string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.kafka.Brokers()...), kgo.ConsumeTopics(from),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return err
	}
	defer client.Close()
	var failed firstError
	acknowledged := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.note(err)
		}
	}
	for copied := 0; copied < b.records; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			r.Topic = to
			client.Produce(ctx, r, acknowledged)
			copied++
		})
	}
	return errors.Join(client.Flush(ctx), failed.get())
}
