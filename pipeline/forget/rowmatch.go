package forget

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// verdict says whether a row satisfies a condition. Of several conditions the lowest verdict counts, and of several
// values the highest.
type verdict int

const (
	differs verdict = iota
	unknown
	equals
)

func verdictOf(equal bool) verdict {
	if equal {
		return equals
	}
	return differs
}

// rowJudge applies a selection to the rows that one sink has of a partition.
type rowJudge struct {
	worker    *Worker
	matcher   *matcher
	partition record.Partition
	where     []condition
	nulls     []nullRule // for each of where
	sources   sourceOf   // may be nil
}

func (w *Worker) newRowJudge(ctx context.Context, s Sink, m *matcher, p record.Partition) (_ *rowJudge, err error) {
	j := &rowJudge{worker: w, matcher: m, partition: p}
	var synonyms [][]string
	if w.opt.Definitions != nil {
		lineage, err := w.opt.Definitions.LineageOf(ctx, p.Topic)
		if err != nil {
			return nil, err
		}
		synonyms = lineage.Synonyms
	}
	versions, err := w.columnVersions(ctx, m, p)
	if err != nil {
		return nil, err
	}
	for _, c := range m.conditions {
		if w.opt.Changes { // a row has the fields of after, and in a replica those include the key
			c.Field = strings.TrimPrefix(c.Field, "after.")
			if s.Rows.Replica {
				c.Field = strings.TrimPrefix(c.Field, column.Key+".")
			}
		}
		compiled := c.compile(synonyms...)
		j.where = append(j.where, compiled)
		j.nulls = append(j.nulls, newNullRule(&compiled, versions))
	}
	if s.Rows.Sources != nil {
		j.sources, err = s.Rows.Sources(ctx, p)
	}
	return j, err
}

func (j *rowJudge) decide(ctx context.Context, row sinks.StoredRow) (verdict, error) {
	v := min(verdictOf(j.matcher.hasOffset(j.partition, row.Offset)), passes(j.matcher.filter, row))
	switch {
	case v == differs:
	case row.Layout.Typed:
		for i := range j.where {
			one, hasValue := j.where[i].inRow(row, j.sources)
			j.nulls[i].observe(&j.where[i], row.Layout)
			if hasValue || !isDelete(row) {
				one = j.nulls[i].resolve(row.Offset, one, hasValue)
			}
			v = min(v, one)
		}
	default:
		r := recordOf(row)
		ok, err := j.worker.valueMatches(ctx, j.matcher, j.partition, r)
		if errors.Is(err, errUndecodable) && searchBytes(r, j.matcher.values()) != differs {
			return unknown, nil
		} else if err != nil && !errors.Is(err, errUndecodable) {
			return unknown, err
		}
		v = min(v, verdictOf(ok))
	}
	if row.Layout.Shared { // the offset may be that of another topic's record
		return unknown, nil
	}
	return v, nil
}

// cell returns the value of a column, or false if the row has no such column.
func cell(row sinks.StoredRow, name string) (sinks.Value, bool) {
	i := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == name })
	if i < 0 {
		return sinks.Value{}, false
	}
	return row.Values[i], true
}

// recordOf returns what the metadata columns of a row have of its record.
func recordOf(row sinks.StoredRow) *record.Record {
	r := &record.Record{Offset: row.Offset, Timestamp: -1}
	for i, c := range row.Layout.Columns {
		v := row.Values[i]
		switch {
		case v.Kind == sinks.ValueNull:
		case c.Name == "__kafka_key":
			r.Key = []byte(v.Text)
		case c.Name == "__kafka_value":
			r.Value = []byte(v.Text)
		case c.Name == "__kafka_timestamp":
			r.Timestamp = time.Unix(v.Int, int64(v.Nanos)).UnixMilli()
		case c.Name == "__kafka_headers":
			for _, h := range v.Items {
				r.Headers = append(r.Headers, record.Header{Key: h.Member("key").Text, Value: []byte(h.Member("value").Text)})
			}
		}
	}
	return r
}

// passes applies a filter. A null may be older than its column, so it decides nothing.
func passes(f sinks.Filter, row sinks.StoredRow) verdict {
	if len(f.Keys) == 0 && !f.Timed() {
		return equals
	}
	key, _ := cell(row, "__kafka_key")
	timestamp, _ := cell(row, "__kafka_timestamp")
	if len(f.Keys) > 0 && key.Kind != sinks.ValueBytes || f.Timed() && timestamp.Kind != sinks.ValueTimestamp {
		return unknown
	}
	return verdictOf(f.Matches(recordOf(row)))
}

// inRow evaluates a condition for a typed row. sources may be nil. The result is unknown if no column holds the field.
// hasValue is false if the field is null.
func (c *condition) inRow(row sinks.StoredRow, sources sourceOf) (v verdict, hasValue bool) {
	v = differs
	hasField := false
	for i, stored := range row.Layout.Columns {
		field := stored.Name
		if strings.HasPrefix(field, "__kafka_") || strings.HasPrefix(field, "_twg_") {
			continue
		}
		certain := true
		if sources != nil {
			field, certain = sources(row.Offset, field)
		}
		if row.Layout.UserDefined && field == strings.ToLower(c.roots[0]) {
			if _, exact := cell(row, c.roots[0]); !exact {
				field = c.roots[0]
			}
		}
		named := slices.Contains(c.roots, field)
		spelled := slices.ContainsFunc(c.roots, func(root string) bool { return strings.EqualFold(root, field) })
		if field == "" || !spelled && field != column.Extra && c.roots[0] != "*" {
			continue
		}
		hasField = hasField || named && certain
		eachLeaf(row.Values[i], []byte("."+field), func(path []byte, leaf sinks.Value) {
			if c.path.Match(path) {
				hasField = hasField || sources == nil || certain && c.roots[0] != "*" // a query may have dropped the field at another depth
				hasValue = hasValue || leaf.Kind != sinks.ValueNull
			}
			if c.anyCase.Match(path) { // another spelling can match, but does not show that the row has the field
				v = max(v, c.compare(leaf))
			}
		})
	}
	if !hasField {
		return max(v, unknown), hasValue
	}
	return v, hasValue
}

// eachLeaf visits the scalars and nulls of a value. Sinks without a JSON type store documents as text.
func eachLeaf(v sinks.Value, path []byte, visit func(path []byte, leaf sinks.Value)) {
	if v.Kind == sinks.ValueText {
		visit(path, v)
		if !strings.HasPrefix(v.Text, "{") && !strings.HasPrefix(v.Text, "[") && !strings.HasPrefix(v.Text, `"`) {
			return
		}
	}
	if v.Kind == sinks.ValueText || v.Kind == sinks.ValueJSON {
		parsed, err := sinks.ParseJSONValue(v.Text)
		if err != nil {
			return
		}
		v = parsed
	}
	if !v.Nested() {
		visit(path, v)
	}
	for _, item := range v.Items {
		inner := path
		if v.Kind == sinks.ValueObject {
			inner = append(append(path, '.'), item.Name...)
		}
		eachLeaf(item, inner, visit)
	}
}

// compare is equals for a stored value. A column may have converted a time, a float or bytes from another form, so
// a difference decides nothing there.
func (c *condition) compare(v sinks.Value) verdict {
	switch v.Kind {
	case sinks.ValueNull:
		return differs
	case sinks.ValueText, sinks.ValueBool:
		return verdictOf(v.Plain() == c.text)
	case sinks.ValueUUID:
		return verdictOf(strings.EqualFold(v.Plain(), c.text))
	case sinks.ValueNumber:
		if c.number != nil {
			return verdictOf(c.equals(v.Text, true))
		}
	case sinks.ValueDate, sinks.ValueTime, sinks.ValueTimestamp, sinks.ValueLocalTimestamp:
		if t, ok := sinks.ParseTimeValue(v.Kind, c.text); ok && t.Nanos%1000 == 0 {
			return verdictOf(t.Int == v.Int && t.Nanos == v.Nanos)
		}
	}
	return max(verdictOf(v.Plain() == c.text), unknown)
}
