//go:build e2e

package main

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/codectest"
	shapes "github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
)

// protobufBatch is the number of distinct orders, which are decoded repeatedly.
const protobufBatch = 10_000

// measureProtobuf compares decoding into columns with dynamicpb, which only builds messages.
func measureProtobuf(_ context.Context, b *bench) error {
	s := codec.Schema{Text: codectest.OrderProto}
	file, errFile := protobuf.Parse(s)
	fields, errFields := protobuf.Format{}.Fields(s)
	shape, _ := new(shapes.Shape).Grow(fields, shapes.Rules{})
	program, err := protobuf.Format{}.Compile(s, shape)
	if err := errors.Join(errFile, errFields, err); err != nil {
		return err
	}
	descriptor, batch, values := file.Lookup("shop.Order"), shapes.NewBatch(shape), make([][]byte, protobufBatch)
	for i, o := range codectest.Orders(protobufBatch) {
		if values[i], err = o.Protobuf(descriptor); err != nil {
			return err
		}
	}
	n := max(b.records/typedShare, protobufBatch)
	var ours, dynamic costs
	pass := func(into *costs, decode func([]byte) error) error {
		c, err := measure(func() (err error) {
			for i := 0; i < n && err == nil; i++ {
				if i%protobufBatch == 0 {
					batch.Truncate(0)
				}
				err = decode(values[i%protobufBatch])
			}
			return err
		})
		*into = append(*into, c)
		return err
	}
	for range b.runs {
		if err := errors.Join(pass(&ours, func(v []byte) error { return program.Append(batch, v) }),
			pass(&dynamic, func(v []byte) error { return proto.Unmarshal(v, dynamicpb.NewMessage(descriptor)) })); err != nil {
			return err
		}
	}
	b.report.add("into columns", "records/CPU-s", ours.perCPUSecond(n))
	b.report.add("dynamicpb", "records/CPU-s", dynamic.perCPUSecond(n))
	b.report.add("into columns / dynamicpb", "ratio", ratios(ours.perCPUSecond(n), dynamic.perCPUSecond(n)), aim{AtLeast: 8})
	return nil
}
