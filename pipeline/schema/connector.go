package schema

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// This file has the effects of Values.Connector that do not depend on a single Avro schema.

// inferLikeIceberg returns the fields that the Iceberg connector would add for some JSON objects. Whole numbers are
// integers, and arrays of scalars are lists. Unlike in the connector, objects stay JSON.
func (v *Values) inferLikeIceberg(objects [][]byte) (fields []column.Field) {
	format := json.Format{Times: v.InferTimes}
	for _, f := range format.Infer(objects) {
		elements, onlyArrays := elementsOf(f, objects)
		if onlyArrays {
			element := format.Infer(elements)
			if len(element) == 0 { // a later value may show the type
				continue
			}
			if element[0].Type.Kind != column.JSON {
				f.Type = column.ListOf(element[0].Type)
			}
		}
		fields = append(fields, f)
	}
	return fields
}

// CutsTimes reports whether undeclared timestamp columns of JSON drop the digits beyond microseconds.
func (v *Values) CutsTimes() bool { return v.InferTimes || v.Connector == avro.IcebergSink }

// elementsOf returns the elements of a field's arrays, each as the only member of an object. onlyArrays is false if
// the field has other values than arrays and null.
func elementsOf(f column.Field, objects [][]byte) (elements [][]byte, onlyArrays bool) {
	if f.Type.Kind != column.JSON {
		return nil, false
	}
	for _, value := range memberValues(objects, f.Name) {
		if value[0] != '[' && value[0] != 'n' {
			return nil, false
		}
		for element := range json.Elements(value) {
			elements = append(elements, fmt.Appendf(nil, `{"element":%s}`, element))
		}
	}
	return elements, true
}

// keepsAbsent reports whether a record leaves the fields unchanged that its schema lacks, as the upserts of a JDBC sink do.
func (v *Values) keepsAbsent() bool {
	return v.Unwrap.Replica && (v.Connector == avro.JDBCSink || v.Connector == avro.DebeziumJDBCSink)
}

// absentFields returns the columns of a topic for which a writer has no field.
func absentFields(shape *column.Shape, writer []column.Field) (names []string) {
	places := column.Match(shape.Fields, writer)
	for i, f := range shape.Fields {
		if !slices.Contains(places, i) && f.Name != column.Extra && f.Name != column.RecordType {
			names = append(names, f.Name)
		}
	}
	return names
}

// KeptIfAbsent returns the fields of a topic that keep their values in a replica if a record's schema lacks them.
func (v *Values) KeptIfAbsent(ctx context.Context, topic string) (names []string, _ error) {
	if !v.keepsAbsent() {
		return nil, nil
	}
	shapes, err := v.shapesOf(ctx, topic)
	for _, shape := range shapes {
		names = append(names, absentFields(shape, nil)...)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// shapesOf returns the newest columns of each topic that has had a name.
func (v *Values) shapesOf(ctx context.Context, topic string) (shapes []*column.Shape, _ error) {
	if v.Bucket == nil {
		return nil, nil
	}
	anyID := columnsOf(v.Bucket, v.Stream, record.Partition{Topic: topic}).dir
	entries, err := v.Bucket.List(ctx, anyID[:strings.LastIndexByte(anyID, '~')+1], "", 0)
	if err != nil {
		return nil, fmt.Errorf("list the columns of topic %s: %w", topic, err)
	}
	var folders []string
	for _, e := range entries {
		folders = append(folders, path.Base(path.Dir(e.Key)))
	}
	for _, folder := range slices.Compact(folders) {
		shape, err := columnsIn(v.Bucket, v.Stream, folder).newest(ctx)
		if err != nil {
			return nil, fmt.Errorf("read the columns of topic %s: %w", topic, err)
		}
		shapes = append(shapes, shape)
	}
	return shapes, nil
}
