package upsert

import (
	"cmp"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// place is a row of a file. In a patch, the table's files are numbered after the temporary ones.
type place struct {
	file     int32
	position uint32
}

var nowhere = place{file: -1}

// patch is a copy of a row in which the unchanged values come from other rows, or in which a sweep sets markers.
type patch struct {
	base   place
	values []copied // all that its lineage names; without any, it keeps its values and lineage
	marks  []string // the fields that become true
}

type copied struct {
	field  string
	origin origin
	from   place // nowhere for null
}

// writer writes patches.
type writer struct {
	rewriter datafile.Rewriter
	table    Files
	spools   []*datafile.Spool   // the load's files
	files    []*parquetfile.File // the same, and then those with values from raw
	patches  []patch
	foreign  bool // sources has opened such a file
}

func (w *writer) placeOf(row *stored) place {
	return place{int32(len(w.files)) + row.file, row.position}
}

func (w *writer) patchFor(row *stored, out outcome, marks []string) (p patch) {
	p.marks = marks
	if out.from != nil {
		p.base = place{out.from.file, out.from.position}
	} else {
		p.base = w.placeOf(row)
	}
	for _, v := range out.values {
		c := copied{v.field, v.origin, nowhere}
		if v.from != nil {
			c.from = place{v.from.file, v.from.position}
		} else if v.stored != nil {
			c.from = w.placeOf(v.stored)
		}
		p.values = append(p.values, c)
	}
	return p
}

// CopiesForeignRows reports whether the data file that Write is emitting may have values as another engine wrote them.
func (w *writer) CopiesForeignRows() bool { return w.foreign }

// needed is what the patches take from one file.
type needed struct {
	file      *parquetfile.File
	positions []int64
	pieces    []datafile.Piece // for each position
	whole     bool             // it has a base
	fields    map[string]bool
	done      func() // may be nil
}

// sources opens the files that the patches take anything from.
func (w *writer) sources(ctx context.Context, patches []patch) (_ []needed, err error) {
	all := make([]needed, len(w.files)+len(w.table.Files))
	for _, p := range patches {
		base := &all[p.base.file]
		base.positions, base.whole = append(base.positions, int64(p.base.position)), true
		for _, v := range p.values {
			if v.from == nowhere {
				continue
			}
			n := &all[v.from.file]
			if n.fields == nil {
				n.fields = map[string]bool{}
			}
			n.positions, n.fields[v.field] = append(n.positions, int64(v.from.position)), true
		}
	}
	for i := range all {
		n := &all[i]
		slices.Sort(n.positions)
		switch n.positions = slices.Compact(n.positions); {
		case len(n.positions) == 0:
		case i < len(w.files) && n.whole: // an older file may bring such columns into the patches
			if n.file, n.done, err = w.rewriter.WithDefaults(ctx, w.files[i], w.table.Columns.Schema()); err != nil {
				return all, err
			}
		case i < len(w.files):
			n.file = w.files[i]
		default:
			e := w.table.Files[i-len(w.files)].File
			w.foreign = w.foreign || e.Foreign
			if w.table.Labeled == nil {
				n.file, err = w.table.Open(ctx, e)
			} else {
				n.file, n.done, err = w.table.Labeled(ctx, i-len(w.files), func(field string) bool { return n.whole || n.fields[field] })
			}
			if err != nil {
				return all, err
			}
		}
	}
	return all, nil
}

func (w *writer) writePatches(ctx context.Context, patches []patch, to tablesink.Target, emit tablesink.Emit) error {
	if len(patches) == 0 {
		return nil
	}
	sources, err := w.sources(ctx, patches)
	for _, n := range sources {
		if n.done != nil {
			defer n.done()
		}
	}
	if err != nil {
		return err
	}
	c, err := w.newComposer(sources, patches)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := range sources {
		if n := &sources[i]; n.file != nil {
			if n.pieces, err = c.Read(ctx, n.file, n.positions, c.wanted(n)); err != nil {
				return err
			}
		}
	}
	// In this order, the offsets of a partition ascend as they do in other files.
	slices.SortFunc(patches, func(a, b patch) int {
		return cmp.Or(cmp.Compare(a.base.file, b.base.file), cmp.Compare(a.base.position, b.base.position))
	})
	for i := range patches {
		if err := cmp.Or(ctx.Err(), c.add(&patches[i])); err != nil {
			return err
		}
	}
	spool, err := c.Finish()
	if err != nil {
		return err
	}
	return to.Place(ctx, w.rewriter, spool, nil, emit)
}

// composer assembles the rows of patches.
type composer struct {
	*datafile.Composer
	table   Files
	schema  *schema.Schema
	sources []needed
	columns map[string]int // by field; -1 if no file has one
}

func (w *writer) newComposer(sources []needed, patches []patch) (*composer, error) {
	var schemas []*schema.Schema
	for _, n := range sources {
		if n.file != nil {
			schemas = append(schemas, n.file.MetaData().Schema)
		}
	}
	union, err := datafile.Union(schemas, func(n schema.Node) bool {
		_, exists := w.table.Columns.Schema().FindFieldByID(int(n.FieldID()))
		return exists || n.FieldID() <= 0
	})
	if err != nil {
		return nil, tablesink.Blocked("copy unchanged values: %v; rewrite the table's files", err)
	}
	union, err = w.withMarkers(union, patches)
	if err != nil {
		return nil, err
	}
	return &composer{w.rewriter.NewComposer(union), w.table, union, sources, map[string]int{}}, nil
}

// column returns the index of a field's column among the top-level ones, or -1.
func (c *composer) column(field string) int {
	if _, ok := c.columns[field]; !ok {
		c.columns[field] = -1
		stored, ok := c.table.Columns.Column(field)
		for i := 0; ok && i < c.schema.Root().NumFields(); i++ {
			if n := c.schema.Root().Field(i); int(n.FieldID()) == stored.ID || n.FieldID() <= 0 && n.Name() == stored.Name {
				c.columns[field] = i
			}
		}
	}
	return c.columns[field]
}

func (c *composer) wanted(n *needed) func(column int) bool {
	columns := []int{c.column(column.Extra)}
	for field := range n.fields {
		columns = append(columns, c.column(field))
	}
	return func(i int) bool { return n.whole || slices.Contains(columns, i) }
}

func (c *composer) cells(at place) ([]datafile.Cell, error) {
	if at == nowhere {
		return make([]datafile.Cell, c.schema.Root().NumFields()), nil
	}
	n := &c.sources[at.file]
	i, _ := slices.BinarySearch(n.positions, int64(at.position))
	return c.Cells(n.pieces[i])
}

// add writes a patch. A value is in its field's column, in column.Extra, or in both.
func (c *composer) add(p *patch) error {
	row, err := c.cells(p.base)
	if err != nil {
		return err
	}
	for _, field := range p.marks {
		i := c.column(field)
		row[i] = c.OfText(i, markerValue(c.schema.Root().Field(i)))
	}
	if len(p.values) == 0 {
		return c.Add(row)
	}
	l, extra := lineage{}, c.column(column.Extra)
	var object []byte
	addMembers := func(from []datafile.Cell, wanted func(name string) bool) {
		if extra < 0 {
			return
		}
		for name, value := range json.Members(c.Text(extra, from[extra])) {
			if wanted(string(name)) {
				object = append(append(column.AppendQuoted(append(object, ','), name), ':'), value...)
			}
		}
	}
	addMembers(row, func(name string) bool {
		return !slices.ContainsFunc(p.values, func(v copied) bool { return v.field == name })
	})
	var from []datafile.Cell
	for n, v := range p.values {
		if n == 0 || v.from != p.values[n-1].from {
			if from, err = c.cells(v.from); err != nil {
				return err
			}
		}
		if i := c.column(v.field); i >= 0 && !metacol.Own(v.field) {
			row[i] = from[i]
		}
		addMembers(from, func(name string) bool { return name == v.field })
		l[v.field] = v.origin
	}
	if object != nil {
		object = append(object, '}')
		object[0] = '{'
	}
	if extra >= 0 {
		row[extra] = c.OfText(extra, object)
	}
	i := c.column(datafile.Unchanged)
	row[i] = c.OfText(i, l.text())
	return c.Add(row)
}
