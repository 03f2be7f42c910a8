package tablesink

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// newTable is a table that does not exist yet.
type newTable struct {
	Table
	columns *mapping.Table
	terms   []mapping.Term
}

func (t *newTable) Columns() *mapping.Table      { return t.columns }
func (t *newTable) Partitioning() []mapping.Term { return t.terms }

var scatteredShape = &column.Shape{Fields: []column.Field{
	{ID: 1, Name: "n", Type: column.Type{Kind: column.Int32}},
	{ID: 2, Name: "city", Type: column.Type{Kind: column.Text}},
	{ID: 3, Name: "at", Type: column.Type{Kind: column.Timestamp}},
	{ID: 4, Name: "due", Type: column.Type{Kind: column.Date}},
	{ID: 5, Name: "gift", Type: column.Type{Kind: column.Bool}},
}}

const scatteredRows = 300

// scatteredBatch has nulls, and values on both sides of zero.
func scatteredBatch(partition int32) *sinks.Batch {
	random := rand.New(rand.NewPCG(1, uint64(partition)))
	b := &sinks.Batch{Partition: record.Partition{Topic: "orders", Number: partition}, Span: record.Span{To: scatteredRows},
		IDs: make([]record.ID, scatteredRows), Values: column.NewBatch(scatteredShape)}
	for offset := range b.Span.To {
		at := time.Duration(random.IntN(600)-300) * time.Minute
		b.Records = append(b.Records, record.Record{Offset: offset, Timestamp: at.Milliseconds()})
		if offset%50 == 0 {
			b.Values.AppendNull()
			continue
		}
		b.Values.Column(0).AppendInt32(random.Int32N(100) - 50)
		b.Values.Column(1).AppendBytes([]byte([]string{"", "Łódź", "Łeba", "Oslo"}[random.IntN(4)]))
		b.Values.Column(2).AppendInt64(at.Microseconds())
		b.Values.Column(3).AppendInt32(random.Int32N(800) - 400)
		b.Values.Column(4).AppendBool(random.IntN(2) == 0)
		b.Values.EndRows(1)
	}
	return b
}

// loadScattered returns the number of encoded files, and how many of them have rows of each table partition.
func loadScattered(t *testing.T, partitionBy string) (files int, partitions map[string]int) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", partitionBy, err)
		}
	}
	table := &newTable{columns: mapping.Of(nil)}
	for text := range strings.FieldsSeq(partitionBy) {
		term, err := mapping.ParseTerm(text)
		check(err)
		table.terms = append(table.terms, term)
	}
	l := NewEncoder(Options{Typed: true, Alters: true, Compression: "none", Deps: sinks.Deps{Queue: 64 << 20, SpoolDir: t.TempDir()}}).
		Begin(func(string) Table { return table }, false)
	defer l.Discard()
	check(errors.Join(l.Add(scatteredBatch(0)), l.Add(scatteredBatch(1))))
	part := l.Parts()[0]
	check(part.finish())
	if l.Size().Rows != 2*scatteredRows {
		t.Errorf("%s: the files have %d rows", partitionBy, l.Size().Rows)
	}
	partitions = map[string]int{}
	for _, f := range part.Files {
		fit, err := table.columns.Fit(f.Layout.Schema())
		check(err)
		spec, err := mapping.Spec(table.terms, fit.Table, 0, 0)
		check(err)
		_, file, err := part.Label(t.Context(), f, fit)
		check(err)
		found, _, err := datafile.Partitions(file, fit.Table, spec)
		check(err)
		for _, values := range found {
			partitions[fmt.Sprint(values)]++
		}
	}
	for values, n := range partitions {
		if n > 1 {
			t.Errorf("%s: partition %s is in %d files", partitionBy, values, n)
		}
	}
	return len(part.Files), partitions
}

func TestLoadEncodesOneFileForEachTablePartition(t *testing.T) {
	for _, by := range []string{"city", "gift city", "truncate(1,city)", "bucket(3,city)", "bucket(8,n)", "truncate(10,n)", "hour(at)", "day(at)",
		"month(at)", "bucket(4,at)", "month(due)", "year(due)", "bucket(4,due)", "hour(__kafka_timestamp)", "__kafka_topic __kafka_partition"} {
		if files, partitions := loadScattered(t, by); files != len(partitions) || files < 2 {
			t.Errorf("%s: %d files for %d partitions", by, files, len(partitions))
		}
	}
}

func TestFurtherTablePartitionsShareFilesThatOnePassCanSplit(t *testing.T) {
	const own = 32
	files, partitions := loadScattered(t, "due")
	if shared := (len(partitions) - own + datafile.OutputsAtOnce - 1) / datafile.OutputsAtOnce; files != own+shared || shared < 2 {
		t.Errorf("%d files for %d partitions, want %d", files, len(partitions), own+shared)
	}
}

func TestRouterIsBounded(t *testing.T) {
	term, _ := mapping.ParseTerm("due")
	r := newRouter([]mapping.Term{term}, 2)
	groups := r.route(scatteredBatch(0), 0)
	if len(groups) != 5 || len(r.groups) != 2+2*datafile.OutputsAtOnce || len(slices.Concat(groups...)) != scatteredRows {
		t.Errorf("%d groups have %d keys and %d rows", len(groups), len(r.groups), len(slices.Concat(groups...)))
	}
}
