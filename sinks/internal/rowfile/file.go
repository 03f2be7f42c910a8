package rowfile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// maxUnit bounds what is read at once: an Arrow batch, an Avro block or a line. In JSON, a row can be six times maxRow.
const maxUnit = 1 << 30

// file implements filesink.File.
type file struct {
	format *Format
	ctx    context.Context
	entry  filesink.Entry
	err    error // of the store
}

// Open implements filesink.Format. It does no I/O.
func (f *Format) Open(ctx context.Context, e filesink.Entry) (filesink.File, error) {
	return f.open(ctx, e), nil
}

func (f *Format) open(ctx context.Context, e filesink.Entry) *file {
	return &file{format: f, ctx: ctx, entry: e}
}

// ReadAt implements io.ReaderAt. An object that is shorter than it was listed has been replaced, and must not pass
// for a file with fewer rows.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	data, err := f.format.options.Bucket.ReadRange(f.ctx, f.entry.Key, off, int64(len(p)))
	if err == nil && len(data) < len(p) {
		err = fmt.Errorf("%s changed while it was read", f.entry.Key)
	}
	if err != nil {
		f.err = err
		return 0, err
	}
	return copy(p, data), nil
}

func (f *file) content() *io.SectionReader { return io.NewSectionReader(f, 0, f.entry.Size) }

// buffered reads in from its start, in few requests.
func buffered(in *io.SectionReader) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(in, 0, in.Size()), int(min(in.Size(), 4<<20)))
}

// damaged must be deferred. It turns an error or a panic of a decoder into a Blocked error, and leaves those of the store.
func (f *file) damaged(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("decode: %v", p)
	}
	if f.err != nil {
		*err = f.err
	} else if *err != nil {
		*err = ability.CorruptFile(f.entry.Key, *err)
	}
}

func (*file) Footer() (*filesink.Footer, error) { return nil, nil }

func (f *file) Form() (_ filesink.Form, err error) {
	defer f.damaged(&err)
	r, err := f.format.codec.newReader(f.content(), func(string) bool { return false })
	if err != nil {
		return filesink.Form{}, err
	}
	if _, err = r.next(); err != nil && err != io.EOF {
		return filesink.Form{}, err
	}
	names := r.columns()
	return filesink.Form{Typed: isTyped(names), Indexed: slices.Contains(names, column.RowIndex), Empty: err == io.EOF, Unknown: names == nil}, nil
}

func isTyped(columns []string) bool {
	return slices.Contains(columns, parquetfile.Tombstone) || !slices.Contains(columns, valueColumn) && !slices.Contains(columns, producerColumn)
}

func (f *file) Copy(out *filesink.Spool, drop []bool, _ filesink.Footer) (err error) {
	defer f.damaged(&err)
	row := 0
	err = f.format.codec.copy(spoolWriter{out, f}, f.content(), func() bool {
		row++
		return row <= len(drop) && !drop[row-1]
	})
	if err == nil && row != len(drop) {
		err = fmt.Errorf("it has %d rows instead of %d", row, len(drop))
	}
	return err
}

// spoolWriter fails once the disk does, since the rest of the file would otherwise gather in memory.
type spoolWriter struct {
	spool *filesink.Spool
	from  *file
}

func (w spoolWriter) Write(p []byte) (int, error) {
	n, _ := w.spool.Write(p)
	err := w.spool.Err()
	if err != nil {
		w.from.err = err
	}
	return n, err
}

// groupRows is the most rows of a group.
const groupRows = 4096

func (f *file) Groups(visit func(filesink.Group) error) (err error) {
	defer f.damaged(&err)
	r, err := f.format.codec.newReader(f.content(), func(name string) bool { return slices.Contains(identityColumns[:], name) })
	var g group
	var at identityIndex
	for err == nil {
		var values []datum.Value
		if values, err = r.next(); err == nil {
			at.update(r.columns())
			g = append(g, at.of(values))
		}
		if len(g) == groupRows || len(g) > 0 && err == io.EOF {
			if err := visit(g); err != nil {
				return err
			}
			g = g[:0]
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// identityColumns are those by which rows are found.
var identityColumns = [...]string{offsetColumn, topicColumn, partitionColumn, keyColumn, timestampColumn, idColumn}

// identityIndex has the position of each of the identityColumns in a row, or -1.
type identityIndex struct {
	columns []string
	at      [len(identityColumns)]int
}

// update reports whether the columns have changed.
func (x *identityIndex) update(columns []string) bool {
	if x.columns != nil && slices.Equal(x.columns, columns) {
		return false
	}
	x.columns = append([]string{}, columns...)
	for i, name := range identityColumns {
		x.at[i] = slices.Index(columns, name)
	}
	return true
}

// identity has the identityColumns of a row. A flag is false if the column is missing or has another type. Only
// the key and the timestamp may be null.
type identity struct {
	record                                               record.Record // Offset, Key and Timestamp
	recordID                                             record.ID
	topic                                                string
	number                                               int32
	hasID                                                bool
	hasOffset, hasTopic, hasNumber, hasKey, hasTimestamp bool
}

func (x *identityIndex) of(values []datum.Value) (id identity) {
	var v [len(identityColumns)]datum.Value
	for i, at := range x.at {
		if v[i].Kind = datum.Object; at >= 0 { // which no column accepts
			v[i] = values[at]
		}
	}
	offset, topic, partition, key, timestamp := v[0], v[1], v[2], v[3], v[4]
	if v[5].Text != "" {
		id.recordID = ability.StoredID(v[5].Text)
	}
	id.hasID = x.at[5] >= 0
	id.record.Offset, id.hasOffset = integer(offset)
	id.topic, id.hasTopic = topic.Text, topic.Kind == datum.Text
	number, ok := integer(partition)
	id.number, id.hasNumber = int32(number), ok && number >= math.MinInt32 && number <= math.MaxInt32
	if id.hasKey = key.Kind == datum.Null || key.Kind == datum.Bytes; key.Kind == datum.Bytes {
		id.record.Key = []byte(key.Text)
	}
	id.record.Timestamp = -1
	if id.hasTimestamp = timestamp.Kind == datum.Null || timestamp.Kind == datum.Timestamp; timestamp.Kind == datum.Timestamp {
		id.record.Timestamp = time.Unix(timestamp.Int, int64(timestamp.Nanos)).UnixMilli()
	}
	return id
}

func integer(v datum.Value) (int64, bool) {
	n, err := strconv.ParseInt(v.Text, 10, 64)
	return n, err == nil && v.Kind == datum.Number
}

// group implements filesink.Group.
type group []identity

var errNoOffset = errors.New("a row has no " + offsetColumn)

func (g group) Len() int { return len(g) }

func (g group) Offsets() ([]int64, error) {
	offsets := make([]int64, len(g))
	for i := range g {
		if offsets[i] = g[i].record.Offset; !g[i].hasOffset {
			return nil, errNoOffset
		}
	}
	return offsets, nil
}

func (g group) IDs() ([]record.ID, error) {
	if !slices.ContainsFunc(g, func(id identity) bool { return id.hasID }) {
		return nil, nil
	}
	ids := make([]record.ID, len(g))
	for i := range g {
		ids[i] = g[i].recordID
	}
	return ids, nil
}

func (g group) Places() (topics [][]byte, numbers []int32) {
	for i := range g {
		if g[i].hasTopic {
			topics = append(topics, []byte(g[i].topic))
		}
		if g[i].hasNumber {
			numbers = append(numbers, g[i].number)
		}
	}
	return topics, numbers
}

func (g group) Match(f sinks.Filter, matched func(row int, key []byte)) ([]bool, error) {
	if slices.ContainsFunc(g, func(id identity) bool { return len(f.Keys) > 0 && !id.hasKey || f.Timed() && !id.hasTimestamp }) {
		return nil, filesink.ErrNoColumn
	}
	matches := make([]bool, len(g))
	for i := range g {
		r := g[i].record
		if len(f.Keys) == 0 { // only a search by key reports keys
			r.Key = nil
		}
		if matches[i] = f.Matches(&r); matches[i] {
			matched(i, r.Key)
		}
	}
	return matches, nil
}
