package parquetfile

import (
	"cmp"
	"errors"
	"io"
	"math"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Output takes the bytes of one file. Write must not fail: an implementation keeps its errors until
// the file is published.
type Output interface {
	io.Writer
	Tell() int64 // bytes written so far
}

// Writer encodes one file. Full row groups go to the output; the current one is in memory. It is used
// by one goroutine at a time.
type Writer struct {
	layout   *Layout
	out      Output
	rowGroup int64
	workers  int // that may encode a row group
	ratio    *Ratio
	group    *group
	file     *fileWriter // nil until the first row group is written
	footer   *metadata.FileMetaData
	fault    error
}

// MaxRowGroup leaves room for the last rows in a column, which has at most 2 GiB of bytes.
const MaxRowGroup = 1 << 30

// MaxCells is the number of values and nulls at which a row group ends. A null takes almost no space in a
// writer or a file, but a reader that decodes a whole row group needs memory for each: see memoryOf.
const MaxCells = 1 << 23

// NewWriter returns a writer that writes a row group when its rows take rowGroup bytes of memory, or have MaxCells.
// Writers of similar files share a ratio.
func NewWriter(l *Layout, out Output, rowGroup int64, ratio *Ratio) *Writer {
	return &Writer{layout: l, out: out, rowGroup: min(rowGroup, MaxRowGroup), workers: runtime.GOMAXPROCS(0), ratio: ratio, group: newGroup(sharedPools, l)}
}

// Add copies the rows of b from one index up to another. Batches may come from any partitions, and
// their values must have the layout's shape. Rows that no file can hold go to rejects. Finish
// returns any error.
func (w *Writer) Add(b *sinks.Batch, from, to int, rejects *Rejects) {
	step := w.step(b)
	for i := from; i < to; {
		if detail := w.layout.Refusal(&b.Records[i]); detail != "" {
			rejects.Add(b, i, sinks.ReasonSink, detail)
			i++
			continue
		}
		j := i + 1
		for j < to && j-i < step && b.Records[j-1].Size() <= chunkSize && w.layout.unreadable(b.Records[j].Headers) < 0 {
			j++
		}
		w.copy(b, i, j)
		i = j
	}
}

// Take is like Add for the rows of b at some indices. The layout must accept their records.
func (w *Writer) Take(b *sinks.Batch, rows []int32) {
	if w.layout.shape == nil || w.fillsRowGroup(b) { // copy checks the size after each row
		for _, i := range rows {
			w.copy(b, int(i), int(i)+1)
		}
		return
	}
	for some := range slices.Chunk(rows, w.step(b)) {
		w.addValues(b.Values, some)
		w.group.from(&b.Partition, len(some))
		for _, i := range some {
			w.group.add(&b.IDs[i], &b.Records[i])
		}
		w.flushIfFull()
	}
}

// step returns how many rows of b are copied at a time.
func (w *Writer) step(b *sinks.Batch) int {
	if len(b.Records) == 0 || w.layout.shape == nil {
		return blockRows
	}
	used, _ := b.Values.Size()
	return int(min(blockRows, 1+w.layout.pieceSize()*int64(len(b.Records))/(used+1)))
}

// fillsRowGroup reports whether the decoded values of b fill a row group.
func (w *Writer) fillsRowGroup(b *sinks.Batch) bool {
	if w.layout.shape == nil {
		return false
	}
	used, _ := b.Values.Size()
	return used >= w.rowGroup
}

// writeAlone writes the only row of b as a row group, without copying its values first.
func (w *Writer) writeAlone(b *sinks.Batch) {
	if w.Flush(); w.fault != nil {
		return
	}
	w.group.decoded.borrow(w.layout, b.Values)
	w.group.from(&b.Partition, 1)
	w.group.add(&b.IDs[0], &b.Records[0])
	w.Flush()
}

// copy adds the rows from i up to j to the current row group.
func (w *Writer) copy(b *sinks.Batch, i, j int) {
	if len(b.Records) == 1 && w.fillsRowGroup(b) {
		w.writeAlone(b)
		return
	}
	if w.layout.shape != nil {
		rows := make([]int32, 0, blockRows)
		for row := i; row < j; row++ {
			rows = append(rows, int32(row))
		}
		w.addValues(b.Values, rows)
	}
	w.group.from(&b.Partition, j-i)
	for ; i < j; i++ {
		w.group.add(&b.IDs[i], &b.Records[i])
	}
	w.flushIfFull()
}

// addValues adds the decoded values of some rows to the current row group.
func (w *Writer) addValues(values *column.Batch, rows []int32) {
	if values.Shape() != w.layout.shape {
		w.fault = cmp.Or(w.fault, errors.New("the batch and the file have different shapes"))
		return
	}
	s := w.group.pools.scratch.Get().(*scratch)
	w.group.decoded.add(w.layout, values, rows, &s.rows)
	w.group.pools.scratch.Put(s)
}

func (w *Writer) flushIfFull() {
	if used, _ := w.group.size(); used >= w.rowGroup || w.group.decoded.cells >= MaxCells {
		w.Flush()
	}
}

// Flush writes the current rows as a row group, and frees their memory.
func (w *Writer) Flush() {
	if w.fault != nil || w.group.rows == 0 {
		return
	}
	w.start()
	raw, before := w.group.raw(), w.out.Tell()
	w.fault = w.file.write(w.group, w.workers)
	w.ratio.observe(raw, w.out.Tell()-before)
	w.group.reset(w.layout)
}

func (w *Writer) start() {
	if w.file == nil {
		w.file = newFileWriter(w.layout, w.out)
	}
}

// Size returns what the writer holds, without the memory of its output. Out is exact for written row
// groups and an estimate for the current one.
func (w *Writer) Size() sinks.Size {
	_, held := w.group.size()
	if w.file != nil {
		held += w.file.memory()
	}
	return sinks.Size{Rows: w.Rows(), Held: held, Out: w.out.Tell() + w.ratio.of(w.group.raw())}
}

// Buffered returns how many bytes the rows of the current row group take, and how many are held for
// them. Flush frees these.
func (w *Writer) Buffered() (used, held int64) { return w.group.size() }

// Rows returns the number of rows in the file.
func (w *Writer) Rows() int64 {
	if w.file != nil {
		return w.file.rows + w.group.rows
	}
	return w.group.rows
}

// Err returns the error that Finish will return, as far as it is known.
func (w *Writer) Err() error { return w.fault }

// Finish writes the last row group and a footer with these keys and values, even if there are no
// rows. It returns the footer, and the same result when called again.
func (w *Writer) Finish(keyValues [][2]string) (*metadata.FileMetaData, error) {
	if w.Flush(); w.footer == nil && w.fault == nil {
		w.start()
		w.footer, w.fault = w.file.finish(keyValues)
	}
	return w.footer, w.fault
}

// Discard frees the memory. It leaves the output alone.
func (w *Writer) Discard() {
	w.group.reset(w.layout)
	w.file, w.footer = nil, nil
}

// Ratio is the size in the file of one raw byte. It is 1 until a row group was written.
type Ratio struct{ bits atomic.Uint64 }

func (r *Ratio) observe(raw, out int64) {
	if raw > 0 {
		r.bits.Store(math.Float64bits(float64(out) / float64(raw)))
	}
}

// of estimates the size of raw bytes in the file.
func (r *Ratio) of(raw int64) int64 {
	f := math.Float64frombits(r.bits.Load())
	if f <= 0 {
		return raw
	}
	return int64(math.Ceil(float64(raw) * f))
}
