package compare

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/table/shortname"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// fields compares the value of a typed row.
func (p *pair) fields(ctx context.Context) (err error) {
	if err := p.prepare(ctx); err != nil {
		return err
	}
	p.reuseMemory()
	defer p.releaseMemory()
	fields, change, err := p.rowOf(ctx, p.record, p.result)
	if err == nil && p.latest != nil {
		fields, err = p.latestFields(ctx, fields, change)
	}
	if err != nil {
		return err
	}
	p.tombstone(change.Deleted)
	p.hoistKeyExtra()
	if change.Deleted && p.layout.Converted {
		p.placeKey(change.Key)
	}
	return p.placeAll(ctx, fields)
}

func (p *pair) matcher() matcher {
	return matcher{aliases: p.aliases(), nul: p.layout.ReplacesNUL, converted: p.layout.Converted, omits: p.layout.OmitsFields}
}

// placeAll compares the columns and _extra with the fields.
func (p *pair) placeAll(ctx context.Context, fields []field) error {
	p.extra(fields)
	// Fields such as t and T compete for a column. One that is in _extra has the weaker claim.
	for _, pass := range [...]struct{ inExtra, exact bool }{{false, true}, {false, false}, {true, false}} {
		for i := range fields {
			if f := &fields[i]; !f.placed && pass.inExtra == (f.extra != nil) && !(pass.exact && p.placePlain(i, f)) {
				if err := p.place(ctx, f, pass.exact); err != nil {
					return err
				}
			}
		}
	}
	for i := range fields {
		p.account(&fields[i])
	}
	p.leftovers()
	return nil
}

// placePlain places field number n if the column with its name plainly has its value. That is what place would do,
// at a fraction of the cost.
func (p *pair) placePlain(n int, f *field) bool {
	i := p.columnOf(n, f.Name)
	switch {
	case i < 0 || p.used[i] || f.ignored:
		return false
	case f.Kind == datum.Null && f.Or == nil && p.row.Values[i].Kind == datum.Null && p.isSoleName(f.Name):
	case !f.code && plainlyStores(&f.Value, &p.row.Values[i]):
		p.used[i] = true
	default:
		return false
	}
	p.feed(i)
	f.placed = true
	return true
}

// isSoleName reports whether a field that has a column with its name can be in no other.
func (p *pair) isSoleName(name string) bool {
	return len(p.aliases()[name]) == 0 && (!p.layout.UserDefined || shortname.Of(name) == name)
}

// extra compares the members of _extra with the fields, and stores them there.
func (p *pair) extra(fields []field) {
	doc := *p.take(extraColumn)
	if doc.Kind == datum.Null {
		return
	}
	if doc.Kind == datum.Text {
		doc.Kind = datum.JSON
	}
	if doc = parsed(doc); doc.Kind != datum.Object {
		p.report(Differs, column.Extra, matcher{}.diff(datum.Value{}, doc))
		return
	}
	left, m := newMembers(doc.Items), p.matcher()
	take := func(names ...string) *datum.Value {
		if v := left.take(names...); v.Kind != datum.Null {
			return new(v)
		}
		return nil
	}
	for i := range fields {
		fields[i].extra = take(fields[i].Name, m.withoutNUL(fields[i].Name))
	}
	for i := range fields {
		f := &fields[i]
		if f.extra == nil && f.Kind != datum.Null {
			f.extra = take(p.decoder.aliases[f.Name]...)
		}
		if f.extra != nil {
			f.convert()
			p.report(Differs, column.Extra+"."+f.extra.Name, m.diff(f.Value, *f.extra))
		}
	}
	for _, v := range left.rest() {
		p.report(Differs, column.Extra+"."+v.Name, &mismatch{got: v})
	}
}

// candidates returns the columns that may hold a field and have not been compared, the best first. The
// result is valid until the next call.
func (p *pair) candidates(f *field, exact bool) []int {
	out := p.found[:0]
	add := func(name string) {
		if i, ok := p.index[name]; ok && !p.used[i] {
			out = append(out, i)
		}
	}
	if exact {
		add(f.Name)
		return out
	}
	addSpellings := func(name string) {
		if add(name); p.layout.UserDefined && shortname.Of(name) != name {
			add(shortname.Of(name))
		}
	}
	addSpellings(f.Name)
	for _, name := range p.aliases()[f.Name] {
		addSpellings(name)
	}
	if len(out) == 0 && p.layout.UserDefined && p.layout.Converted { // a Delta table's files have its own spelling
		for _, c := range p.layout.Columns {
			if strings.EqualFold(c.Name, f.Name) {
				add(c.Name)
			}
		}
	}
	return out
}

// place looks for a column that has the field's value.
func (p *pair) place(ctx context.Context, f *field, exact bool) error {
	m := p.matcher()
	m.foldsCase = p.layout.UserDefined
	for _, i := range p.candidates(f, exact) {
		c, got := &p.layout.Columns[i], p.row.Values[i]
		if !f.ignored {
			p.feed(i)
		}
		if got.Kind == datum.Null || f.altered(got) {
			continue
		}
		f.placed = plainlyStores(&f.Value, &got) || m.diff(f.Value, got) == nil || f.convert() && m.diff(f.Value, got) == nil
		for form := &f.Value; form != nil && !f.placed && c.Normalize != nil && form.Kind != datum.Null; form = form.Or {
			normal, err := p.normalize(ctx, c, *form)
			if err != nil {
				return err
			}
			f.placed = normal.Kind != datum.Null && m.diff(normal, got) == nil
		}
		if !f.placed && p.config != nil && (p.config.Unwrap.Debezium || p.config.Connector == avro.DebeziumJDBCSink) {
			var err error
			if f.placed, err = p.sameEncoded(ctx, c, f.Value, got); err != nil {
				return err
			}
		}
		if !f.placed && f.declaredPart != nil && m.diff(*f.declaredPart, got) == nil {
			f.placed, f.partly = true, true
		}
		if f.placed {
			p.used[i] = true
			return nil
		}
	}
	return nil
}

// account reports a field that no column holds.
func (p *pair) account(f *field) {
	if f.partly {
		p.accountRest(f)
	}
	if f.placed || f.Kind == datum.Null {
		return
	}
	f.convert()
	columns, inExtra := p.candidates(f, false), f.extra != nil
	switch hasExtra := p.has(extraColumn); {
	case f.ignored && !inExtra:
		p.result.Add(Ignored, f.Name, p.record.Offset)
	case f.optional:
	case len(columns) > 0:
		p.blame(f, columns, inExtra)
	case inExtra:
		p.result.Add(Extra, f.Name, p.record.Offset)
	case p.layout.OmitsFields:
		p.result.Add(Ignored, f.Name, p.record.Offset)
	case p.layout.UserDefined && !hasExtra:
		p.result.Add(Dropped, f.Name, p.record.Offset)
	default:
		p.report(Lost, f.Name, &mismatch{want: f.Value})
	}
}

// blame reports the column that should hold a field: the first that has a value, or else the first.
func (p *pair) blame(f *field, columns []int, inExtra bool) {
	at := columns[0]
	for _, i := range columns {
		if p.row.Values[at].Kind == datum.Null && p.row.Values[i].Kind != datum.Null {
			at = i
		}
	}
	p.used[at] = true
	m := p.matcher()
	m.partial = inExtra
	if got := p.row.Values[at]; f.altered(got) {
		p.report(Differs, p.layout.Columns[at].Name, &mismatch{want: f.Value, got: got})
	} else if d := m.diff(f.Value, got); d != nil {
		p.report(Differs, p.layout.Columns[at].Name, d)
	} else {
		p.result.addMisfit(Misfit, f.Name, p.record.Offset, f)
	}
}

// leftovers reports stored values that come from no field.
func (p *pair) leftovers() {
	for i := range p.layout.Columns {
		switch c, got := &p.layout.Columns[i], &p.row.Values[i]; {
		case p.used[i] || got.Kind == datum.Null || slices.Contains(p.Unfilled, c.Name):
		case c.HasDefault:
			p.result.Add(Defaulted, c.Name, p.record.Offset)
		case p.layout.UserDefined && !p.declared[c.Name] && !p.result.Fed(c.Name):
			p.report(Unexplained, c.Name, &mismatch{got: *got})
		default:
			p.report(Differs, c.Name, &mismatch{got: *got})
		}
	}
}
