package datafile

import (
	"context"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// RecordIDs reads a column of record ids in any of their encodings. A cell that is no id becomes the zero id.
func RecordIDs(g *file.RowGroupReader, leaf int) ([]record.ID, error) {
	if g.NumRows() > maxValues {
		return nil, errRows
	}
	ids := make([]record.ID, g.NumRows())
	if leaf < 0 {
		return ids, nil
	}
	return ids, accessTo(g, leaf).plain(g, leaf, func(row int, value []byte) {
		if len(value) == len(record.ID{}) {
			ids[row] = record.ID(value)
		} else {
			ids[row], _ = record.ParseID(string(value))
		}
	})
}

// idEncoding is what distinguishes the bytes of two columns of record ids.
type idEncoding struct{ fixed, text bool }

func idEncodingOf(c *schema.Column) idEncoding {
	return idEncoding{c.PhysicalType() == parquet.Types.FixedLenByteArray, c.LogicalType().Equals(schema.StringLogicalType{})}
}

// Conform gives the Parquet file in a spool the schema to, which may differ from its own in names, field ids
// and the encoding of record ids. That encoding differs only if the table was created after the rows were encoded.
func (r Rewriter) Conform(ctx context.Context, s *Spool, encoded, to *schema.Schema) error {
	leaf := encoded.ColumnIndexByName(mapping.RecordID)
	if leaf < 0 {
		return s.Relabel(to)
	}
	in, err := s.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	want := idEncodingOf(to.Column(leaf))
	if idEncodingOf(in.MetaData().Schema.Column(leaf)) == want {
		return s.Relabel(to)
	}
	l := unchanged(to)
	l.sources[leaf] = convertedIDs(leaf, want)
	return r.rewrite(ctx, []Input{{File: in}}, l, 1, func(_ int, out *Spool) error {
		*s, *out = *out, *s
		return nil
	})
}

// convertedIDs copies a column of record ids in another encoding.
func convertedIDs(leaf int, as idEncoding) source {
	return func(p part, g *file.RowGroupReader, to map[int32]file.ColumnChunkWriter) error {
		ids, err := RecordIDs(g, leaf)
		if err != nil {
			return err
		}
		if as.fixed {
			return scatterValues(encodeIDs[parquet.FixedLenByteArray](ids, as), p.route, to)
		}
		return scatterValues(encodeIDs[parquet.ByteArray](ids, as), p.route, to)
	}
}

func encodeIDs[T ~[]byte](ids []record.ID, as idEncoding) []T {
	values := make([]T, len(ids))
	for i := range ids {
		if values[i] = ids[i][:]; as.text {
			values[i] = T(ids[i].String())
		}
	}
	return values
}
