package tablesink

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// router groups the rows of a load by table partition before they are encoded, so that their files need not be decoded
// and split at the commit. It only saves time: Target.Place derives the partitions from the finished file, and splits
// it if necessary. The router may therefore ignore a term, or use an outdated partitioning.
type router struct {
	terms    []mapping.Term
	ownFiles int // a partition gets its own file while the load has fewer

	groups map[string]int // by the keys of all terms
	rows   [][]int32      // of the last batch, for each group
	vacant int            // further partitions that the last group takes
}

// mixedGroup has the rows of all partitions for which the other groups have no room.
const mixedGroup = 0

func newRouter(terms []mapping.Term, ownFiles int) router {
	return router{terms: terms, ownFiles: ownFiles, groups: map[string]int{}, rows: make([][]int32, mixedGroup+1)}
}

// route returns the rows of b for each group, which are valid until the next call. files is how many the load has.
func (r *router) route(b *sinks.Batch, files int) [][]int32 {
	others := files - len(r.rows)
	var keyers []keyer
	for _, term := range r.terms {
		if k := keyerOf(term, b); k != nil {
			keyers = append(keyers, k)
		}
	}
	for group := range r.rows {
		r.rows[group] = r.rows[group][:0]
	}
	var key []byte
	for row := range b.Records {
		key = key[:0]
		for _, appendKey := range keyers {
			key = append(appendKey(key, row), 0)
		}
		group, known := r.groups[string(key)]
		if !known {
			group = r.assign(key, others+len(r.rows))
		}
		r.rows[group] = append(r.rows[group], int32(row))
	}
	return r.rows
}

// assign returns the group of a new partition. The first partitions get a group each. As many groups again are shared,
// each by as many partitions as one pass over its file can separate.
func (r *router) assign(key []byte, files int) int {
	switch {
	case r.vacant > 0:
		r.vacant--
	case files < r.ownFiles:
		r.rows = append(r.rows, nil)
	case files < 2*r.ownFiles:
		r.rows = append(r.rows, nil)
		r.vacant = datafile.OutputsAtOnce - 1
	default:
		return mixedGroup
	}
	r.groups[string(key)] = len(r.rows) - 1
	return len(r.rows) - 1
}

// keyer appends bytes that are equal for the rows in which a term has the same value.
type keyer func(dst []byte, row int) []byte

// keyerOf returns nil if the term cannot be evaluated on a batch.
func keyerOf(term mapping.Term, b *sinks.Batch) keyer {
	switch term.Column {
	case "__kafka_topic":
		topic := appendText(nil, term.Transform, []byte(b.Partition.Topic))
		return func(dst []byte, _ int) []byte { return append(dst, topic...) }
	case "__kafka_partition":
		number := appendNumber(nil, term.Transform, column.Int32, int64(b.Partition.Number))
		return func(dst []byte, _ int) []byte { return append(dst, number...) }
	case "__kafka_timestamp":
		return func(dst []byte, row int) []byte {
			micros, known := parquetfile.Micros(&b.Records[row])
			if !known {
				return dst
			}
			return appendNumber(dst, term.Transform, column.Timestamp, micros)
		}
	}
	if b.Values == nil {
		return nil
	}
	shape := b.Values.Shape()
	field := shape.Index(term.Column)
	if field < 0 { // some catalogs store names in lower case
		field = slices.IndexFunc(shape.Fields, func(f column.Field) bool { return strings.EqualFold(f.Name, term.Column) })
	}
	if field < 0 {
		return nil
	}
	kind := shape.Fields[field].Type.Kind
	return func(dst []byte, row int) []byte {
		return appendValue(dst, term.Transform, kind, b.Values.Row(row).At(field))
	}
}

// appendValue appends the key of a transformed value. That of a null, or of a rarely used type, is empty.
func appendValue(dst []byte, t iceberg.Transform, kind column.Kind, v column.Value) []byte {
	if v.Null() {
		return dst
	}
	switch kind {
	case column.Bool:
		return v.AppendJSON(dst)
	case column.Text:
		return appendText(dst, t, v.Bytes())
	case column.Int32, column.Int64, column.Date, column.Timestamp, column.LocalTimestamp:
		return appendNumber(dst, t, kind, v.Int())
	}
	return dst
}

func appendText(dst []byte, t iceberg.Transform, text []byte) []byte {
	dst = append(dst, 1) // tells an empty text from a null
	if _, identity := t.(iceberg.IdentityTransform); identity {
		return append(dst, text...)
	}
	return appendTransformed(dst, t, iceberg.StringLiteral(text))
}

// appendNumber computes the common transforms itself, because the library allocates for each value.
func appendNumber(dst []byte, t iceberg.Transform, kind column.Kind, n int64) []byte {
	const day = 24 * time.Hour
	at := func() time.Time {
		if kind == column.Date {
			return time.Unix(n*int64(day/time.Second), 0).UTC()
		}
		return time.UnixMicro(n).UTC()
	}
	key := n
	switch t.(type) {
	case iceberg.IdentityTransform:
	case iceberg.HourTransform:
		key = at().Truncate(time.Hour).Unix()
	case iceberg.DayTransform:
		key = at().Truncate(day).Unix()
	case iceberg.MonthTransform:
		year, month, _ := at().Date()
		key = int64(12*year + int(month))
	case iceberg.YearTransform:
		key = int64(at().Year())
	default: // the specification hashes all of these kinds as 64-bit integers
		return appendTransformed(dst, t, iceberg.Int64Literal(n))
	}
	return binary.LittleEndian.AppendUint64(dst, uint64(key))
}

func appendTransformed(dst []byte, t iceberg.Transform, value iceberg.Literal) []byte {
	result := t.Apply(iceberg.Optional[iceberg.Literal]{Val: value, Valid: true})
	if !result.Valid {
		return dst
	}
	return append(dst, result.Val.String()...)
}
