package kafka

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/process/bufpool"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

// chunk is the undecoded result of one fetch for one partition. It stays compressed in memory until
// the receiver needs it. A chunk may also be a gap that the check of the log has found.
type chunk struct {
	part   *part
	broker int32
	raw    []byte // complete batches that are not decoded yet
	// size is the initial size of raw. It counts as read-ahead until the chunk is used up.
	size    int64
	at      int64     // first offset of the next piece
	open    openBatch // the first batch of raw, while it is partly decoded
	aborts  aborter
	hide    bool // read_committed
	gap     string
	gapEnd  int64
	dropped bool // the partition was revoked or rewound: discard the chunk

	reserved int64 // its part of Source.reserved, while a piece is being decoded

	passed  int64 // timestamp of the last batch that was begun; 0 before the first one
	removed hole  // the first hole in the batches that were begun
}

// done reports whether nothing is left to decode.
func (c *chunk) done() bool { return len(c.raw) == 0 && c.gap == "" }

// pieceBytes is the size of the pieces in which a chunk is decoded, unless the budget is small.
// A piece can reach twice that size, plus one record.
const pieceBytes = 1 << 20

// slab is the memory of one decoded piece. The last holder of the batch returns it to the pool.
type slab struct {
	records []record.Record
	headers []record.Header // rest of the current block
	buffers []*[]byte       // decompressed batches
	used    int             // size of the decoded records, including skipped ones
}

var slabs = sync.Pool{New: func() any { return new(slab) }}

// keepRecords is the maximum number of records in a pooled slab.
const keepRecords = 1 << 17

func (s *slab) free() {
	for _, b := range s.buffers {
		bufpool.Put(b)
	}
	clear(s.records)
	clear(s.buffers)
	if cap(s.records) > keepRecords {
		return
	}
	s.records, s.headers, s.buffers, s.used = s.records[:0], nil, s.buffers[:0], 0
	slabs.Put(s)
}

// decoder decodes chunks into batches. It allocates nothing per record. It is not safe for
// concurrent use.
type decoder struct {
	names     map[string]string // known header names, which share memory
	piece     int               // size of the next piece; 0 means pieceBytes
	rows      int               // records per piece; 0 means no limit
	expansion expansion
}

func (d *decoder) limit() int { return cmp.Or(d.piece, pieceBytes) }

// hasAllRows reports whether a piece has as many records as the rate limit allows.
func (d *decoder) hasAllRows(s *slab) bool { return d.rows > 0 && len(s.records) >= d.rows }

// fault means that a batch in the log cannot be decoded.
type fault struct {
	offset int64
	next   int64 // end of the batch; 0 if unknown
	err    error
}

func (f *fault) Error() string {
	why := fmt.Sprintf("the batch at offset %d cannot be read: %v", f.offset, f.err)
	if f.next <= f.offset {
		return why + sources.Advice + "N` resumes at an offset N after the batch"
	}
	return fmt.Sprintf("%s"+sources.Advice+"%d` skips offsets [%d, %d)", why, f.next, f.offset, f.next)
}
func (f *fault) Unwrap() error { return f.err }

// next decodes the next piece of the chunk. The result begins where the previous one ended, so it
// includes offsets without records, such as those of compacted records and hidden transactions. It
// may end inside a large Kafka batch. It is nil if the piece has no new offsets.
func (d *decoder) next(c *chunk) (*record.Batch, error) {
	b := &record.Batch{Partition: c.part.id, Epoch: c.part.epoch, First: c.at, Next: c.at, LeaderEpoch: -1}
	if c.gap != "" {
		b.Gap, b.Next = c.gap, c.gapEnd
		c.gap = ""
		return b.Weigh(nil), nil
	}
	s := slabs.Get().(*slab)
	err := d.fill(b, s, c)
	b.Records = s.records
	if b.Next == b.First { // no new offsets, or the first batch is invalid
		s.free()
		return nil, err
	}
	return b.Weigh(s.free), nil // valid batches before an invalid one are delivered first
}

func (d *decoder) fill(b *record.Batch, s *slab, c *chunk) error {
	for len(c.raw) > 0 && s.used < d.limit() && !d.hasAllRows(s) {
		k, err := parseBatch(c.raw)
		if errors.Is(err, errOldFormat) {
			return d.fillOld(b, s, c)
		}
		if err != nil {
			return &fault{offset: max(c.at, k.first), err: err}
		}
		if k.next > c.at {
			c.noteHole(&k)
			if err := d.add(s, c, &k); err != nil {
				return &fault{max(c.at, k.first), c.behind(&k), err}
			}
			if c.open.active() {
				if c.open.index > 0 && c.open.due > c.at {
					c.at, b.Next, b.LeaderEpoch = c.open.due, c.open.due, k.leaderEpoch
				}
				return nil
			}
			c.at, b.Next, b.LeaderEpoch = k.next, k.next, k.leaderEpoch
		}
		c.raw = c.raw[k.size:]
	}
	return nil
}

// behind returns the end of batch k, the first one of the chunk. If k is damaged, its own end may
// be too high, so the beginning of the following batch limits it.
func (c *chunk) behind(k *batch) int64 {
	if n, err := parseBatch(c.raw[k.size:]); err == nil && n.first > k.first {
		return min(k.next, n.first)
	}
	return k.next
}

// add appends the records of k that the receiver may see. If the piece fills up first, c.open stays
// active and the next call continues there. After an error it has appended nothing.
func (d *decoder) add(s *slab, c *chunk, k *batch) (err error) {
	o, before := &c.open, len(s.records)
	if !o.active() {
		if err := verify(c.raw, k); err != nil {
			return err
		}
		if hidden := c.hide && c.aborts.hides(k); hidden || k.control() {
			return nil
		}
		if *o, err = d.open(s, k); err != nil {
			return fmt.Errorf("decompressing: %w", err)
		}
	}
	if before == 0 {
		// Room for the whole piece at once, if its other batches are like this one. A new slab that
		// grew with each record would be copied several times.
		each := int(new(record.Record).Size()) + o.expected/max(1, int(k.count))
		s.records = slices.Grow(s.records, min(len(c.raw)/k.size*int(k.count), 2*d.limit()/each, cmp.Or(d.rows, pieceBytes)))
	}
	switch err = d.records(s, c.at, o); {
	case err != nil:
		s.records = slices.Delete(s.records, before, len(s.records))
	case o.active():
		o.detach()
		return nil
	case k.codec() != codecNone:
		d.expansion.observe(len(k.body), o.read)
	}
	o.close()
	return err
}

// open prepares k for decoding.
func (d *decoder) open(s *slab, k *batch) (o openBatch, err error) {
	o = openBatch{batch: *k, due: k.first, expected: int(d.expansion.estimate(k))}
	switch k.codec() {
	case codecNone:
		o.rest = k.body
	case codecSnappy: // a block cannot be decompressed in slices, but it expands 22 times at most
		var dst []byte
		if size := snappySize(k.body); size > d.limit() {
			dst = make([]byte, 0, size)
		} else {
			buffer := bufpool.Get(size)
			s.buffers, dst, o.borrowed = append(s.buffers, buffer), *buffer, true
		}
		o.rest, err = inflateSnappy(dst, k.body)
		o.read = len(o.rest)
	default:
		o.inflater = inflaters.Get().(*inflater)
		o.source, err = o.inflater.stream(k.body, k.codec())
	}
	if err != nil {
		return openBatch{}, err
	}
	return o, nil
}

// records appends the records of o from offset at on, until the piece is full. A broker returns
// whole batches, even if the requested offset is inside one.
//
// A broker checks the offsets that a client gives to records only if it decompresses the batch, and
// some clients give all records the same offset. If there is a record for each offset of the batch,
// records counts them itself, as the broker did. If compaction has removed some, their offsets must
// ascend within the batch.
func (d *decoder) records(s *slab, at int64, o *openBatch) error {
	if span := o.next - o.first; int64(o.count) > span {
		return fmt.Errorf("it has %d records for %d offsets", o.count, span)
	}
	// A piece must not reach the batch's last offset while records are left: they are invalid, and
	// a fetch from the next offset would skip them without an error.
	full := func(limit int) bool { return (s.used >= limit || d.hasAllRows(s)) && o.due < o.next }
	for limit := d.limit(); o.active(); {
		if full(2 * limit) {
			return nil
		}
		var err error
		switch body, need := o.take(); {
		case need == 0:
			err = d.addRecord(s, at, o, body)
		case full(limit), need > limit && full(1): // a large record begins its own piece
			return nil
		default:
			err = o.refill(s, need, limit)
		}
		if err != nil {
			return err
		}
	}
	return o.finish()
}

// addRecord decodes the next record of o, and appends it unless its offset is below at.
func (d *decoder) addRecord(s *slab, at int64, o *openBatch, body []byte) error {
	in := reader{in: body}
	r := record.Record{LeaderEpoch: o.leaderEpoch, ProducerID: o.producerID, ProducerEpoch: o.producerEpoch, Transactional: o.transactional()}
	d.record(s, &r, &o.batch, &in)
	if o.index++; in.bad {
		return fmt.Errorf("record %d of %d is malformed", o.index, o.count)
	}
	if int64(o.count) == o.next-o.first {
		r.Offset = o.due
	}
	if r.Offset < o.due || r.Offset >= o.next {
		return fmt.Errorf("record %d of %d has offset %d, outside [%d, %d)", o.index, o.count, r.Offset, o.due, o.next)
	}
	o.due, s.used = r.Offset+1, s.used+max(int(r.Size()), len(body))
	if r.Offset >= at {
		s.records = append(s.records, r)
	}
	return nil
}

func (d *decoder) record(s *slab, r *record.Record, k *batch, in *reader) {
	in.skip(1) // attributes, unused in all versions
	r.Timestamp = k.baseTimestamp + in.varint()
	if k.logAppend() {
		r.Timestamp, r.TimestampType = k.maxTimestamp, record.TimestampLogAppend
	}
	if r.Timestamp == -1 {
		r.TimestampType = record.TimestampNone
	}
	r.Offset = k.first + in.varint()
	r.Key, _ = in.nullable()
	r.Value, _ = in.nullable()
	if n := in.varint(); n > 0 && !in.bad {
		r.Headers = d.headers(s, n, in)
	}
}

// headers returns a header list from a block that all records of the slab share.
func (d *decoder) headers(s *slab, n int64, in *reader) []record.Header {
	if n > int64(len(in.in)) { // each takes at least two bytes
		in.fail()
		return nil
	}
	if int(n) > len(s.headers) {
		s.headers = make([]record.Header, max(int(n), 512))
	}
	list := s.headers[:n:n]
	s.headers = s.headers[n:]
	for i := range list {
		name, _ := in.nullable()
		list[i].Key = d.name(name)
		list[i].Value, _ = in.nullable()
	}
	return list
}

// name returns b as a string that remains valid after the batch is released.
func (d *decoder) name(b []byte) string {
	if s, ok := d.names[string(b)]; ok {
		return s
	}
	s := string(b)
	if len(d.names) < 1024 && len(s) <= 256 {
		if d.names == nil {
			d.names = map[string]string{}
		}
		d.names[s] = s
	}
	return s
}

// batch is one record batch in Kafka's format 2. Its fields alias the response.
type batch struct {
	first, next   int64 // range of offsets; compaction does not change it
	leaderEpoch   int32
	attributes    int16
	baseTimestamp int64
	maxTimestamp  int64
	producerID    int64
	producerEpoch int16
	count         int32
	body          []byte // the records, compressed according to the attributes
	size          int    // size of the batch in the response
}

// Layout of a batch.
const (
	batchPrefix = 12 // base offset and length; not counted in the length
	batchHeader = 61
	magicAt     = 16
	checkedFrom = 21 // the CRC covers everything from the attributes on
)

// Bits of the attributes.
const (
	attrCodec         = 0x07
	attrLogAppend     = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errShort means that the bytes end inside a batch. A fetch that has reached its size limit ends
// like that.
var errShort = errors.New("the batch is truncated")

// errOldFormat means that the bytes begin with a message of format 0 or 1.
var errOldFormat = errors.New("message format 0 or 1")

func (b *batch) codec() int8         { return int8(b.attributes & attrCodec) }
func (b *batch) control() bool       { return b.attributes&attrControl != 0 }
func (b *batch) transactional() bool { return b.attributes&attrTransactional != 0 }
func (b *batch) logAppend() bool     { return b.attributes&attrLogAppend != 0 }

// parseBatch parses the header of the first batch in in. It does not check the CRC.
func parseBatch(in []byte) (b batch, err error) {
	if len(in) <= magicAt {
		return b, errShort
	}
	b.first = int64(binary.BigEndian.Uint64(in))
	length := int(int32(binary.BigEndian.Uint32(in[8:])))
	if in[magicAt] < 2 {
		return b, errOldFormat
	}
	switch {
	case in[magicAt] > 2:
		return b, fmt.Errorf("unknown message format %d", in[magicAt])
	case length < batchHeader-batchPrefix:
		return b, fmt.Errorf("the batch claims a length of %d", length)
	case len(in)-batchPrefix < length:
		return b, errShort
	}
	b.size = batchPrefix + length
	b.leaderEpoch = int32(binary.BigEndian.Uint32(in[12:]))
	b.attributes = int16(binary.BigEndian.Uint16(in[21:]))
	b.next = b.first + int64(int32(binary.BigEndian.Uint32(in[23:]))) + 1
	b.baseTimestamp = int64(binary.BigEndian.Uint64(in[27:]))
	b.maxTimestamp = int64(binary.BigEndian.Uint64(in[35:]))
	b.producerID = int64(binary.BigEndian.Uint64(in[43:]))
	b.producerEpoch = int16(binary.BigEndian.Uint16(in[51:]))
	b.count = int32(binary.BigEndian.Uint32(in[57:]))
	b.body = in[batchHeader:b.size:b.size]
	if b.next <= b.first || b.count < 0 || b.first < 0 {
		return b, fmt.Errorf("the batch claims the offsets [%d, %d) and %d records", b.first, b.next, b.count)
	}
	return b, nil
}

// verify checks the CRC of the first batch in in.
func verify(in []byte, b *batch) error {
	want := binary.BigEndian.Uint32(in[magicAt+1:])
	if got := crc32.Checksum(in[checkedFrom:b.size], castagnoli); got != want {
		return fmt.Errorf("its checksum is %08x, expected %08x", got, want)
	}
	return nil
}

// scan finds the complete batches in a response without decoding them. It returns their size, their
// end offset and the last leader epoch.
func scan(in []byte, at int64) (size int, next int64, epoch int32) {
	next, epoch = at, -1
	for {
		n, behind, e := scanOne(in[size:])
		if n == 0 {
			return size, next, epoch
		}
		size, next, epoch = size+n, max(next, behind), e
	}
}

// scanOne is scan for the first batch. The size is 0 if the batch is cut off. Old message formats
// have the same prefix. An invalid batch takes all remaining bytes: the decoder reports what is
// wrong, and nothing after it can be found.
func scanOne(in []byte) (size int, next int64, epoch int32) {
	b, err := parseBatch(in)
	switch {
	case err == nil:
		return b.size, b.next, b.leaderEpoch
	case errors.Is(err, errShort):
		return 0, 0, -1
	case !errors.Is(err, errOldFormat):
		return len(in), 0, -1
	}
	length := int(int32(binary.BigEndian.Uint32(in[8:])))
	if length < 0 || length > len(in)-batchPrefix {
		return 0, 0, -1
	}
	return batchPrefix + length, b.first + 1, -1
}

// abortMarker reports whether a control batch ends an aborted transaction. The key of its only
// record is a version and a type; type 0 means abort.
func abortMarker(body []byte) bool {
	r := reader{in: body}
	r.varint()             // length
	r.skip(1)              // attributes
	r.varint()             // timestamp
	r.varint()             // offset
	key, _ := r.nullable() // version, type
	return !r.bad && len(key) >= 4 && binary.BigEndian.Uint16(key[2:]) == 0
}

// reader decodes the fields of a record. After an error bad is set and every read returns zero.
type reader struct {
	in  []byte
	bad bool
}

func (r *reader) varint() int64 {
	if len(r.in) > 0 && r.in[0] < 0x80 { // most varints have one byte
		v := r.in[0]
		r.in = r.in[1:]
		return int64(v>>1) ^ -int64(v&1)
	}
	v, n := binary.Varint(r.in)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.in = r.in[n:]
	return v
}

func (r *reader) fail() { r.in, r.bad = nil, true }

func (r *reader) skip(n int) { r.take(int64(n)) }

func (r *reader) take(n int64) []byte {
	if n < 0 || n > int64(len(r.in)) {
		r.fail()
		return nil
	}
	v := r.in[:n:n]
	r.in = r.in[n:]
	return v
}

// nullable reads a length and that many bytes. A negative length means null. An empty result is not
// nil.
func (r *reader) nullable() (v []byte, null bool) {
	n := r.varint()
	if n < 0 {
		return nil, true
	}
	return r.take(n), false
}
