package schema

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// declaration is a column of decode.value.columns, with its options by path.
type declaration struct {
	column.Type
	conversions map[string]column.Conversion
}

func declarationOf(c column.Field, conversions map[string]column.Conversion) declaration {
	d := declaration{c.Type, map[string]column.Conversion{}}
	eachPath(c.Name, c.Type, func(path string) {
		if how, ok := conversions[path]; ok {
			d.conversions[path] = how
		}
	})
	return d
}

// eachPath calls f with the key in Values.Conversions of each scalar in a column.
func eachPath(name string, t column.Type, f func(path string)) {
	if len(t.Fields) == 0 {
		f(name)
	}
	for _, member := range t.Fields {
		eachPath(name+"."+member.Name, member.Type, f)
	}
}

// fitting returns the declarations that the columns of a shape can hold, by column name.
func (v *Values) fitting(shape *column.Shape) map[string]declaration {
	out := map[string]declaration{}
	for _, c := range v.Columns {
		if i := shape.Index(c.Name); i >= 0 && v.holds(shape.Fields[i].Type, c.Type) {
			out[c.Name] = declarationOf(c, v.Conversions)
		}
	}
	return out
}

// inEffect returns v with the earlier declaration in place of each one that waits for a retype, or v itself if there is
// none. Otherwise such a column would act as an undeclared one, and be null for values that it rejected or converted before.
// grown is what shape can become without a retype.
func (v *Values) inEffect(shape, grown *column.Shape, earlier map[string]declaration) *Values {
	out := v
	for n, c := range v.Columns {
		old, declared := earlier[c.Name]
		i := shape.Index(c.Name)
		if !declared || i < 0 || v.holds(grown.Fields[i].Type, c.Type) || !v.holds(shape.Fields[i].Type, old.Type) {
			continue
		}
		if out == v {
			out = new(*v)
			out.Columns, out.Conversions = slices.Clone(v.Columns), map[string]column.Conversion{}
			out.XML.Columns = out.Columns
			maps.Copy(out.Conversions, v.Conversions)
		}
		out.Columns[n].Type = old.Type
		eachPath(c.Name, c.Type, func(path string) { delete(out.Conversions, path) })
		maps.Copy(out.Conversions, old.conversions)
	}
	return out
}

// InEffect returns the Values by which a topic is decoded. That is v itself, unless an edited declaration waits for a retype.
// Of a recreated topic, the first incarnation with such a column counts.
func (v *Values) InEffect(ctx context.Context, topic string) (*Values, error) {
	if len(v.Columns) == 0 || v.Bucket == nil {
		return v, nil
	}
	anyID := columnsOf(v.Bucket, v.Stream, record.Partition{Topic: topic}).declared
	entries, err := v.Bucket.List(ctx, anyID[:strings.LastIndexByte(anyID, '~')+1], "", 0)
	if err != nil {
		return nil, fmt.Errorf("list the declarations of topic %s: %w", topic, err)
	}
	var folders []string
	for _, e := range entries {
		folders = append(folders, path.Base(path.Dir(e.Key)))
	}
	for _, folder := range slices.Compact(folders) {
		c := columnsIn(v.Bucket, v.Stream, folder)
		shape, ofShape := c.newest(ctx)
		stored, err := c.declarations(ctx)
		if err := errors.Join(ofShape, err); err != nil {
			return nil, fmt.Errorf("read the declarations of topic %s: %w", topic, err)
		}
		if out := v.inEffect(shape, widened(shape, v.Columns), stored.columns); out != v {
			return out, nil
		}
	}
	return v, nil
}

// applyDeclarations sets t.values for the topic's current columns, and stores the declarations that fit them.
func (d *BatchDecoder) applyDeclarations(ctx context.Context, kept columns, t *topic, mayGrow bool) (err error) {
	if len(d.Columns) == 0 {
		return nil
	}
	if t.declared == nil {
		if t.declared, err = kept.declarations(ctx); err != nil {
			return err
		}
	}
	stored, err := kept.declare(ctx, t.declared, d.fitting(t.shape))
	if err != nil {
		return err
	}
	t.declared = stored
	grown := t.shape
	if mayGrow {
		grown = widened(t.shape, d.Columns)
	}
	t.values = d.inEffect(t.shape, grown, t.declared.columns)
	return nil
}

// valuesOf returns the Values by which a topic is decoded.
func (d *BatchDecoder) valuesOf(t *topic) *Values {
	if t.values == nil {
		return d.Values
	}
	return t.values
}
