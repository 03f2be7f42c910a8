package parquet

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// reader is a file. Its method Footer sets footer and types.
type reader struct {
	*parquetfile.File
	sink   *Sink
	span   record.Span // in the file's name
	footer Footer
	types  typeSet
}

// openFile reads the footer of e and checks it against the file's name and row groups. If the file
// is damaged, the error is Blocked.
func (s *Sink) openFile(ctx context.Context, e Entry) (*reader, error) {
	r, err := s.openAny(ctx, e)
	if err == nil {
		_, err = r.Footer()
	}
	return r, err
}

// openAny opens any Parquet file.
func (s *Sink) openAny(ctx context.Context, e Entry) (*reader, error) {
	f, err := parquetfile.Open(ctx, s.options.Bucket, e.Key, e.Size)
	if err != nil {
		return nil, err
	}
	return &reader{File: f, sink: s, span: e.Span}, nil
}

// Footer implements filesink.File.
func (r *reader) Footer() (_ *filesink.Footer, err error) {
	defer r.Damaged(&err)
	if r.footer, r.types, err = parseFooter(r.Reader); err != nil {
		return nil, err
	}
	if r.footer.Span != r.span {
		return nil, fmt.Errorf("the footer's offset range %v does not match the file name", r.footer.Span)
	}
	var mask int64
	if text := r.MetaData().KeyValueMetadata().FindValue(keyMask); text != nil {
		mask, err = strconv.ParseInt(*text, 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("the footer has no valid %s", keyMask)
	}
	return new(r.footer.withMask(mask)), nil
}

// Form implements filesink.File.
func (r *reader) Form() (filesink.Form, error) {
	if _, err := r.Footer(); err != nil {
		return filesink.Form{}, err
	}
	return filesink.Form{Typed: r.Typed(), Indexed: r.Indexed(), Empty: r.footer.Rows == 0}, nil
}

// Groups implements filesink.File.
func (r *reader) Groups(visit func(filesink.Group) error) error {
	return r.File.Groups(func(g *file.RowGroupReader) error { return visit(group{g}) })
}

// Rows implements filesink.File.
func (r *reader) Rows(ctx context.Context, yield func(sinks.StoredRow) bool) error {
	var err error
	more := true
	for i := 0; i < r.NumRowGroups() && more && err == nil; i++ {
		err = r.WithGroup(ctx, i, nil, func(g *parquetfile.GroupRows) (err error) {
			more, err = r.yieldGroup(i, g, yield)
			return err
		})
	}
	return err
}

// yieldGroup yields the rows of the decoded row group i, and reports whether yield wants more.
func (r *reader) yieldGroup(i int, g *parquetfile.GroupRows, yield func(sinks.StoredRow) bool) (more bool, err error) {
	defer r.Damaged(&err)
	positions, err := parquetfile.GroupOffsets(r.RowGroup(i), nil)
	if err != nil {
		return false, err
	}
	for _, at := range positions {
		row, err := g.Row(at)
		if err != nil || !yield(row) {
			return false, err
		}
	}
	return true, nil
}

// Copy implements filesink.File.
func (r *reader) Copy(out *filesink.Spool, drop []bool, f filesink.Footer) error {
	_, err := r.File.Copy(out, r.sink.encoding(r.types), drop, describe(f, r.types))
	return err
}

// group is a row group. It implements filesink.Group.
type group struct{ *file.RowGroupReader }

func (g group) Len() int { return int(g.NumRows()) }

func (g group) Offsets() ([]int64, error) {
	offsets, err := parquetfile.ReadNamed[int64](g.RowGroupReader, "__kafka_offset")
	return offsets.Values, err
}

func (g group) IDs() ([]record.ID, error) {
	schema := g.MetaData().Schema
	i := schema.ColumnIndexByName("_twg_record_id")
	switch {
	case i < 0:
		return nil, nil
	case schema.Column(i).PhysicalType() == parquet.Types.ByteArray: // as other programs may store it
		return readIDs[parquet.ByteArray](g)
	}
	return readIDs[parquet.FixedLenByteArray](g)
}

func readIDs[T ~[]byte](g group) ([]record.ID, error) {
	c, err := parquetfile.ReadNamed[T](g.RowGroupReader, "_twg_record_id")
	ids := make([]record.ID, len(c.Values))
	for i, id := range c.Values {
		ids[i] = ability.StoredID(string(id))
	}
	return ids, err
}

func (g group) Places() (topics [][]byte, numbers []int32) {
	if c, err := parquetfile.ReadNamed[parquet.ByteArray](g.RowGroupReader, "__kafka_topic"); err == nil {
		for _, topic := range c.Values {
			topics = append(topics, topic)
		}
	}
	if c, err := parquetfile.ReadNamed[int32](g.RowGroupReader, "__kafka_partition"); err == nil {
		numbers = c.Values
	}
	return topics, numbers
}

func (g group) Match(f sinks.Filter, matched func(row int, key []byte)) ([]bool, error) {
	return parquetfile.MatchRows(g.RowGroupReader, f, parquetfile.TimestampUnit(g.RowGroupReader), matched)
}

// parseFooter reads the keys that describe wrote.
func parseFooter(f *file.Reader) (Footer, typeSet, error) {
	p := parser{find: func(key string) string {
		if v := f.MetaData().KeyValueMetadata().FindValue(key); v != nil {
			return *v
		}
		return ""
	}}
	out := Footer{Stream: p.find(keyStream), Partition: record.Partition{Cluster: p.find(keyCluster), Topic: p.find(keyTopic),
		Number: int32(p.number(keyPartition)), Generation: int32(p.number(keyGeneration))},
		Span: record.Span{From: p.number(keyFirst), To: p.number(keyNext)}}
	if id, err := hex.DecodeString(p.find(keyTopicID)); err == nil && len(id) == len(out.Partition.TopicID) {
		copy(out.Partition.TopicID[:], id)
	} else {
		p.err = errors.Join(p.err, fmt.Errorf("the footer has no valid %s", keyTopicID))
	}
	if p.find(keyErased) != "" {
		out.Erased = p.number(keyErased)
	}
	version := p.number(keyFormat)
	if p.err == nil && version != int64(native) && version != int64(portable) {
		p.err = fmt.Errorf("unsupported format version %d: this release reads versions %d and %d", version, native, portable)
	}
	for i := range f.NumRowGroups() {
		out.Rows += f.MetaData().RowGroup(i).NumRows()
	}
	if rows := p.number(keyRows); p.err == nil && rows != out.Rows {
		p.err = fmt.Errorf("the footer lists %d rows, but the row groups contain %d", rows, out.Rows)
	}
	return out, typeSet(version), p.err
}

type parser struct {
	find func(key string) string
	err  error
}

func (p *parser) number(key string) int64 {
	n, err := strconv.ParseInt(p.find(key), 10, 64)
	if err != nil {
		p.err = errors.Join(p.err, fmt.Errorf("the footer has no valid %s", key))
	}
	return n
}

// describe returns the keys and values of the footer.
func describe(f filesink.Footer, types typeSet) [][2]string {
	p := f.Partition
	keys := [][2]string{
		{keyFormat, strconv.Itoa(int(types))},
		{keyStream, f.Stream},
		{keyCluster, p.Cluster},
		{keyTopic, p.Topic},
		{keyTopicID, fmt.Sprintf("%x", p.TopicID)},
		{keyPartition, strconv.Itoa(int(p.Number))},
		{keyGeneration, strconv.Itoa(int(p.Generation))},
		{keyFirst, strconv.FormatInt(f.Span.From, 10)},
		{keyNext, strconv.FormatInt(f.Span.To, 10)},
		{keyRows, strconv.FormatInt(f.Rows, 10)},
	}
	if f.Erased > 0 {
		keys = append(keys, [2]string{keyErased, strconv.FormatInt(f.Erased, 10)})
	}
	if f.Mask != 0 {
		keys = append(keys, [2]string{keyMask, strconv.FormatInt(f.Mask, 10)})
	}
	return keys
}

// Keys in the footer.
const (
	keyFormat     = "twgd.format"
	keyStream     = "twgd.stream"
	keyCluster    = "twgd.cluster"
	keyTopic      = "twgd.topic"
	keyTopicID    = "twgd.topic_id"
	keyPartition  = "twgd.partition"
	keyGeneration = "twgd.generation"
	keyFirst      = "twgd.first"
	keyNext       = "twgd.next"
	keyRows       = "twgd.rows"
	keyErased     = "twgd.erased"
	keyMask       = "twgd.mask"
)
