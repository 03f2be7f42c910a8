package compare

import (
	"context"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/shortname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// fields compares the value of a typed row.
func (p *pair) fields(ctx context.Context) (err error) {
	if p.decoder == nil {
		if p.decoder, err = newDecoder(ctx, p.config); err != nil {
			return err
		}
	}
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
	return matcher{aliases: p.aliases(), nul: p.layout.ReplacesNUL, converted: p.layout.Converted}
}

// placeAll compares the columns and _extra with the fields.
func (p *pair) placeAll(ctx context.Context, fields []field) error {
	p.extra(fields)
	// Fields such as t and T compete for a column. One that is in _extra has the weaker claim.
	for _, pass := range [...]struct{ inExtra, exact bool }{{false, true}, {false, false}, {true, false}} {
		for i := range fields {
			if f := &fields[i]; !f.placed && pass.inExtra == (f.extra.Kind != datum.Null) {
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

// extra compares the members of _extra with the fields, and stores them there.
func (p *pair) extra(fields []field) {
	doc := p.take(column.Extra)
	if doc.Kind == datum.Text {
		doc.Kind = datum.JSON
	}
	if doc = parsed(doc); doc.Kind != datum.Object {
		p.report(Differs, column.Extra, matcher{}.diff(datum.Value{}, doc))
		return
	}
	left, m := newMembers(doc.Items), p.matcher()
	for i := range fields {
		fields[i].extra = left.take(fields[i].Name, m.withoutNUL(fields[i].Name))
	}
	for i := range fields {
		f := &fields[i]
		if f.extra.Kind == datum.Null && f.Kind != datum.Null {
			f.extra = left.take(p.decoder.aliases[f.Name]...)
		}
		if f.extra.Kind != datum.Null {
			p.report(Differs, column.Extra+"."+f.extra.Name, m.diff(f.Value, f.extra))
		}
	}
	for _, v := range left.rest() {
		p.report(Differs, column.Extra+"."+v.Name, &mismatch{got: v})
	}
}

// candidates returns the columns that may hold a field and have not been compared, the best first.
func (p *pair) candidates(f *field, exact bool) (out []int) {
	add := func(name string) {
		if i, ok := p.index[name]; ok && !p.used[i] {
			out = append(out, i)
		}
	}
	if exact {
		add(f.Name)
		return out
	}
	for _, name := range append([]string{f.Name}, p.aliases()[f.Name]...) {
		add(name)
		if short := shortname.Of(name); short != name && p.layout.UserDefined {
			add(short)
		}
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
			p.fed[c.Name] = true
		}
		if got.Kind == datum.Null || f.altered(got) {
			continue
		}
		f.placed = m.diff(f.Value, got) == nil
		for form := &f.Value; form != nil && !f.placed && c.Normalize != nil && form.Kind != datum.Null; form = form.Or {
			normal, err := c.Normalize(ctx, *form)
			if err != nil {
				return err
			}
			f.placed = normal.Kind != datum.Null && m.diff(normal, got) == nil
		}
		if !f.placed && p.config != nil && p.config.Unwrap.Debezium {
			var err error
			if f.placed, err = sameEncoded(ctx, c, f.Value, got); err != nil {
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
	columns, inExtra := p.candidates(f, false), f.extra.Kind != datum.Null
	switch _, hasExtra := p.index[column.Extra]; {
	case f.ignored && !inExtra:
		p.result.Add(Ignored, f.Name, p.record.Offset)
	case f.optional:
	case len(columns) > 0:
		p.blame(f, columns, inExtra)
	case inExtra:
		p.result.Add(Extra, f.Name, p.record.Offset)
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
		p.result.Add(Misfit, f.Name, p.record.Offset)
	}
}

// leftovers reports stored values that come from no field.
func (p *pair) leftovers() {
	for i, c := range p.layout.Columns {
		switch got := p.row.Values[i]; {
		case p.used[i] || got.Kind == datum.Null:
		case c.HasDefault:
			p.result.Add(Defaulted, c.Name, p.record.Offset)
		case p.layout.UserDefined && !p.fed[c.Name]:
			p.report(Unexplained, c.Name, &mismatch{got: got})
		default:
			p.report(Differs, c.Name, &mismatch{got: got})
		}
	}
}
