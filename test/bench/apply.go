//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// Edits of flatOrderColumns, as pairs of old and new text.
var (
	oneEdit   = []string{"quantity: bigint", "quantity: double"}
	fiveEdits = []string{"quantity: bigint", "quantity: double", "customer: bigint", "customer: double", "{id: bigint", "{id: double",
		"sku: text", "sku: text, coupon: text", "format: json,", "format: json, column_options: {city: {empty_as_null: true}},"}
)

// measureApply compares five edits with one, an interrupted apply with a whole one, and the memory at two sizes.
func measureApply(ctx context.Context, b *bench) error {
	return b.atTwoSizes(ctx, b.applyRecords, b.applyTo)
}

// atTwoSizes measures each kind of table with some records, and with ten times -apply-records.
func (b *bench) atTwoSizes(ctx context.Context, records int, measure func(ctx context.Context, sink sinkUnderCommand, small, large commandInput) error) (err error) {
	small, err := b.produceFlatInput(ctx, records, b.partitions)
	if err != nil {
		return err
	}
	large, err := b.produceFlatInput(ctx, 10*b.applyRecords, b.partitions)
	if err := errors.Join(err, b.needPostgres(ctx)); err != nil {
		return err
	}
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	for _, sink := range []sinkUnderCommand{{"Parquet", inFolder("parquet")}, {"Delta", inFolder("delta")},
		{"Iceberg", func(string) string {
			return fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.t%s, rows: typed}", catalog.URL, rand.Text())
		}},
		{"Postgres", func(string) string {
			return fmt.Sprintf("postgres: {dsn: %q, table: t%s, rows: typed}", b.dsn, strings.ToLower(rand.Text()))
		}},
	} {
		if err := measure(ctx, sink, small, large); err != nil {
			return fmt.Errorf("%s: %w", sink.name, err)
		}
	}
	return nil
}

func (b *bench) applyTo(ctx context.Context, sink sinkUnderCommand, small, large commandInput) error {
	var rates, five, repeated, smallPeaks, largePeaks []float64
	for range b.runs {
		var failed error
		apply := func(in commandInput, edits []string, killAt time.Duration) (u used) {
			failed = errors.Join(failed, b.withLoaded(ctx, in, sink, func(s loadedSink) (err error) {
				u, err = b.applyEdits(ctx, s, edits, killAt)
				return err
			}))
			return u
		}
		single, several, whole := apply(small, oneEdit, 0), apply(small, fiveEdits, 0), apply(large, oneEdit, 0)
		interrupted := apply(large, oneEdit, whole.cpu*11/20) // half would be the end of a partition
		if failed != nil {
			return failed
		}
		rates, five = append(rates, float64(large.records)/whole.cpu.Seconds()), append(five, several.cpu.Seconds()/single.cpu.Seconds())
		repeated = append(repeated, interrupted.cpu.Seconds()/whole.cpu.Seconds())
		smallPeaks, largePeaks = append(smallPeaks, float64(single.peak)/(1<<20)), append(largePeaks, float64(whole.peak)/(1<<20))
	}
	b.report.add(sink.name+": a new type", "records/CPU-s", rates)
	b.report.add(sink.name+": CPU of five edits / of one", "ratio", five, aim{AtMost: 1.2})
	b.report.add(sink.name+": CPU when killed and resumed / uninterrupted", "ratio", repeated, aim{AtMost: 1.1})
	b.report.add(fmt.Sprintf("%s: peak RSS at %d rows", sink.name, small.records), "MiB", smallPeaks)
	b.report.add(fmt.Sprintf("%s: peak RSS at %d rows", sink.name, large.records), "MiB", largePeaks, aim{AtMost: 512})
	return nil
}

// applyEdits edits the configuration and applies it. If killAt is not 0, a first attempt is killed at that CPU time.
func (b *bench) applyEdits(ctx context.Context, s loadedSink, edits []string, killAt time.Duration) (u used, err error) {
	file, err := s.edit(edits...)
	if err == nil && killAt > 0 {
		killAt, err = b.killApply(ctx, file, killAt)
	}
	if err != nil {
		return u, err
	}
	u, _, err = b.runOn(ctx, s, sinkCommand{[]string{"apply", "--yes"}, "rewrite %d records"})
	if u.cpu += killAt; err == nil && killAt > 0 {
		_, _, err = b.runOn(ctx, s, auditValues)
	}
	return u, err
}

// edit replaces pairs of old and new text in the configuration, and returns its file.
func (s loadedSink) edit(edits ...string) (string, error) {
	file := filepath.Join(s.dir, "twgd.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return file, err
	}
	return file, os.WriteFile(file, []byte(strings.NewReplacer(edits...).Replace(string(text))), 0o600)
}

func (b *bench) killApply(ctx context.Context, file string, at time.Duration) (cpu time.Duration, err error) {
	n, err := execute(file+".log", nil, b.twgd, "apply", "--yes", "-c", file)
	if err != nil {
		return 0, err
	}
	for err == nil && cpuOf(procFile(n.cmd.Process.Pid, "stat")) < at {
		err = n.sleep(ctx, 5*time.Millisecond)
	}
	if err := errors.Join(err, n.kill()); err != nil {
		return 0, err
	}
	return n.cmd.ProcessState.UserTime() + n.cmd.ProcessState.SystemTime(), nil
}
