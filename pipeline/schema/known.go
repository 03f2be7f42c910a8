package schema

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// NeedsRegistry reports whether decoding a record may contact a registry.
func (c *Config) NeedsRegistry() bool { return c.Value.Registry != "" || c.Key.Registry != "" }

// Known is like Preview, but contacts a registry only if online is set. settled is false if the columns are
// a guess: they depend on records or on a registry's schema, and none has been seen.
func (c *Config) Known(ctx context.Context, raw objstore.Bucket, stream string, p record.Partition, online bool) (_ *column.Shape, settled bool, _ error) {
	v := c.Values(raw, stream)
	value, err := v.known(ctx, &c.Value, p, online)
	if err != nil {
		return nil, false, err
	}
	key := knownColumns{fixed: true}
	if v.Key != nil {
		if key, err = v.Key.known(ctx, &c.Key, p, online); err != nil {
			return nil, false, fmt.Errorf("key: %w", err)
		}
	}
	settled = (online || !c.NeedsRegistry()) && (value.stored || value.fixed && (key.fixed || key.stored))
	return v.extend(value.shape, key.shape), settled, nil
}

type knownColumns struct {
	shape  *column.Shape
	stored bool // records have been decoded
	fixed  bool // the configuration or a schema names all of them
}

func (v *Values) known(ctx context.Context, c *ValueConfig, p record.Partition, online bool) (k knownColumns, err error) {
	if k.shape, err = columnsOf(v.Bucket, v.Stream, p).newest(ctx); err != nil {
		return k, err
	}
	if k.stored = begun(k.shape); c.Registry != "" && !online {
		return k, nil
	}
	if k.shape, err = v.preview(ctx, c, p); err != nil {
		return k, err
	}
	if c.Registry != "" {
		k.fixed = begun(k.shape)
	} else {
		k.fixed = c.needsSchemaFile() || !c.Infers() && !c.embedded && c.Unwrap == ""
	}
	return k, nil
}
