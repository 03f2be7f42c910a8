// Package parquetfile encodes records as Parquet files, and reads and copies such files. The sinks
// that use it decide where a file is stored and what its footer says.
package parquetfile

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Options configure a Layout.
type Options struct {
	Compression string // zstd (default), snappy or none
	Types       Types
	Metadata    metacol.Layout
	// IDs stores record ids as Bytes of variable length or as Text. If it is 0, Types decides.
	IDs column.Kind
	// PageSize is the size of a page before compression. 0 means 1 MiB.
	PageSize int
	// Target, if set, is called for every column at any depth, metadata included. The element of a list
	// is called element, and the entries of a map have key and value. Without Target, decoded fields
	// have the ids of their shape and metadata columns have none.
	Target func(path []string) Target
}

// Target is how a table wants a column.
type Target struct {
	ID   int
	Name string // empty keeps the name
	// Type is zero to keep the type. Decoded scalars can be stored in a wider type: Int32 and Time as
	// Int64, Float32 as Float64, UUID as Text, and a Decimal with more digits at the same scale.
	Type column.Type
	// Omit leaves out a top-level column or a field of a decoded struct.
	Omit bool
}

// Layout holds what files with the same columns have in common. It is safe for concurrent use.
type Layout struct {
	own      metacol.Layout
	types    Types
	ids      column.Kind
	schema   *schema.Schema
	props    *parquet.WriterProperties
	zstd     bool
	pageSize int

	parts []part // in the order of the file

	// If the values are decoded:
	shape   *column.Shape
	fields  []plan
	plans   []*plan       // the fields at all depths that are not omitted, by plan.index
	scalars *column.Shape // has the types of the scalars among them, in the same order
	pieces  *sync.Pool    // for decodedRows

	fieldNames [][2]string // footer entries for renamed columns
}

// part is what one worker encodes of a row group: a leaf of metadata, or a decoded field with all its leaves.
type part struct {
	decoded bool
	index   int // up to ColValue, or of the field in the shape
	leaf    int // index of its first leaf in the schema
}

// plan is how a decoded field is written.
type plan struct {
	omit     bool
	required bool        // the field is column.RowIndex or the key of a map, which are never null
	index    int         // in Layout.plans
	kind     column.Kind // of the decoded field
	stored   column.Type
	children []plan
}

func (p *plan) isScalar() bool {
	return p.kind != column.Struct && p.kind != column.List && p.kind != column.Map
}

// numberPlans adds the plans of these fields, and of all fields below them, to l.plans and l.scalars.
func (l *Layout) numberPlans(plans []plan, fields []column.Field) {
	for i := range plans {
		p := &plans[i]
		if p.omit {
			continue
		}
		p.index = len(l.plans)
		p.kind = fields[i].Type.Kind
		l.plans = append(l.plans, p)
		if p.isScalar() {
			l.scalars.Fields = append(l.scalars.Fields, fields[i])
		}
		l.numberPlans(p.children, fields[i].Type.Fields)
	}
}

// Check reports an unknown compression.
func (o Options) Check() error {
	_, err := o.base()
	return err
}

// base returns a layout without columns.
func (o Options) base() (*Layout, error) {
	name := cmp.Or(o.Compression, "zstd")
	codec, ok := codecs[name]
	if !ok {
		return nil, fmt.Errorf("unknown compression %q: use zstd, snappy or none", name)
	}
	return &Layout{own: o.Metadata, types: o.Types, ids: o.IDs, props: properties(codec, o.Types), zstd: name == "zstd", pageSize: cmp.Or(o.PageSize, pageSize)}, nil
}

// NewLayout returns the layout of files whose values are decoded into a shape, or are bytes if shape
// is nil. docs/internals/formats/parquet.md lists the columns.
func NewLayout(shape *column.Shape, o Options) (*Layout, error) {
	l, err := o.base()
	if err != nil {
		return nil, err
	}
	b := builder{types: o.Types, ids: o.IDs, target: o.Target}
	l.shape = shape
	if shape != nil && o.Types == Portable {
		b.renamed = Collisions(shape)
		for _, c := range b.renamed {
			l.fieldNames = append(l.fieldNames, [2]string{fieldKey(c.ID), c.Name})
		}
	}
	if err := b.build(l); err != nil {
		return nil, err
	}
	if shape != nil {
		l.scalars = new(column.Shape)
		l.numberPlans(l.fields, shape.Fields)
		l.pieces = &sync.Pool{New: func() any { return newPiece(l) }}
	}
	return l, nil
}

// Shape returns the shape of the decoded values, or nil.
func (l *Layout) Shape() *column.Shape { return l.shape }

// Schema returns the schema of the files.
func (l *Layout) Schema() *schema.Schema { return l.schema }

// Metadata returns the metadata columns of the files.
func (l *Layout) Metadata() metacol.Layout { return l.own }

// Types returns the types of the files.
func (l *Layout) Types() Types { return l.types }
