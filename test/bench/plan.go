//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// measurePlan compares the plan of a mask at two sizes, and measures a new type for rows that cannot be read from raw.
func measurePlan(ctx context.Context, b *bench) error {
	return b.atTwoSizes(ctx, b.applyRecords/10, b.planAndConvert)
}

func (b *bench) planAndConvert(ctx context.Context, sink sinkUnderCommand, small, large commandInput) error {
	return b.withLoaded(ctx, small, sink, func(few loadedSink) error {
		return b.withLoaded(ctx, large, sink, func(many loadedSink) error {
			var ratios []float64
			for range b.runs {
				short, failed := b.planMask(ctx, few)
				long, err := b.planMask(ctx, many)
				if err := errors.Join(failed, err); err != nil {
					return err
				}
				ratios = append(ratios, long.Seconds()/short.Seconds())
			}
			b.report.add(sink.name+": time of the plan of a mask at 100 times the rows", "ratio", ratios, aim{AtMost: 2})
			return b.convertOldRows(ctx, sink, many)
		})
	})
}

// planMask adds a mask, times its plan, and removes it again.
func (b *bench) planMask(ctx context.Context, s loadedSink) (time.Duration, error) {
	const query = `    tables: [{name: masked, sql: "select * replace (md5(city) as city) from bench"}]` + "\n"
	if _, err := s.edit("    decode:", query+"    decode:", "{name: lake, ", "{name: lake, from: masked, "); err != nil {
		return 0, err
	}
	_, wall, failed := b.runOn(ctx, s, sinkCommand{[]string{"plan"}, "about %d values would change"})
	_, err := s.edit(query, "", "from: masked, ", "")
	return wall, errors.Join(failed, err)
}

// convertOldRows uses expect_rows_for, beyond which a rewrite treats rows like those that raw has deleted.
func (b *bench) convertOldRows(ctx context.Context, sink sinkUnderCommand, s loadedSink) error {
	time.Sleep(time.Second)
	u, err := b.applyEdits(ctx, s, append([]string{"{name: lake, ", "{name: lake, expect_rows_for: 1s, "}, oneEdit...), 0)
	if err == nil {
		_, err = s.edit("expect_rows_for: 1s, ", "")
	}
	if err == nil {
		_, _, err = b.runOn(ctx, s, auditValues)
	}
	if err != nil {
		return err
	}
	b.report.add(sink.name+": converting old rows", "rows/CPU-s", []float64{float64(s.records) / u.cpu.Seconds()})
	b.report.add(fmt.Sprintf("%s: peak RSS converting %d old rows", sink.name, s.records), "MiB", []float64{float64(u.peak) / (1 << 20)}, aim{AtMost: 512})
	return nil
}
