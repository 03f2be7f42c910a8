package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/sinks"
)

// This file computes one column of a plan from a stored value, without the record.

// nodesFor returns the nodes of a plan, reduced to the expressions of one column. It returns false if that is impossible.
func (g *Graph) nodesFor(ctx context.Context, p *plan, name string) (nodes []node, ok bool, _ error) {
	columns := []string{name}
	for i := len(p.nodes) - 1; i >= 0 && len(columns) > 0; i-- {
		n := p.nodes[i]
		lookups, err := g.lookupsOf(ctx, n)
		if err != nil {
			return nil, false, err
		}
		n.query, columns, ok = n.query.Only(columns, lookups)
		if !ok {
			return nil, false, nil
		}
		nodes = slices.Insert(nodes, 0, n)
	}
	return nodes, ok, nil
}

// maskProgram runs the result of nodesFor on one value at a time.
type maskProgram struct {
	decode func(value []byte) error // appends to input
	topic  string
	input  *column.Batch
	stages []compiled
	null   *column.Column // has one null of the result's type
}

// compileMask is the value of ability.MaskedColumn.Compile.
func (g *Graph) compileMask(ctx context.Context, nodes []node, topic string, field column.Field) (ability.MaskFunc, error) {
	// The stream's column options are left out, because they describe records and not stored values.
	extra := column.Field{Name: column.Extra, Type: column.Type{Kind: column.JSON}}
	shape := &column.Shape{Fields: []column.Field{field, extra}}
	decoder, err := jsoncodec.Format{Columns: []column.Field{field}, Others: jsoncodec.Extra}.Compile(codec.Schema{}, shape)
	if err != nil {
		return nil, err
	}
	m := &maskProgram{topic: topic, input: column.NewBatch(shape)}
	name := column.AppendQuoted(nil, []byte(field.Name))
	m.decode = func(value []byte) error {
		return decoder.Append(m.input, fmt.Appendf(nil, "{%s:%s}", name, withExponent(value, field.Type.Kind)))
	}
	for _, n := range nodes {
		functions, err := g.functionsOf(ctx, n)
		if err != nil {
			return nil, err
		}
		var program *sql.Program
		program, shape, err = g.compile(n, shape, false, functions)
		if err != nil {
			return nil, err
		}
		m.stages = append(m.stages, compiled{Program: program, shape: shape, out: column.NewBatch(shape)})
	}
	if len(shape.Fields) == 0 {
		return nil, &sinks.Error{Kind: sinks.Blocked, Reason: "the column has no type until its field arrives"}
	}
	m.null = column.New(shape.Fields[0].Type)
	m.null.AppendNull()
	return func(value []byte) (column.Value, error) { return m.run(ctx, value) }, nil
}

// withExponent spells a stored float with an exponent. The decoder would refuse a large one as an integer that it must round.
func withExponent(value []byte, kind column.Kind) []byte {
	bits := map[column.Kind]int{column.Float32: 32, column.Float64: 64}[kind]
	if bits == 0 {
		return value
	}
	f, err := strconv.ParseFloat(string(value), bits)
	if err != nil { // it is null, or a text such as "NaN"
		return value
	}
	return strconv.AppendFloat(nil, f, 'e', -1, bits)
}

// run implements ability.MaskFunc. Like a query, it reads a value that does not fit the field as null.
func (m *maskProgram) run(ctx context.Context, value []byte) (column.Value, error) {
	m.input.Truncate(0)
	if m.decode(value) != nil {
		m.input.Truncate(0)
		if err := m.decode([]byte("null")); err != nil {
			return column.Value{}, err
		}
	}
	rows := sql.Rows{Partition: record.Partition{Topic: m.topic}, Records: []record.Record{{Value: value}}, Values: m.input}
	for _, stage := range m.stages {
		stage.out.Truncate(0)
		result, err := stage.Run(ctx, rows, stage.out)
		if errors.Is(err, sql.ErrTooLarge) || err == nil && len(result.Failures) > 0 {
			return m.null.Value(0), nil
		} else if err != nil {
			return column.Value{}, err
		}
		rows = result.Rows
	}
	return rows.Values.Column(0).Value(0), nil
}
