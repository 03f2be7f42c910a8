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
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/shortname"
	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// Comparer compares the rows of one sink. It is not safe for concurrent use.
type Comparer struct {
	// Derive is set for a sink that keeps the latest rows of a derived table.
	Derive func(context.Context, Record) (Derivation, error)

	config  *schema.Values
	hide    bool
	decoder *decoder        // nil until the first typed row
	fed     map[string]bool // columns that are declared, or named like a field of a compared record

	latest *Latest          // set during CompareLatest
	layout *sinks.RowLayout // of the previous row
	index  map[string]int   // of its columns
	names  aliases          // see aliases; nil until they are needed
}

// New returns a Comparer. config may be nil if rows are not typed. If hide is true, results contain
// no values.
func New(config *schema.Values, hide bool) *Comparer {
	c := &Comparer{config: config, hide: hide, fed: map[string]bool{OtherNames: true}}
	if config != nil {
		for _, f := range config.Columns {
			c.fed[f.Name], c.fed[shortname.Of(f.Name)] = true, true
		}
	}
	return c
}

// Fed reports whether a column receives values from records, as far as the compared ones show.
func (c *Comparer) Fed(column string) bool { return c.fed[column] }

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
	used   []bool // columns that have been compared
}

func (c *Comparer) use(l *sinks.RowLayout) {
	if c.layout == l {
		return
	}
	c.layout, c.index, c.names = l, make(map[string]int, len(l.Columns)), nil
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

// HasID reports whether a row has this record id.
func (c *Comparer) HasID(row sinks.StoredRow, id record.ID) bool {
	c.use(row.Layout)
	i, ok := c.index[idColumn]
	return ok && row.Values[i].Text == string(id[:])
}

// Compare adds the differences between a record and its row to result. An error means that a
// schema or the sink is unavailable.
func (c *Comparer) Compare(ctx context.Context, r Record, row sinks.StoredRow, result *Result) error {
	c.use(row.Layout)
	p := pair{c, r, row, result, make([]bool, len(row.Values))}
	p.metadata()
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
	if t := p.result.Add(o, name, p.record.Offset); t.Count == 1 {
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
