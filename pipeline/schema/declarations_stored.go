package schema

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// declarations has the last declaration that fitted each column of a topic. It is not changed once it is in use.
type declarations struct {
	sequence int // 0 if none are stored
	columns  map[string]declaration
}

// keptDeclarations is their stored form; see docs/internals/formats/columns.md.
type keptDeclarations struct {
	Version  int                       `json:"version"`
	Sequence int                       `json:"sequence"`
	Fields   []keptField               `json:"fields"`
	Options  map[string]keptConversion `json:"options,omitempty"`
}

type keptConversion struct {
	Epoch          int64            `json:"epoch_ns,omitempty"`
	Zone           string           `json:"zone,omitempty"`
	Round          column.Rounding  `json:"round,omitempty"`
	EmptyAsNull    bool             `json:"empty_as_null,omitempty"`
	CodesAsNumbers bool             `json:"codes_as_numbers,omitempty"`
	DateOrder      column.DateOrder `json:"date_order,omitempty"`
}

func (d *declarations) encode() keptDeclarations {
	var declared []column.Field
	options := map[string]keptConversion{}
	for _, name := range slices.Sorted(maps.Keys(d.columns)) {
		declared = append(declared, column.Field{Name: name, Type: d.columns[name].Type})
		for path, how := range d.columns[name].conversions {
			k := keptConversion{Epoch: int64(how.Epoch), Round: how.Round, EmptyAsNull: how.EmptyIsNull, CodesAsNumbers: how.CodesAreNumbers, DateOrder: how.DateOrder}
			if how.Zone != nil {
				k.Zone = how.Zone.String()
			}
			options[path] = k
		}
	}
	return keptDeclarations{1, d.sequence, keptFields(declared), options}
}

// decodeDeclarations returns nil if the object is corrupt or has another version.
func decodeDeclarations(body []byte) *declarations {
	var k keptDeclarations
	if !unseal(body, "declarations", &k) || k.Version != 1 {
		return nil
	}
	declared, ok := fields(k.Fields)
	if !ok {
		return nil
	}
	conversions := map[string]column.Conversion{}
	for path, o := range k.Options {
		how := column.Conversion{Epoch: time.Duration(o.Epoch), Round: o.Round, EmptyIsNull: o.EmptyAsNull, CodesAreNumbers: o.CodesAsNumbers, DateOrder: o.DateOrder}
		if o.Zone != "" {
			zone, err := time.LoadLocation(o.Zone)
			if err != nil {
				return nil
			}
			how.Zone = zone
		}
		conversions[path] = how
	}
	d := &declarations{k.Sequence, map[string]declaration{}}
	for _, c := range declared {
		d.columns[c.Name] = declarationOf(c, conversions)
	}
	return d
}

// declarations returns the newest stored ones.
func (c columns) declarations(ctx context.Context) (*declarations, error) {
	entries, err := c.bucket.List(ctx, c.declared, "", 0)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return &declarations{columns: map[string]declaration{}}, nil
	}
	return c.readDeclarations(ctx, entries[len(entries)-1].Key)
}

func (c columns) readDeclarations(ctx context.Context, key string) (*declarations, error) {
	body, err := c.bucket.Read(ctx, key)
	if err != nil {
		return nil, err
	}
	d := decodeDeclarations(body)
	if d == nil || object(c.declared, d.sequence) != key {
		return nil, fmt.Errorf("%w: %s is corrupt or was written by a newer version of twgd", errColumns, key)
	}
	return d, nil
}

// declare adds or replaces some declarations, and stores the result if that is a change.
func (c columns) declare(ctx context.Context, have *declarations, current map[string]declaration) (*declarations, error) {
	for {
		next := &declarations{have.sequence, maps.Clone(have.columns)}
		maps.Copy(next.columns, current)
		if c.dry || reflect.DeepEqual(next.encode(), have.encode()) {
			return next, nil
		}
		next.sequence++
		key := object(c.declared, next.sequence)
		body, err := seal("declarations", next.encode())
		if err == nil {
			err = c.bucket.Create(ctx, key, body)
		}
		if err == nil {
			return next, nil
		}
		if errors.Is(err, objstore.ErrExists) {
			have, err = c.readDeclarations(ctx, key)
		}
		if err != nil {
			return nil, err
		}
	}
}
