package postgres

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// encoder returns the encoder for the columns of a relation. key names the table's key, which the relation
// does not show with REPLICA IDENTITY FULL.
func (c *Config) encoder(ctx context.Context, db *catalog.DB, table string, r *pgoutput.Relation, key []string, embed envelope.Embed) (*envelope.Encoder, error) {
	types, err := db.Types(ctx, r.Columns)
	if err != nil {
		return nil, err
	}
	flagged := !r.Full && slices.ContainsFunc(r.Columns, func(column pgoutput.Column) bool { return column.Key })
	columns := make([]envelope.Column, len(r.Columns))
	for i, column := range r.Columns {
		columns[i] = c.field(table, column.Name, types[i], flagged && column.Key || !flagged && slices.Contains(key, column.Name))
	}
	return envelope.New(ctx, table, columns, embed)
}
