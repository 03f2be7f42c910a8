package postgres

import (
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Producers choose the names of fields, so their number and length are limited.
const (
	maxNamedFields = 100
	maxFieldName   = 128
	otherFields    = "(other)"
)

// isMisfit reports whether a loose field of the current row, which is row i, counts as a misfit.
func (s *survey) isMisfit(i int, f *looseField) bool {
	if f.placed || f.value[0] == 'n' {
		return false
	}
	return f.column != noField || s.plan.extra == nil || !s.load.rows[i].extraExpected
}

func (s *survey) hasMisfit(i int) bool {
	for n := range s.loose {
		if s.isMisfit(i, &s.loose[n]) {
			return true
		}
	}
	return len(s.spilled) > 0 || slices.ContainsFunc(s.at.extra, s.has)
}

// tally counts misfits by topic and field.
type tally struct {
	dropped    bool
	misfits    []sinks.Misfit
	index      map[string]int
	key        []byte
	collisions []collision
	spans      []sinks.Misfit // the fields with a value that an interval column would hold
}

// add counts one value, and reports whether it is the first of its field.
func (t *tally) add(topic string, field []byte) (first bool) {
	field = field[:min(len(field), maxFieldName)]
	t.key = append(append(append(t.key[:0], topic...), 0), field...)
	if i, ok := t.index[string(t.key)]; ok {
		t.misfits[i].Values++
		return false
	}
	if len(t.misfits) >= maxNamedFields && string(field) != otherFields {
		t.add(topic, []byte(otherFields))
		return false
	}
	t.index[string(t.key)] = len(t.misfits)
	t.misfits = append(t.misfits, sinks.Misfit{Topic: topic, Field: strings.ToValidUTF8(string(field), ""), Values: 1, Dropped: t.dropped})
	return true
}

// count counts the misfits of the rows that the server accepted.
func (s *survey) count() *tally {
	t := &tally{dropped: s.plan.extra == nil, index: map[string]int{}}
	for _, i := range s.misfits {
		if s.load.isRefused(i) {
			continue
		}
		s.check(i)
		topic := s.load.parts[s.load.rows[i].part].Topic
		s.eachUnplaced(func(field int) { t.add(topic, []byte(s.at.shape.Fields[field].Name)) })
		for n := range s.loose {
			f := &s.loose[n]
			if !s.isMisfit(i, f) || !t.add(topic, s.nameOf(f)) || f.column == noField {
				continue
			}
			if c := &s.plan.columns[f.column]; s.claims[f.column] != n+1 {
				t.collisions = append(t.collisions, collision{c.name, s.owner(f.column), string(s.nameOf(f))})
			} else if c.typ.format == formatTime && span.Match(f.value) {
				t.spans = append(t.spans, sinks.Misfit{Topic: topic, Field: string(s.nameOf(f))})
			}
		}
	}
	return t
}

// span matches the JSON of a time that may be outside a day, such as MySQL's 838:59:59.
var span = regexp.MustCompile(`^"-?\d{2,3}:[0-5]\d:[0-5]\d(\.\d{1,6})?"$`)

// owner returns the field that has column k in the current row.
func (s *survey) owner(k int) string {
	if field := s.at.sources[k].field; field != noField {
		return s.at.shape.Fields[field].Name
	}
	return string(s.nameOf(&s.loose[s.claims[k]-1]))
}

// tellMisfits logs what is new in a tally, and returns its counts.
func (s *Sink) tellMisfits(t *table, counts *tally) []sinks.Misfit {
	s.tellCollisions(t, counts.collisions)
	s.tellSpans(t, counts.spans)
	if counts.dropped {
		var fields []string
		for _, m := range counts.misfits {
			fields = append(fields, m.Field)
		}
		s.tellLeft(t, fields)
	}
	return counts.misfits
}

// tellSpans logs once how a time column can hold the values of a field that are outside a day.
func (s *Sink) tellSpans(t *table, fields []sinks.Misfit) {
	if s.opts.Derived { // its query decides the type
		return
	}
	s.mu.Lock()
	fields = remember(&s.mu.spans, fields)
	s.mu.Unlock()
	for _, f := range fields {
		s.opts.Log.Warn("a time column cannot hold times outside a day; the command changes it to interval", "table", t.name.String(),
			"field", f.Field, "command", remedy.RetypeCommand(s.opts.Stream, f.Topic, f.Field, column.Interval), "event", true)
	}
}

// tellLeft logs once which fields the table has no column for. Loads of several topics alternate, so
// each field is told by itself.
func (s *Sink) tellLeft(t *table, fields []string) {
	s.mu.Lock()
	fields = remember(&s.mu.left, fields)
	s.mu.Unlock()
	if len(fields) > 0 {
		s.opts.Log.Warn("the table has no column for these fields, so they are not stored; add the columns, or "+column.Extra+" jsonb to hold all of them",
			"table", t.name.String(), "fields", strings.Join(fields, ", "))
	}
}

// collision is a field whose column belongs to another field.
type collision struct{ column, owner, field string }

func (s *Sink) tellCollisions(t *table, collisions []collision) {
	s.mu.Lock()
	collisions = remember(&s.mu.collisions, collisions)
	s.mu.Unlock()
	for _, c := range collisions {
		s.opts.Log.Warn("two fields map to one column; to store both, give each a column with its exact name",
			"table", t.name.String(), "column", c.column, "holds", c.owner, "displaced", c.field, "field", c.field)
	}
}

// remember adds items to a set of limited size, which it creates on first use, and returns those that it added.
func remember[T comparable](set *map[T]bool, items []T) (added []T) {
	if *set == nil {
		*set = map[T]bool{}
	}
	seen := *set
	for _, item := range items {
		if !seen[item] && len(seen) < mostColumns {
			seen[item], added = true, append(added, item)
		}
	}
	return added
}
