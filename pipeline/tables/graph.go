package tables

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// Graph is the tables of one stream in one process. It is safe for concurrent use once its taps are made.
type Graph struct {
	Definitions
	bucket   objstore.Bucket
	readOnly bool
	taps     []*Tap
	outline  func() []Status

	plans       sync.Map // hash → *plan
	storedPlans sync.Map // hash → true
	shared      sharing
	runs        runs
	functions   functions
	lookups     lookups

	mu      sync.Mutex
	shapes  map[string]*column.Shape // by their fields
	closers []io.Closer
}

// New does no I/O. bucket is raw's, and may be nil for a graph that is only tried. A read-only graph
// records no plans.
func New(d Definitions, bucket objstore.Bucket, readOnly bool) *Graph {
	g := &Graph{Definitions: d, bucket: bucket, readOnly: readOnly, shapes: map[string]*column.Shape{}}
	g.outline = sync.OnceValue(g.describeTables)
	return g
}

// Close releases the graph's functions.
func (g *Graph) Close() (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.closers {
		err = errors.Join(err, c.Close())
	}
	g.closers = nil
	return err
}

// shapeOf returns the one shape with these fields. Sinks compare shapes by identity, and get rows that
// the workers of other sinks have computed.
func (g *Graph) shapeOf(fields []column.Field, version int) *column.Shape {
	key, err := json.Marshal(fields)
	if err != nil {
		panic(err) // fields have only strings, numbers and other fields
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shapes[string(key)] == nil {
		g.shapes[string(key)] = &column.Shape{Version: max(version, len(g.shapes)+1), Fields: fields}
	}
	return g.shapes[string(key)]
}

// compile checks a node against the shape of its input.
func (g *Graph) compile(n node, in *column.Shape, inIndexed bool, functions []sql.Function, lookups ...*sql.Lookup) (*sql.Program, *column.Shape, error) {
	keys, err := g.secretsOf(n.storedTable)
	if err != nil {
		return nil, nil, err
	}
	program, err := n.query.WithSecrets(keys).Compile(in.Fields, inIndexed, functions, lookups...)
	if err != nil {
		return nil, nil, tableError(n.Name, err)
	}
	program.Options = n.options
	return program, g.shapeOf(program.Fields(), in.Version), nil
}

// Shape returns the columns that the tap's sink gets with the configured plan, if the stream's values have
// these. A mistake in a query is a *TableError.
func (t *Tap) Shape(ctx context.Context, shape *column.Shape) (*column.Shape, error) {
	shape, _, err := t.compile(ctx, shape)
	return shape, err
}

// compile is Shape, and also returns the first absent field as a *TableError.
func (t *Tap) compile(ctx context.Context, shape *column.Shape) (_ *column.Shape, absent, _ error) {
	if t.plan == nil {
		return shape, nil, nil
	}
	indexed := false
	for _, n := range t.plan.nodes {
		functions, err := t.graph.functionsOf(ctx, n)
		var lookups []*sql.Lookup
		var program *sql.Program
		if err == nil {
			lookups, err = t.graph.lookupsOf(ctx, n)
		}
		if err == nil {
			program, shape, err = t.graph.compile(n, shape, indexed, functions, lookups...)
		}
		if indexed = n.indexed; err != nil {
			return nil, nil, err
		} else if absent == nil {
			absent = tableError(n.Name, program.FirstAbsent())
		}
	}
	return shape, absent, nil
}

// TypeName returns the SQL name of a column's type.
func TypeName(t column.Type) string { return sql.TypeName(t) }
