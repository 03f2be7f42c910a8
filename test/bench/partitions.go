//go:build e2e

package main

import (
	"context"
	"fmt"
	"time"
)

// measurePartitions loads the same JSON orders into Parquet from a hundred times the partitions.
func measurePartitions(ctx context.Context, b *bench) error {
	counts := [2]int{b.partitions, 100 * b.partitions}
	var topics [2]string
	var want [2]digest
	for i, partitions := range counts {
		var w workload
		topics[i] = fmt.Sprint("bench_spread_", partitions)
		w, want[i] = newFlatOrdersOf(topics[i], b.records, partitions, time.Now())
		if err := b.fillTopic(ctx, topics[i], w); err != nil {
			return err
		}
	}
	var rates [2][]float64
	for range b.runs {
		for i := range counts {
			if err := b.inScratch(func(dir string) error {
				u, err := b.loadTopic(ctx, dir, topics[i], typedLake(dir), "{value: {format: json, columns: "+flatOrderColumns+"}}")
				if err != nil {
					return err
				}
				rates[i] = append(rates[i], float64(b.records)/u.cpu.Seconds())
				return want[i].check(ctx, dir)
			}); err != nil {
				return err
			}
		}
	}
	for i, n := range counts {
		b.report.add(fmt.Sprint(n, " partitions"), "records/CPU-s", rates[i])
	}
	b.report.add(fmt.Sprintf("%d partitions / %d", counts[1], counts[0]), "ratio", ratios(rates[1], rates[0]), aim{AtLeast: 0.75})
	return nil
}
