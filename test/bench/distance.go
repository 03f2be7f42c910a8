//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// roundTrip is the distance to the broker, that of a neighbouring region.
const roundTrip = 20 * time.Millisecond

// measureDistance reads a backlog into raw from a broker that is far away, with fetches of 1 MiB and
// with those of the default size, in turn.
func measureDistance(ctx context.Context, b *bench) error {
	if len(b.kafka.FaultyBrokers()) == 0 {
		return errors.New("this needs a broker of the bench's own")
	}
	defer b.kafka.Faults().SetLatency(0)
	var small, whole, near []float64
	for range b.runs {
		for _, f := range []struct {
			latency time.Duration
			fetch   string
			rates   *[]float64
		}{{roundTrip / 2, ", fetch: {max_bytes: 1MiB}", &small}, {roundTrip / 2, "", &whole}, {0, "", &near}} {
			b.kafka.Faults().SetLatency(f.latency)
			rate, err := b.far(ctx, f.fetch)
			if err != nil {
				return err
			}
			*f.rates = append(*f.rates, rate)
		}
	}
	b.report.add("20 ms away, fetches of 1 MiB", "records/s", small)
	b.report.add("20 ms away, fetches of the default size", "records/s", whole)
	b.report.add("beside the broker", "records/s", near)
	b.report.add("default size / 1 MiB", "ratio", ratios(whole, small), aim{AtLeast: 2})
	return nil
}

// far returns how many records a second a node reads through the proxy. source is added to the
// settings of the source.
func (b *bench) far(ctx context.Context, source string) (rate float64, err error) {
	dir, err := b.scratch()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b.groups++
	n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf("  - name: bench\n    source: {kafka: {brokers: [%q], topics: [%s], group: bench-%d%s}}\n    raw: {to: %q}\n    sinks: []\n",
		b.kafka.FaultyBrokers()[0], fullTopic, b.groups, source, "file://"+dir+"/raw"), nil)
	if err != nil {
		return 0, err
	}
	if _, _, err = n.await(ctx, "twg_raw_records_total", float64(b.work.count())); err != nil {
		return 0, errors.Join(err, n.kill())
	}
	end := time.Now()
	begin, err := n.reading()
	_, stopErr := n.stop()
	return float64(b.work.count()) / end.Sub(begin).Seconds(), errors.Join(err, stopErr)
}
