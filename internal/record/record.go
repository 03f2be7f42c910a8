// Package record defines partitions, offsets, records and batches. Every other package uses these
// types, whatever client library has read the records. It imports no other package of twgd.
package record

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"
)

// Partition identifies one ordered log. All fields count: a topic that was deleted and created
// again has another TopicID, and a chain that an operator has started again has another Generation.
// It is comparable and used as a map key.
type Partition struct {
	Cluster string   // the broker's cluster id, or the one in the configuration
	Topic   string   // the topic's name
	TopicID [16]byte // Kafka's topic UUID; zero if the broker has none
	Number  int32    // the partition's number within the topic
	// Generation counts the chains of one partition. It is 0, and one more each time an operator
	// starts a new chain.
	Generation int32
}

// String returns topic/number, with the generation if it is not 0.
func (p Partition) String() string {
	if p.Generation > 0 {
		return fmt.Sprintf("%s/%d.%d", p.Topic, p.Number, p.Generation)
	}
	return fmt.Sprintf("%s/%d", p.Topic, p.Number)
}

// SourceKind returns the kind of source that a cluster name belongs to. All sources except Kafka
// name their cluster <kind>:<id>.
func SourceKind(cluster string) string {
	if kind, _, ok := strings.Cut(cluster, ":"); ok {
		return kind
	}
	return "kafka"
}

// ShortTopicID returns the first eight hex digits of the topic id. In the names of files and
// objects it distinguishes topics with the same name.
func (p Partition) ShortTopicID() string { return hex.EncodeToString(p.TopicID[:4]) }

// Compare orders partitions by topic, topic id, number, generation and cluster, for listings that must be stable.
func (p Partition) Compare(q Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, q.Topic), bytes.Compare(p.TopicID[:], q.TopicID[:]), cmp.Compare(p.Number, q.Number),
		cmp.Compare(p.Generation, q.Generation), cmp.Compare(p.Cluster, q.Cluster))
}

// Timestamp types, with Kafka's numbers.
const (
	TimestampNone      int8 = -1 // the record has no timestamp
	TimestampCreate    int8 = 0  // set by the producer
	TimestampLogAppend int8 = 1  // set by the broker
)

// Record is one data record. A nil Key, Value or header value is null, which is different from an
// empty one everywhere. A record does not change after the source has delivered it.
type Record struct {
	Key, Value    []byte
	Headers       []Header // in the original order, with duplicates and empty names
	Timestamp     int64    // milliseconds since 1970 UTC, unchecked; -1 with TimestampNone
	Offset        int64
	ProducerID    int64 // -1 if there is none
	LeaderEpoch   int32 // -1 if unknown
	ProducerEpoch int16
	TimestampType int8
	Transactional bool
}

// Header is one header of a record. Key has the bytes that were sent, which may be invalid UTF-8.
type Header struct {
	Key   string
	Value []byte
}

// Headers that sources add; package sources describes them.
const (
	HeaderOrigin  = "__twg_origin"
	HeaderInvalid = "__twg_invalid"
)

// HeaderColumns names the stored Avro schema with the types that a source has sampled for a JSON value.
const HeaderColumns = "__twg_columns"

// Header returns the value of the last header with that name, or nil.
func (r *Record) Header(name string) []byte {
	for i := len(r.Headers) - 1; i >= 0; i-- {
		if r.Headers[i].Key == name {
			return r.Headers[i].Value
		}
	}
	return nil
}

// overhead is the memory that a record needs besides its bytes: the struct and its share of slices.
const overhead = 144

// Size returns the bytes of memory that the record takes. Budgets and queues count it.
func (r *Record) Size() int64 {
	n := overhead + len(r.Key) + len(r.Value)
	for i := range r.Headers {
		n += 40 + len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return int64(n)
}

// Payload returns the size of the record's data. A sink's max_record limits it.
func (r *Record) Payload() int64 {
	n := len(r.Key) + len(r.Value)
	for i := range r.Headers {
		n += len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return int64(n)
}

// Batch is a section of one partition's log. It covers all offsets in [First, Next). Offsets
// without a record have nothing that a consumer may see: compacted records, markers, aborted
// transactions. If Gap is set, the records of the range are lost, and Records is empty.
//
// Raw and all lanes share a batch and only read it. Each holder calls Release once. The last
// Release returns the memory to the source, and no holder may use the records after its own
// Release.
type Batch struct {
	Partition   Partition
	Epoch       uint64 // the assignment under which it was read; invalid after a later one
	First, Next int64
	LeaderEpoch int32 // leader epoch of the last record or marker; -1 if unknown
	Records     []Record
	Bytes       int64  // sum of Record.Size
	Gap         string // why [First, Next) is lost; empty for data
	Cursor      string // where the origin continues after Next, if offsets do not say that

	refs atomic.Int32
	free func()
}

// Span is the range of offsets that the batch answers for.
func (b *Batch) Span() Span { return Span{From: b.First, To: b.Next} }

// Weigh sets Bytes from the records and makes free run when the last holder has released the batch. The caller is its first
// holder. free may be nil.
func (b *Batch) Weigh(free func()) *Batch {
	b.Bytes = 0
	for i := range b.Records {
		b.Bytes += b.Records[i].Size()
	}
	b.free = free
	b.refs.Store(1)
	return b
}

// Retain adds a holder.
func (b *Batch) Retain() *Batch {
	if b.refs.Add(1) <= 1 {
		panic("record: a batch is retained after its last holder released it: " + b.Partition.String())
	}
	return b
}

// Release removes a holder. It panics if there is none left.
func (b *Batch) Release() {
	switch n := b.refs.Add(-1); {
	case n < 0:
		panic("record: a batch is released twice: " + b.Partition.String())
	case n == 0 && b.free != nil:
		b.free()
	}
}

// From returns the part of the batch from offset on, without copying records. It returns b itself
// if that is everything. The caller's hold on b passes to the result.
func (b *Batch) From(offset int64) *Batch {
	if offset <= b.First {
		return b
	}
	return b.Slice(offset, b.Next)
}

// Slice returns the part of the batch in [first, next), without copying records. The caller's hold
// on b passes to the result.
func (b *Batch) Slice(first, next int64) *Batch {
	if first <= b.First && next >= b.Next {
		return b
	}
	first, next = max(first, b.First), min(next, b.Next)
	lo, hi := 0, len(b.Records)
	for lo < hi && b.Records[lo].Offset < first {
		lo++
	}
	for hi > lo && b.Records[hi-1].Offset >= next {
		hi--
	}
	part := &Batch{Partition: b.Partition, Epoch: b.Epoch, First: first, Next: next,
		LeaderEpoch: b.LeaderEpoch, Records: b.Records[lo:hi], Gap: b.Gap}
	if next == b.Next {
		part.Cursor = b.Cursor
	}
	return part.Weigh(b.Release)
}

// Pieces splits the batch into parts of about so many bytes and at most so many records, without
// copying them; 0 means no limit. A record is never split. The caller's hold on b passes to the
// parts: the loop must release each one.
func (b *Batch) Pieces(bytes int64, records int) iter.Seq[*Batch] {
	full := func(size int64, n int) bool { return bytes > 0 && size >= bytes || records > 0 && n >= records }
	return func(yield func(*Batch) bool) {
		for bytes > 0 && b.Bytes > bytes || records > 0 && len(b.Records) > records {
			size, n := int64(0), 0
			for n < len(b.Records) && !full(size, n) {
				size += b.Records[n].Size()
				n++
			}
			if n == len(b.Records) {
				break
			}
			at := b.Records[n].Offset
			if !yield(b.Retain().Slice(b.First, at)) {
				b.Release()
				return
			}
			b = b.From(at)
		}
		yield(b)
	}
}

// ParseID parses the result of ID.String: a UUID in canonical form, in lower case.
func ParseID(s string) (id ID, err error) {
	if len(s) == 36 {
		digits := s[0:8] + s[9:13] + s[14:18] + s[19:23] + s[24:36]
		if _, err := hex.Decode(id[:], []byte(digits)); err == nil && id.String() == s {
			return id, nil
		}
	}
	return ID{}, fmt.Errorf("%q is not a record id", s)
}

// ParseTopicID parses a topic id of 32 hex digits in lower case.
func ParseTopicID(s string) (id [16]byte, err error) {
	if len(s) == 32 {
		if _, err := hex.Decode(id[:], []byte(s)); err == nil && hex.EncodeToString(id[:]) == s {
			return id, nil
		}
	}
	return [16]byte{}, fmt.Errorf("%q is not a topic id of 32 hex digits", s)
}

// Path returns the partition's folder in every store, "T/P". T is <topic>~<first eight hex digits
// of the topic id>. P is the partition's number, followed by .generation if that is not 0.
// Partitions have different paths unless they differ only in the cluster or the rest of the topic
// id.
//
// In the topic every byte outside [A-Za-z0-9._-] is written as %XX, and so is a leading "_",
// because names that begin with "_" belong to the store. The result has no byte with a special
// meaning in file systems or object stores.
func (p Partition) Path() string {
	b := make([]byte, 0, len(p.Topic)+24)
	b = appendEscaped(b, p.Topic)
	b = append(b, '~')
	b = append(b, p.ShortTopicID()...)
	b = append(b, '/')
	b = strconv.AppendInt(b, int64(p.Number), 10)
	if p.Generation > 0 {
		b = append(b, '.')
		b = strconv.AppendInt(b, int64(p.Generation), 10)
	}
	return string(b)
}

// ErrForeignFolder means that a folder in raw has a name that Path does not write.
var ErrForeignFolder = errors.New("unexpected folder in the raw store")

// ParsePath parses the result of Path; shortID is the result of ShortTopicID. It accepts only what
// Path writes, so that each partition has one name.
func ParsePath(path string) (topic string, shortID string, number, generation int32, err error) {
	t, p, ok := strings.Cut(path, "/")
	escaped, shortID, tilde := cutLast(t, "~")
	if !ok || !tilde || escaped == "" || !isShortID(shortID) {
		return "", "", 0, 0, fmt.Errorf("%q is not <topic>~<id>/<partition>", path)
	}
	if topic, err = unescape(escaped); err != nil {
		return "", "", 0, 0, fmt.Errorf("path %q: %w", path, err)
	}
	n, g, second := strings.Cut(p, ".")
	if number, err = parseNumber(n); err == nil && second {
		if generation, err = parseNumber(g); err == nil && generation == 0 {
			err = fmt.Errorf("generation 0 must be omitted")
		}
	}
	if err != nil {
		return "", "", 0, 0, fmt.Errorf("path %q: %w", path, err)
	}
	return topic, shortID, number, generation, nil
}

// appendEscaped appends topic, escaped as Path describes.
func appendEscaped(b []byte, topic string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(topic) {
		if c := topic[i]; plain(c) && (c != '_' || i > 0) {
			b = append(b, c)
		} else {
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return b
}

// plain reports whether c needs no escape.
func plain(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
}

// unescape reverses appendEscaped, and rejects anything else.
func unescape(s string) (string, error) {
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] != '%' {
			b = append(b, s[i])
			continue
		}
		if i+2 >= len(s) {
			return "", fmt.Errorf("incomplete escape sequence at byte %d", i)
		}
		c, err := strconv.ParseUint(s[i+1:i+3], 16, 8)
		if err != nil {
			return "", fmt.Errorf("the escape at byte %d is not two hex digits", i)
		}
		b = append(b, byte(c))
		i += 2
	}
	if topic := string(b); string(appendEscaped(nil, topic)) == s {
		return topic, nil
	}
	return "", fmt.Errorf("the name is not canonically escaped")
}

// parseNumber parses a decimal int32 without a sign or leading zero.
func parseNumber(s string) (int32, error) {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil || strconv.FormatInt(n, 10) != s || n < 0 {
		return 0, fmt.Errorf("invalid partition or generation number %q", s)
	}
	return int32(n), nil
}

func isShortID(s string) bool {
	return len(s) == 8 && strings.Trim(s, "0123456789abcdef") == ""
}

func cutLast(s, sep string) (before, after string, ok bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}
