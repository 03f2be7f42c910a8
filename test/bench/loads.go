//go:build e2e

package main

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/test/servers"
)

// deltaLoad is a topic that twgd and the baseline load into a local Delta table.
type deltaLoad struct {
	name      string
	in        commandInput
	check     func(ctx context.Context, table string) error
	cpu, size []aim // relative to the baseline
}

// measureLoads compares the CPU time of a load and the size of its table with the baseline's, for dense and sparse records.
func measureLoads(ctx context.Context, b *bench) error {
	const sparseShare = 25 // divisor of the records
	orders, err := b.produceOrders(ctx, smallOrders, b.records)
	if err != nil {
		return err
	}
	w, want := newSparseRecords(b.records/sparseShare, b.partitions, time.Now())
	sparse, err := b.produceInput(ctx, w, "{max_columns: 1100, value: {format: json, others: infer}}")
	if err != nil {
		return err
	}
	dense := commandInput{orders.name, "{value: {format: json, columns: " + flatOrderColumns + "}}", b.records}
	return errors.Join(
		b.loadAgainstBaseline(ctx, deltaLoad{name: "orders", in: dense, check: orders.want.compareDelta, size: []aim{{AtMost: 0.87}}}),
		b.loadAgainstBaseline(ctx, deltaLoad{name: "20 of 1,000 fields", in: sparse, check: want.compareSparse, cpu: []aim{{AtMost: 0.5}}}))
}

func (b *bench) loadAgainstBaseline(ctx context.Context, l deltaLoad) error {
	programs, err := b.programs(ctx)
	if err != nil {
		return err
	}
	var loads [2]passes
	var sizes [2][]float64 // in bytes per record
	for run := range 2 * b.runs {
		i := run % 2
		err := b.withProgram(programs[i]).withLoaded(ctx, l.in, localDelta, func(s loadedSink) error {
			table := filepath.Join(s.dir, "lake")
			size, err := bytesBelow(table)
			loads[i] = append(loads[i], pass{cost: cost{cpu: s.load.cpu}, peak: s.load.peak})
			sizes[i] = append(sizes[i], float64(size)/float64(s.records))
			return errors.Join(err, l.check(ctx, table))
		})
		if err != nil {
			return fmt.Errorf("%s: %s: %w", l.name, programs[i], err)
		}
	}
	b.report.add(l.name+": load", "records/CPU-s", loads[0].costs().perCPUSecond(l.in.records))
	b.report.add(l.name+": load, peak RSS", "MB", loads[0].each(func(p pass) float64 { return float64(p.peak) / 1e6 }))
	b.report.add(l.name+": CPU time / the baseline's", "ratio", ratios(sum(loads[0].costs()), sum(loads[1].costs())), l.cpu...)
	b.report.add(l.name+": table", "bytes/record", sizes[0])
	b.report.add(l.name+": bytes of the table / the baseline's", "ratio", ratios(sizes[0], sizes[1]), l.size...)
	return nil
}

// bytesBelow returns the size of all files below a folder.
func bytesBelow(dir string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}

// newSparseRecords returns n JSON objects that each have 20 of 1,000 fields, of which half are numbers and half are texts.
// The digest has one row for each value.
func newSparseRecords(n, partitions int, now time.Time) (workload, digest) {
	const fields, present = 1000, 20
	rng := rand.New(rand.NewPCG(1, 2))
	w := make(workload, partitions)
	d := digest{Rows: n * present}
	for i := range n {
		p := i % partitions
		offset := int64(i / partitions)
		var object []byte
		for _, field := range slices.Sorted(slices.Values(rng.Perm(fields)[:present])) {
			value := fmt.Sprint(rng.IntN(1e6))
			if field%2 == 0 {
				value = "v" + value
				object = fmt.Appendf(object, `,"f%d":%q`, field, value)
			} else {
				value += ".5" // DuckDB prints such a double as it is written
				object = fmt.Appendf(object, `,"f%d":%s`, field, value)
			}
			hash := md5.Sum(fmt.Appendf(nil, "%d %d f%d %s", p, offset, field, value))
			d.Sum += binary.BigEndian.Uint64(hash[:])
		}
		w[p] = append(w[p], record.Record{Value: fmt.Appendf(nil, "{%s}", object[1:]), Offset: offset, Timestamp: now.UnixMilli()})
	}
	return w, d
}

// sparseScript hashes each value of a Delta table as newSparseRecords does.
const sparseScript = `
rows, total = duck().execute(f"""
    select count(*), sum(('0x' || md5(concat_ws(' ', __kafka_partition, __kafka_offset, name, value))[:16])::ubigint)
    from (select __kafka_partition, __kafka_offset, columns('^f[0-9]+$')::text from delta_scan('{sys.argv[1]}'))
    unpivot (value for name in (columns('^f[0-9]+$')))""").fetchone()
print(json.dumps({"Rows": rows, "Sum": total % 2**64}))
`

// compareSparse compares the Delta table in dir with the sparse records.
func (d digest) compareSparse(ctx context.Context, dir string) error {
	var got digest
	if err := servers.DeltaReaders(ctx, sparseScript, nil, &got, dir); err != nil {
		return err
	}
	return d.equals(got)
}
