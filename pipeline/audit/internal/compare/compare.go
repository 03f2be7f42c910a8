// Package compare compares a record from raw with the row that a sink has stored for it.
//
// It matches fields and columns by name, in both directions: every field must be stored, and every
// stored value must come from a field. It uses neither the sinks' plans nor the topic's stored columns.
package compare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/shortname"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// Comparer compares the rows of one sink. It is not safe for concurrent use.
type Comparer struct {
	// Derive is set for a sink that keeps the latest rows of a derived table.
	Derive func(context.Context, Record) (Derivation, error)

	// RequireIDs makes a row without a record id a difference, even if it looks like one of metadata: offset.
	RequireIDs bool

	// Unfilled names the columns whose values a derived table can no longer compute.
	Unfilled []string

	config      *schema.Values
	hide        bool
	decoder     *decoder        // nil until the first typed row
	declared    map[string]bool // the columns of decode.value.columns
	memory      scratch
	normalizing *sync.Mutex // held while a column normalizes a value; a Team shares it
	latest      *Latest     // set during CompareLatest

	layout  *sinks.RowLayout // of the previous row
	index   map[string]int   // of its columns
	meta    [metaColumns]int // the same for metadata, or -1
	inOrder []int            // the same for the fields of the previous record
	names   aliases          // see aliases; nil until they are needed
	used    []bool           // the columns of the current row that have been compared
	found   [4]int           // memory for candidates

	fedIn *Result
	fed   []bool // the columns that fedIn knows to be fed

	plans []*screenPlan // those that its screens have made last
}

// New returns a Comparer. config may be nil if rows are not typed. If hide is true, results contain
// no values.
func New(config *schema.Values, hide bool) *Comparer {
	c := &Comparer{config: config, hide: hide, normalizing: new(sync.Mutex), declared: map[string]bool{}}
	if config != nil {
		for _, f := range config.Columns {
			c.declared[f.Name], c.declared[shortname.Of(f.Name)] = true, true
		}
	}
	return c
}

// Record is a record with its identity.
type Record struct {
	*record.Record
	Partition record.Partition
	ID        record.ID
}

// pair is the comparison of one row with its record.
type pair struct {
	*Comparer
	record Record
	row    sinks.StoredRow
	result *Result
}

func (c *Comparer) pair(r Record, row sinks.StoredRow, result *Result) pair {
	if c.use(row.Layout); c.fedIn != result {
		c.fedIn = result
		clear(c.fed)
	}
	clear(c.used)
	return pair{c, r, row, result}
}

// feed notes that a column is named like a field.
func (p *pair) feed(column int) {
	if !p.fed[column] {
		p.fed[column] = true
		p.result.feed(p.layout.Columns[column].Name)
	}
}

// columnOf returns the index of the column with a name, or -1. The field with that name is number n of its record.
func (c *Comparer) columnOf(n int, name string) int {
	if n < len(c.inOrder) && c.layout.Columns[c.inOrder[n]].Name == name {
		return c.inOrder[n]
	}
	i, ok := c.index[name]
	if !ok {
		return -1
	}
	if n < len(c.inOrder) {
		c.inOrder[n] = i
	} else if n == len(c.inOrder) {
		c.inOrder = append(c.inOrder, i)
	}
	return i
}

func (c *Comparer) use(l *sinks.RowLayout) {
	if c.layout == l {
		return
	}
	previous, sameName := c.layout, func(a, b sinks.StoredColumn) bool { return a.Name == b.Name }
	if c.layout = l; previous != nil && slices.EqualFunc(previous.Columns, l.Columns, sameName) && slices.Equal(previous.Renamed, l.Renamed) {
		c.names = nil
		return // the rows of several files may alternate
	}
	c.index, c.inOrder, c.names = make(map[string]int, len(l.Columns)), nil, nil
	c.used, c.fed = make([]bool, len(l.Columns)), make([]bool, len(l.Columns))
	for i, column := range l.Columns {
		c.index[column.Name] = i
	}
	renamed := aliases{}
	renamed.add(l.Renamed)
	for i, column := range l.Columns { // metadata is looked up by its original name only
		for _, name := range renamed[column.Name] {
			if _, taken := c.index[name]; !taken && strings.HasPrefix(name, "_") {
				c.index[name] = i
			}
		}
	}
	for m, name := range metaNames {
		i, ok := c.index[name]
		if c.meta[m] = i; !ok {
			c.meta[m] = -1
		}
	}
}

// aliases returns the names that mean the same in the records' schemas or in the current layout.
func (c *Comparer) aliases() aliases {
	if len(c.layout.Renamed) == 0 {
		return c.decoder.aliases
	}
	if c.names == nil {
		c.names = aliases{}
		maps.Copy(c.names, c.decoder.aliases)
		c.names.add(c.layout.Renamed)
	}
	return c.names
}

// normalize calls Normalize of a column, which need not be safe for concurrent use.
func (c *Comparer) normalize(ctx context.Context, column *sinks.StoredColumn, v datum.Value) (datum.Value, error) {
	c.normalizing.Lock()
	defer c.normalizing.Unlock()
	return column.Normalize(ctx, v)
}

// HasID reports whether a row has this record id.
func (c *Comparer) HasID(row sinks.StoredRow, id record.ID) bool {
	c.use(row.Layout)
	i := c.meta[idColumn]
	return i >= 0 && row.Values[i].Text == string(id[:])
}

// Compare adds the differences between a record and its row to result. An error means that a
// schema or the sink is unavailable.
func (c *Comparer) Compare(ctx context.Context, r Record, row sinks.StoredRow, result *Result) error {
	p := c.pair(r, row, result)
	p.metadata()
	p.periods()
	var err error
	if row.Layout.Typed {
		err = p.fields(ctx)
	} else {
		err = p.bytes()
	}
	switch {
	case err == nil:
		result.Rows++
	case errors.Is(err, datum.ErrTooLarge), errors.As(err, new(*schema.Refusal)):
		p.note(Skipped, "", err.Error)
	case errors.As(err, new(malformedError)):
		p.note(Undecodable, "", err.Error)
	default:
		return fmt.Errorf("offset %d: %w", r.Offset, err)
	}
	return nil
}

// note counts an outcome, and keeps the detail of the first one.
func (p *pair) note(o Outcome, name string, detail func() string) {
	if t, first := p.result.add(o, name, p.record.Offset); first {
		if t.Detail = detail(); p.layout.File != "" {
			t.Detail += " in " + p.layout.File
		}
		t.Detail = termtext.Line(t.Detail)
	}
}

// report counts a mismatch, if there is one.
func (p *pair) report(o Outcome, name string, m *mismatch) {
	if m == nil {
		return
	}
	p.note(o, name, func() string {
		text := fmt.Sprintf("raw has %s, the sink has %s", p.show(m.want), p.show(m.got))
		if m.path != "" && !p.hide { // the keys of a map are data
			text = "at " + shorten(m.path) + " " + text
		}
		return text
	})
}

func (p *pair) show(v datum.Value) string {
	if p.hide && v.Kind != datum.Null {
		return "***"
	}
	return shorten(v.String())
}
