package apply

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// targetType returns the requested type, which must agree with a declaration of the column. topic is empty for all.
func (s *Reader) targetType(q column.Field, topic string) (column.Type, error) {
	var declared column.Type
	for _, f := range s.Config.Decode.Values(s.Bucket, s.Config.Name).Columns {
		if f.Name == q.Name {
			declared = f.Type
		}
	}
	switch {
	case q.Name == column.Extra || q.Name == column.RecordType:
		return declared, &change.RequestError{Text: fmt.Sprintf("the type of column %s is fixed", q.Name)}
	case q.Type.Kind == 0 && declared.Kind == 0:
		return declared, &change.RequestError{Text: fmt.Sprintf("column %q is not declared in decode.value.columns; give its type with --type", q.Name)}
	case q.Type.Kind == 0:
		return declared, nil
	case declared.Kind != 0 && !schema.SameType(declared, q.Type) && topic != "":
		return declared, &change.RequestError{Text: fmt.Sprintf("decode.value.columns declares column %q as %v for all topics; to change only this topic, "+
			"remove the declaration, run `twgd apply`, and repeat this command; or cast the column in a derived table with topics: '^%s$'",
			q.Name, schema.DescribeType(declared), regexp.QuoteMeta(topic))}
	case declared.Kind != 0 && !schema.SameType(declared, q.Type):
		return declared, &change.RequestError{Text: fmt.Sprintf("decode.value.columns declares column %q as %v, not %v; change the declaration first", q.Name, schema.DescribeType(declared), schema.DescribeType(q.Type))}
	}
	return q.Type, nil
}

// storedColumn is a top-level column of one topic.
type storedColumn struct {
	topic record.Partition // without number and generation
	column.Field
}

// findColumn returns a column as each topic that has it stores it. The empty topic selects all.
func (s *Reader) findColumn(ctx context.Context, topic, name string) (stored []storedColumn, _ error) {
	_, selected, err := s.partitionsOfTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, p := range record.Topics(selected) {
		shape, _, err := schema.TopicColumns(ctx, s.Bucket, s.Config.Name, p)
		if err != nil {
			return nil, err
		}
		if i := shape.Index(name); i >= 0 {
			stored = append(stored, storedColumn{p, shape.Fields[i]})
		}
	}
	if len(stored) == 0 {
		return nil, &change.RequestError{Text: fmt.Sprintf("no top-level column %q found; `twgd columns show` lists the columns; to add one, declare it in decode.value.columns and run `twgd apply`", name)}
	}
	return stored, nil
}

// tryType refuses a type that would empty most of a column, in raw or in the rows older than raw, or that would
// turn codes in those rows into numbers. flag is the one that permits it.
func (s *Reader) tryType(ctx context.Context, stored []storedColumn, to column.Field, flag string) error {
	partitions, _, err := s.partitionsOfTopic(ctx, "")
	if err != nil {
		return err
	}
	for _, c := range stored {
		refusal, err := rebuild.TryType(ctx, s.Raw, s.Config.Decode.Values(s.Bucket, s.Config.Name), c.topic, partitions, c.Type, to)
		if err == nil && refusal == "" {
			refusal, err = s.tryOnOldRows(ctx, c, to)
		}
		if err != nil {
			return fmt.Errorf("trying the type on a sample: %w", err)
		} else if refusal != "" {
			return change.Refuse("%s; %s retypes it anyway", refusal, flag)
		}
	}
	return nil
}

// tryOnOldRows is rebuild.TryType for the rows that are older than raw. It skips a sink that cannot be read, because
// the inspection reports that, and the rewrite may be its repair.
func (s *Reader) tryOnOldRows(ctx context.Context, c storedColumn, to column.Field) (refusal string, _ error) {
	if c.Type.Kind == column.Time && to.Type.Origin == column.Interval { // which holds every time
		return "", nil
	}
	for _, sink := range s.Config.Sinks {
		if !sink.Options.Typed() || schema.SameType(c.Type, to.Type) {
			continue
		}
		sample, err := s.dryRun().sampleOldValues(ctx, sink.Name, c, to)
		switch {
		case err != nil:
		case sample.misfits*2 > sample.values:
			return fmt.Sprintf("nothing was changed: in the rows of sink %s that are older than raw, %d of %d sampled values of column %q would not fit %s, "+
				"and move to _extra; choose another type, or declare the column with the column_options that its values need",
				sink.Name, sample.misfits, sample.values, to.Name, schema.TypeName(to.Type)), nil
		case sample.codes > 0:
			return fmt.Sprintf("nothing was changed: in the rows of sink %s that are older than raw, %d of %d sampled values of column %q begin with "+
				"a zero or a plus sign, which %s would drop permanently; keep postal codes and similar values as text",
				sink.Name, sample.codes, sample.values, to.Name, schema.TypeName(to.Type)), nil
		}
	}
	return "", ctx.Err()
}

// oldSample describes what a new type does to a sample of the stored values.
type oldSample struct {
	values  int // that are not null
	misfits int // that would move to _extra
	codes   int // texts that would become a number without their leading zero or plus sign
}

// numericCode matches a text whose first character is lost in a number, such as a postal code or a telephone number.
var numericCode = regexp.MustCompile(`^[0+][0-9]`)

var numberKinds = []column.Kind{column.Int32, column.Int64, column.Float32, column.Float64, column.Decimal}

// sampleOldValues converts a sample of the values that a sink has copied from a column.
func (s *Reader) sampleOldValues(ctx context.Context, sink string, c storedColumn, to column.Field) (sample oldSample, _ error) {
	r, err := s.newRebuilder(ctx, sink, Request{Topic: c.topic.Topic}, true)
	if err != nil {
		return sample, err
	}
	defer r.close()
	goal := &ability.Goal{Convert: s.declaredConverter, Former: map[string]column.Type{to.Name: c.Type}}
	rows := recast.New(recast.WithExtra(&column.Shape{Fields: []column.Field{to}}), goal)
	isCopy := func(stored sinks.StoredColumn) bool {
		return strings.EqualFold(r.job.Table.In(c.topic.Topic).Source(stored.Name), c.Name)
	}
	err = r.job.SampleOldRows(ctx, func(_ record.Partition, row sinks.StoredRow) {
		i := slices.IndexFunc(row.Layout.Columns, isCopy)
		if i < 0 || row.Values[i].Kind == sinks.ValueNull {
			return
		}
		value := row.Values[i]
		sample.values++
		switch {
		case !rows.Holds(value, row.Layout):
			sample.misfits++
		case value.Kind == sinks.ValueText && slices.Contains(numberKinds, to.Type.Kind) && numericCode.MatchString(value.Text):
			sample.codes++
		}
	})
	return sample, err
}

// storeType gives the stored columns a new type.
func (s *Config) storeType(ctx context.Context, bucket objstore.Bucket, stored []storedColumn, to column.Type) (changed []change.Column, _ error) {
	for _, c := range stored {
		if err := schema.RetypeColumn(ctx, bucket, s.Name, c.topic, c.Name, to); err != nil {
			return changed, err
		}
		changed = append(changed, change.Column{Topic: c.topic.Topic, Name: c.Name, From: schema.DescribeType(c.Type), To: schema.DescribeType(to)})
	}
	return changed, nil
}
