package iceberg

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/convert"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

var (
	_ sinks.Typer      = (*Sink)(nil)
	_ sinks.Selective  = (*Sink)(nil)
	_ sinks.RowChecker = (*Sink)(nil)
	_ sinks.PerTopic   = topicTables{}
)

// ColumnTypes implements sinks.Typer.
func (s *Sink) ColumnTypes(ctx context.Context, topic string, fields []string) ([]column.Type, error) {
	t := s.tableOf(topic)
	response, err := s.catalog.Load(ctx, t.name)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, t.failure("read the columns of", err)
	}
	return mapping.Of(response.Metadata).FieldTypes(fields), nil
}

// topicTables is a Sink with a table per topic.
type topicTables struct{ *Sink }

// topicTable is the part of it that stores one topic.
type topicTable struct {
	*Sink
	table *table
}

// ForTopic implements sinks.PerTopic.
func (s topicTables) ForTopic(ctx context.Context, topic string) (sinks.Sink, error) {
	t := s.tableOf(topic)
	_, err := t.load(ctx)
	switch {
	case errors.Is(err, catalog.ErrNotFound) && s.config.Create && !s.deps.ReadOnly:
		err = &sinks.Error{Kind: sinks.Blocked, Reason: "it does not exist yet", Err: sinks.ErrNotCreated}
	case err == nil, errors.Is(err, catalog.ErrNotFound):
		err = t.open(ctx) // which creates nothing in these cases
	}
	return topicTable{s.Sink, t}, t.failure("open", err)
}

// Plan implements sinks.Selective.
func (s topicTable) Plan(shape *column.Shape) ([]sinks.Place, error) { return s.table.plan(shape) }

// Plan implements sinks.Selective.
func (s *Sink) Plan(shape *column.Shape) ([]sinks.Place, error) { return s.tableOf("").plan(shape) }

// LeftOut implements sinks.Selective. Every value is stored in a column or in _extra, or else its record is rejected.
func (*Sink) LeftOut() []string { return nil }

func (t *table) plan(shape *column.Shape) (places []sinks.Place, err error) {
	have := t.columns()
	// Before the first record, a shape may have none of the value's fields.
	unknown := !slices.ContainsFunc(shape.Fields, func(f column.Field) bool { return f.ID < column.FirstAddedID })
	fit, err := t.tryFit(convert.New(shape, have, t.sink.config.Create).Shape(), unknown)
	for _, f := range shape.Fields {
		place := sinks.Place{Field: f, Column: f.Name, New: !have.Has(f.Name)}
		if c, ok := have.ColumnIn(fit.Table, f.Name); ok {
			place.Column = c.Name + " " + mapping.Describe(c.Type)
		}
		if f.Name != column.Extra {
			places = append(places, place)
		}
	}
	return places, t.failure("check", err)
}

// tryFit returns how converted rows would go into the table, or why they would block the sink. partial is as in view.fit.
func (t *table) tryFit(shape *column.Shape, partial bool) (mapping.Fit, error) {
	l, err := t.layout(shape)
	if err != nil {
		return mapping.Fit{}, err
	}
	var fit mapping.Fit
	v := t.known()
	if v != nil {
		fit, err = v.fit(l, partial)
	} else {
		fit, err = t.columns().Fit(l.Schema())
	}
	if err == nil && (v == nil || v.awaitsPartitioning()) {
		if err := mapping.CheckTerms(t.sink.terms, fit.Table); err != nil {
			return fit, blocked("%v", err)
		}
	}
	return fit, err
}

// CheckRows implements sinks.RowChecker.
func (s *Sink) CheckRows(_ context.Context, b *sinks.Batch) error {
	t := s.tableOf(b.Partition.Topic)
	if v := t.known(); v != nil {
		return t.failure("check", v.checkRows(b))
	}
	_, err := t.tryFit(b.Values.Shape(), false)
	return t.failure("check", err)
}

func (v *view) checkRows(b *sinks.Batch) error {
	r := convert.New(b.Values.Shape(), v.columns, v.sink.config.Create).Convert(b)
	if _, err := v.tryFit(r.Values.Shape(), false); err != nil {
		return err
	}
	if r.NoValue != "" {
		return requiredInDelete(r.NoValue)
	}
	if len(v.writers()) > 0 { // the status has the rejects and misfits of all records
		return nil
	}
	if why := r.RejectsAll(b); why != "" {
		return blocked("all sampled records would be rejected: %s; alter the column, or rename it to match its field", why)
	}
	for _, field := range slices.Sorted(maps.Keys(r.Misfits)) {
		if c, ok := v.columns.Column(field); ok && r.IsEmpty(field) {
			return blocked("column %s has type %s, which can hold none of the sampled values of field %s; alter the column, or declare the field "+
				"in decode.value.columns, with column_options for a unit, a zone or rounding", c.Name, mapping.Describe(c.Type), field)
		}
	}
	return nil
}

// requiredInDelete is the error for a required column that a delete or a tombstone leaves null.
func requiredInDelete(name string) error {
	return blocked("column %s is required, but a record has no value for it, and a delete has only the fields of its key; "+
		"set decode.key if the record keys have this field, and otherwise make the column optional", name)
}
