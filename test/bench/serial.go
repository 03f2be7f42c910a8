//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"
)

// A profile does not name goroutines, so a sample's stage is read from its stack. Like a step, a stage is
// a list of functions, and the innermost known function decides. Whether a stage is serial is not measured:
// the list says so, from the structure of the code. Work that no stage claims counts as one serial stage.
type stage struct {
	step
	// concurrent is true if several goroutines can do this work for one partition or table. A stage that
	// has one goroutine per partition counts as serial, with the time of all partitions.
	concurrent bool
}

var stages = []stage{
	{step{"decode values", []string{"pipeline/lane.(*decoder).sift"}}, true},
	{step{"record ids", []string{"pipeline/lane.(*Offered).rowsIn"}}, true},
	// Workers share the columns of a row group, but a file has one row group in progress, and its lane waits for that.
	{step{"encode Parquet", []string{"sinks/internal/parquetfile.(*Layout).encode", "sinks/internal/parquetfile.(*chunkWriter).encodePage"}}, false},
	{step{"garbage collection and scheduling", []string{"runtime.gcBgMarkWorker", "runtime.mcall"}}, true},
	{step{"fetch from Kafka", []string{"github.com/twmb/franz-go/pkg/kgo."}}, false},
	{step{"unpack Kafka's batches", []string{"sources/kafka."}}, false},
	{step{"read files", []string{"sources/driver."}}, false},
	{step{"write raw", []string{"sinks/raw.(*Store).Append"}}, false},
	{step{"read raw back", []string{"pipeline/lane.(*Lane).catchUp"}}, false},
	{step{"add rows and write files", []string{"pipeline/lane.(*Lane).Run", "pipeline/lane.(*Lane).addRows", "pipeline/lane.(*Lane).spill", "pipeline/lane.(*Lane).finishLoad"}}, false},
}

// serialShares returns the percentage of a profile that each serial stage has.
func serialShares(p *profile.Profile) map[string]float64 {
	shares, total := map[string]float64{}, 0.0
	for _, s := range p.Sample {
		cpu := float64(s.Value[len(s.Value)-1])
		if st := stageOf(functionsOf(s)); !st.concurrent {
			shares[st.name] += cpu
		}
		total += cpu
	}
	for name := range shares {
		shares[name] *= 100 / total
	}
	return shares
}

// functionsOf returns a sample's stack, beginning with the innermost function.
func functionsOf(s *profile.Sample) (stack []string) {
	for _, l := range s.Location {
		for _, line := range l.Line {
			stack = append(stack, strings.TrimPrefix(line.Function.Name, module))
		}
	}
	return stack
}

func stageOf(stack []string) stage {
	for _, function := range stack {
		for _, s := range stages {
			if slices.ContainsFunc(s.functions, func(f string) bool { return strings.HasPrefix(function, f) }) {
				return s
			}
		}
	}
	return stage{step: step{name: "all other work"}}
}

// measureSerial profiles three streams, and reports the shares of their serial stages.
func measureSerial(ctx context.Context, b *bench) error {
	const oneTopic, sixTopic = "bench_serial_1", "bench_serial_6"
	one, _ := newFlatOrders(b.records, 1, time.Now())
	six, _ := newFlatOrders(b.records, 6, time.Now())
	if err := errors.Join(b.fillTopic(ctx, oneTopic, one), b.fillTopic(ctx, sixTopic, six)); err != nil {
		return err
	}
	var lines bytes.Buffer
	for _, r := range one[0] {
		lines.Write(r.Value)
		lines.WriteByte('\n')
	}
	sink := func(kind, dir string) string {
		return fmt.Sprintf(`{name: lake, %s: {to: "file://%s/lake", rows: typed, metadata: key, roll: {age: 2s}}%s}`, kind, dir, b.laneQueue())
	}
	return b.inScratch(func(in string) error {
		if err := os.WriteFile(filepath.Join(in, "orders.ndjson"), lines.Bytes(), 0o644); err != nil {
			return err
		}
		return errors.Join(
			b.profileSerial(ctx, "One partition to Parquet", func(dir string) string { return b.stream(oneTopic, "file://"+dir+"/raw", sink("parquet", dir)) }),
			b.profileSerial(ctx, "Six partitions to Delta", func(dir string) string { return b.stream(sixTopic, "file://"+dir+"/raw", sink("delta", dir)) }),
			b.profileSerial(ctx, "One NDJSON file to Parquet", func(dir string) string {
				return fmt.Sprintf("  - name: bench\n    source: {files: {from: \"file://%s\"}}\n    raw: {to: \"file://%s/raw\"}\n    sinks: [%s]\n", in, dir, sink("parquet", dir))
			}))
	})
}

// profileSerial runs the stream that config returns for a directory, and reports its serial stages.
func (b *bench) profileSerial(ctx context.Context, name string, config func(dir string) string) error {
	var largest, rates []float64
	all := map[string][]float64{}
	for range b.runs {
		err := b.inScratch(func(dir string) error {
			p, u, err := b.profileOrders(ctx, dir, config(dir))
			if err != nil {
				return err
			}
			most := 0.0
			for stage, share := range serialShares(p) {
				all[stage], most = append(all[stage], share), max(most, share)
			}
			largest, rates = append(largest, most), append(rates, float64(b.records)/u.cpu.Seconds())
			return b.keepProfile(name, p)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	b.report.add(name+": largest serial stage", "% of CPU", largest, aim{AtMost: 12})
	bySize := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Compare(slices.Max(all[b]), slices.Max(all[a])) })
	for _, stage := range bySize[:min(len(bySize), 6)] {
		b.report.add(name+": "+stage, "% of CPU", all[stage])
	}
	b.report.add(name, "records/CPU-s", rates)
	return nil
}

// profileOrders runs a stream of flat orders until its sink has them all.
func (b *bench) profileOrders(ctx context.Context, dir, stream string) (_ *profile.Profile, u used, err error) {
	n, err := startNode(ctx, b.twgd, dir, stream+"    decode: {value: {format: json, columns: "+flatOrderColumns+"}}\n", nil)
	if err != nil {
		return nil, u, err
	}
	defer n.kill()
	taking, err := beginProfile(dir)
	if err != nil {
		return nil, u, err
	}
	_, _, failed := n.await(ctx, "twg_sink_rows_total", float64(b.records))
	p, err := taking.end()
	if err := errors.Join(failed, err); err != nil {
		return nil, u, err
	}
	u, err = n.stop()
	return p, u, err
}
