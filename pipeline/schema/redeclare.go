package schema

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	planner "github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Redeclare gives the stored columns of all topics their declared types, adds the declared ones that a decoder would add,
// and returns what has changed. Existing decoders and rows stay as they are.
func (v *Values) Redeclare(ctx context.Context) (changed []planner.Column, err error) {
	if v.Key != nil {
		changed, err = v.Key.Redeclare(ctx)
	}
	if err != nil || len(v.Columns) == 0 {
		return changed, err
	}
	entries, err := v.Bucket.List(ctx, v.Stream+"/_columns/", "", 0)
	if err != nil {
		return nil, fmt.Errorf("list the stored columns: %w", err)
	}
	var folders []string
	for _, e := range entries {
		folders = append(folders, path.Base(path.Dir(e.Key)))
	}
	adds, err := v.addsDeclared(ctx)
	if err != nil {
		return nil, err
	}
	for _, folder := range slices.Compact(folders) {
		more, err := v.redeclareTopic(ctx, folder, adds)
		if err != nil {
			return nil, err
		}
		changed = append(changed, more...)
	}
	return changed, nil
}

// addsDeclared reports whether a declaration alone makes a column. With a schema, that must also have the field.
func (v *Values) addsDeclared(ctx context.Context) (bool, error) {
	if v.Evolve != "add" || v.Registry != "" {
		return false, nil
	}
	s, unusable := v.Source.Schema(ctx, Ref{})
	adds := unusable == nil && v.Unwrap.schemaless(s)
	err := v.EachStored(ctx, func(s Schema) { adds = adds && v.Unwrap.schemaless(s) })
	return adds, err
}

func (v *Values) redeclareTopic(ctx context.Context, folder string, adds bool) ([]planner.Column, error) {
	stored := columnsIn(v.Bucket, v.Stream, folder)
	topic, _, _ := strings.Cut(folder, "~")
	for {
		have, err := stored.newest(ctx)
		if err != nil {
			return nil, err
		}
		fields, changed := v.redeclared(topic, have, adds)
		if len(changed) == 0 {
			return nil, nil
		}
		if err := stored.create(ctx, stored.dir, &column.Shape{Version: have.Version + 1, Fields: fields}); !errors.Is(err, objstore.ErrExists) {
			return changed, err
		}
	}
}

func (v *Values) redeclared(topic string, have *column.Shape, adds bool) (_ []column.Field, changed []planner.Column) {
	for _, c := range v.Columns {
		i := have.Index(c.Name)
		if i >= 0 {
			c.Type = v.WithGained(c.Type, have.Fields[i].Type)
		}
		edit := planner.Column{Topic: topic, Name: c.Name, OfKey: v.keys, To: TypeName(c.Type)}
		grown, _ := have.Grow([]column.Field{c}, column.Rules{Reserved: v.reserved, MaxColumns: v.MaxColumns})
		switch {
		case i < 0 && (!adds || grown.Index(c.Name) < 0), i >= 0 && SameType(have.Fields[i].Type, c.Type):
			continue
		case i < 0:
		case SameType(grown.Fields[i].Type, c.Type):
			edit.From, edit.Widens = TypeName(have.Fields[i].Type), true
		default:
			edit.From, grown = TypeName(have.Fields[i].Type), retyped(have, i, c.Type)
		}
		have, changed = grown, append(changed, edit)
	}
	return have.Fields, changed
}
