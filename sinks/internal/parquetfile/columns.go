package parquetfile

import (
	"math"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// group is a row group in memory, by columns. It allocates nothing per row: bytes go into pooled
// chunks and numbers into pooled blocks.
type group struct {
	pools        *pools
	own          metacol.Layout
	micros       bool // timestamps are stored in microseconds
	textIDs      bool
	origins      []origin
	rows         int64
	blocks       []*block
	ids          bytesColumn
	headerKeys   bytesColumn
	headerValues bytesColumn
	keys         bytesColumn
	values       bytesColumn // unless they are decoded
	decoded      decodedRows
	reps         []uint8 // repetition levels, the same for both header columns
}

// origin is a run of rows from one partition.
type origin struct {
	topic  string
	number int32
	rows   int
}

// originSize is the memory of an origin.
const originSize = 32

// from notes the partition of the next n rows.
func (g *group) from(p *record.Partition, n int) {
	if last := len(g.origins) - 1; last >= 0 && g.origins[last].number == p.Number && g.origins[last].topic == p.Topic {
		g.origins[last].rows += n
		return
	}
	g.origins = append(g.origins, origin{p.Topic, p.Number, n})
}

func newGroup(p *pools, l *Layout) *group {
	return &group{
		pools:        p,
		own:          l.own,
		micros:       l.types == Iceberg,
		textIDs:      l.ids == column.Text && !l.own.NoID,
		ids:          bytesColumn{pools: p, prefixed: l.ids != 0},
		headerKeys:   bytesColumn{pools: p, prefixed: true},
		headerValues: bytesColumn{pools: p, prefixed: true},
		keys:         bytesColumn{pools: p, prefixed: true},
		values:       bytesColumn{pools: p, prefixed: true},
	}
}

func (g *group) add(id *record.ID, r *record.Record) {
	g.rows++
	g.addNumbers(r)
	if g.textIDs {
		g.ids.put([]byte(id.String()), 0, true)
	} else if !g.own.NoID {
		g.ids.put(id[:], 0, true)
	}
	if g.own.Has(record.PartKey) {
		putNullable(&g.keys, r.Key)
	}
	if len(g.decoded.pieces) == 0 {
		putNullable(&g.values, r.Value)
	}
	if g.own.Has(record.PartHeaders) {
		g.addHeaders(r.Headers)
	}
}

func (g *group) addNumbers(r *record.Record) {
	if n := len(g.blocks); n == 0 || g.blocks[n-1].rows == blockRows {
		g.blocks = append(g.blocks, g.pools.blocks.Get().(*block))
	}
	b := g.blocks[len(g.blocks)-1]
	i := b.rows
	b.offset[i] = r.Offset
	b.producerID[i] = r.ProducerID
	b.timestampType[i] = int32(r.TimestampType)
	b.leaderEpoch[i] = r.LeaderEpoch
	b.producerEpoch[i] = int32(r.ProducerEpoch)
	b.timestampDef[i] = 0
	t, ok := r.Timestamp, r.TimestampType != record.TimestampNone
	if g.micros {
		t, ok = Micros(r)
	}
	if ok {
		b.timestampDef[i] = 1
		b.timestamp[b.timestamps] = t
		b.timestamps++
	}
	b.rows++
}

// Micros returns the timestamp of r in microseconds, or false if it has none or it is out of range.
func Micros(r *record.Record) (int64, bool) {
	const limit = math.MaxInt64 / 1000
	return r.Timestamp * 1000, r.TimestampType != record.TimestampNone && -limit <= r.Timestamp && r.Timestamp <= limit
}

// addHeaders appends a list of headers. Definition levels: 0 is an empty list, 1 an element (a
// null, in the column of values), 2 a value.
func (g *group) addHeaders(headers []record.Header) {
	if len(headers) == 0 {
		g.reps = append(g.reps, 0)
		g.headerKeys.null(0, true)
		g.headerValues.null(0, true)
		return
	}
	for i := range headers {
		rep := uint8(1)
		if i == 0 {
			rep = 0
		}
		g.reps = append(g.reps, rep)
		g.headerKeys.put([]byte(headers[i].Key), 1, i == 0)
		if headers[i].Value == nil {
			g.headerValues.null(1, i == 0)
		} else {
			g.headerValues.put(headers[i].Value, 2, i == 0)
		}
	}
}

func putNullable(c *bytesColumn, v []byte) {
	if v == nil {
		c.null(0, true)
	} else {
		c.put(v, 1, true)
	}
}

// size returns how many bytes of memory the rows take, and how many the group holds for them.
func (g *group) size() (used, held int64) {
	used, held = g.decoded.size()
	n := int64(len(g.blocks))*blockSize + int64(cap(g.reps)) + int64(max(0, len(g.origins)-1))*originSize
	for _, c := range g.bytes() {
		n += c.memory()
	}
	return used + n, held + n
}

// raw estimates the size of the group in a file without compression.
func (g *group) raw() int64 {
	n, _ := g.decoded.size()
	n += g.rows * 4 // numbers after encoding
	for _, c := range g.bytes() {
		n += c.raw
	}
	return n
}

func (g *group) bytes() [5]*bytesColumn {
	return [5]*bytesColumn{&g.ids, &g.headerKeys, &g.headerValues, &g.keys, &g.values}
}

// reset empties the group and returns its memory to the pools.
func (g *group) reset(l *Layout) {
	for i, b := range g.blocks {
		b.rows, b.timestamps = 0, 0
		g.pools.blocks.Put(b)
		g.blocks[i] = nil
	}
	g.blocks, g.reps, g.origins, g.rows = g.blocks[:0], g.reps[:0], g.origins[:0], 0
	for _, c := range g.bytes() {
		c.reset()
	}
	g.decoded.reset(l)
}
