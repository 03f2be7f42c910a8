package column

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

func appendRandomValue(c *Column, r *rand.Rand, nulls bool) {
	if nulls && r.IntN(4) == 0 {
		c.AppendNull()
		return
	}
	switch c.typ.Kind {
	case Bool:
		c.AppendBool(r.IntN(2) == 0)
	case Int32:
		c.AppendInt32(r.Int32())
	case Int64:
		c.AppendInt64(r.Int64())
	case Float32:
		c.AppendFloat32(r.Float32())
	case Float64:
		c.AppendFloat64(r.Float64())
	case Decimal:
		c.AppendDecimal(Int128From(r.Int64()))
	case UUID:
		c.AppendUUID([16]byte{1: byte(r.Int()), 15: byte(r.Int())})
	case Text:
		c.AppendBytes(fmt.Append(nil, r.Int64())[:r.IntN(5)])
	case Struct:
		for _, child := range c.children {
			appendRandomValue(child, r, nulls)
		}
		c.End()
	default:
		for range r.IntN(3) {
			for k, child := range c.children {
				appendRandomValue(child, r, nulls && k == len(c.children)-1)
			}
		}
		c.End()
	}
}

func TestTake(t *testing.T) {
	scalars := Type{Kind: Struct}
	for _, kind := range []Kind{Bool, Int32, Int64, Float32, Float64, Decimal, UUID, Text} {
		scalars.Fields = append(scalars.Fields, Field{Name: kind.String(), Type: Type{Kind: kind}})
	}
	typ := Type{Kind: Struct, Fields: []Field{{Name: "s", Type: scalars}, {Name: "l", Type: ListOf(ListOf(scalars))}, {Name: "m", Type: MapOf(scalars)}}}
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		to, bound := New(typ), int64(0)
		var want []string
		for range 3 {
			from, nulls := New(typ), r.IntN(2) == 0
			for range 4 {
				appendRandomValue(from, r, nulls)
			}
			rows, alone := make([]int32, r.IntN(4)), int64(0)
			for i := range rows {
				if rows[i] = r.Int32N(5) - 1; rows[i] < 0 {
					want = append(want, "null")
				} else {
					want = append(want, string(from.Value(int(rows[i])).AppendJSON(nil)))
				}
				alone += from.SizeOf(rows[i : i+1])
			}
			if bound += alone; from.SizeOf(rows) != alone {
				t.Fatalf("rows %v have the size %d together, and %d one by one", rows, from.SizeOf(rows), alone)
			}
			to.Take(from, rows)
		}
		empty, _ := New(typ).size()
		if used, _ := to.size(); to.Rows() != len(want) || used > empty+bound {
			t.Fatalf("%d rows take %d bytes; want %d rows of at most %d", to.Rows(), used-empty, len(want), bound)
		}
		for i := range want {
			if got := string(to.Value(i).AppendJSON(nil)); got != want[i] {
				t.Fatalf("row %d is %s, want %s", i, got, want[i])
			}
		}
	}
}

func TestAppendNullsEqualsSingleNulls(t *testing.T) {
	scalars := Type{Kind: Struct}
	for _, kind := range []Kind{Bool, Int32, Int64, Float32, Float64, Decimal, UUID, Text} {
		scalars.Fields = append(scalars.Fields, Field{Name: kind.String(), Type: Type{Kind: kind}})
	}
	typ := Type{Kind: Struct, Fields: []Field{{Name: "s", Type: scalars}, {Name: "l", Type: ListOf(scalars)}, {Name: "m", Type: MapOf(scalars)}}}
	for seed := range uint64(100) {
		fill := func(appendNulls func(c *Column, n int)) *Column {
			c, r := New(typ), rand.New(rand.NewPCG(seed, 2))
			for range 5 {
				appendRandomValue(c, r, seed%2 == 0)
				appendRandomValue(c, r, false)
				c.Truncate(c.Rows() - 1) // leaves a value in the spare capacity
				appendNulls(c, r.IntN(4))
			}
			return c
		}
		want := fill(func(c *Column, n int) {
			for range n {
				c.AppendNull()
			}
		})
		if got := fill((*Column).AppendNulls); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: the columns differ", seed)
		}
	}
}
