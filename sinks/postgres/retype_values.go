package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// PostgreSQL's casts guess time zones and the order of dates, read "now" as a time, and know no column options.
// The decoder therefore converts the distinct values of a column, and ALTER TABLE looks up the results.
const (
	// convertedTable has a row for each stored value that the new type can hold.
	convertedTable = "pg_temp._twg_conversions"
	// convertedFunc reads that table, because a USING clause cannot have a subquery.
	convertedFunc = "pg_temp._twg_converted"

	dropConversions = "DROP FUNCTION IF EXISTS " + convertedFunc + "(jsonb); DROP TABLE IF EXISTS " + convertedTable + "; "
)

// jsonSQL is the column's value as a JSON record would have it.
func (c retyping) jsonSQL() string {
	return cmp.Or(c.source, toJSONSQL(quote(c.column.name), c.column.sqlType))
}

// toJSONSQL converts an expression of an SQL type to the form that its value has in a JSON record.
func toJSONSQL(expression, sqlType string) string {
	if sqlType == "bytea" {
		return `to_jsonb(replace(encode(` + expression + `, 'base64'), E'\n', ''))`
	}
	return "to_jsonb(" + expression + ")"
}

// beginConversion begins a transaction that may take long, reaches all rows, and prints values exactly.
func beginConversion(timeout time.Duration) []statement {
	return append(beginErase(timeout), sql("SET LOCAL extra_float_digits = 3"), sql("SET LOCAL TimeZone = 'UTC'"), sql("SET LOCAL DateStyle = 'ISO'"))
}

// convertValues creates convertedTable and convertedFunc, and reports whether it knows that every value was converted. The caller
// has locked the table, and drops the function before it commits.
// If convert is nil, as for a caller other than the pipeline, it uses PostgreSQL's casts.
func (s *session) convertValues(ctx context.Context, c retyping, kind column.Kind, convert ability.ValueConverter) (complete bool, _ error) {
	err := s.exec(ctx, "CREATE TABLE "+convertedTable+" (_twg_stored text, _twg_new "+homes[kind].sqlType+") ON COMMIT DROP")
	switch {
	case err != nil:
	case convert == nil:
		err = s.castValues(ctx, c)
	default:
		complete, err = s.decodeValues(ctx, c, kind, convert)
	}
	if err != nil {
		return false, err
	}
	// Unlike a B-tree, a hash index takes values of any length.
	return complete, s.execLong(ctx, fmt.Sprintf("CREATE INDEX ON %[1]s USING hash (_twg_stored); ANALYZE %[1]s; "+
		"CREATE FUNCTION %[2]s(jsonb) RETURNS %[3]s LANGUAGE sql STABLE STRICT AS 'SELECT _twg_new::%[3]s FROM %[1]s WHERE _twg_stored = $1::text'",
		convertedTable, convertedFunc, c.to))
}

// castValues fills convertedTable with the values that a cast to the new type and back leaves equal.
func (s *session) castValues(ctx context.Context, c retyping) error {
	return s.execLong(ctx, "DO "+literal(fmt.Sprintf(`DECLARE _twg record; BEGIN
		FOR _twg IN SELECT DISTINCT %[1]s::text AS stored, %[2]s AS v FROM %[3]s LOOP BEGIN
			INSERT INTO %[4]s SELECT _twg.stored, _twg.v::text::%[5]s WHERE _twg.v::text::%[5]s::text::%[6]s = _twg.v;
		EXCEPTION WHEN data_exception THEN NULL; END; END LOOP; END`,
		c.jsonSQL(), quote(c.column.name), c.table.name.sql(), convertedTable, c.to, c.column.sqlType)))
}

// decodeValues fills convertedTable with the results of convert, and reports whether it has accepted every value.
func (s *session) decodeValues(ctx context.Context, c retyping, kind column.Kind, convert ability.ValueConverter) (complete bool, _ error) {
	err := s.exec(ctx, "DECLARE _twg_values NO SCROLL CURSOR FOR SELECT DISTINCT "+c.jsonSQL()+"::text FROM "+c.table.name.sql()+
		" WHERE "+c.jsonSQL()+" IS NOT NULL AND "+cmp.Or(c.where, "true"))
	if err != nil {
		return false, err
	}
	complete = true
	for {
		rows, err := s.scan(ctx, sql("FETCH 1000 FROM _twg_values"))
		if err != nil {
			return false, err
		}
		if len(rows) == 0 {
			break
		}
		data := convertedRows(rows, kind, convert)
		converted, err := s.copyIn(ctx, "COPY "+convertedTable+" FROM STDIN (FORMAT binary)", bytes.NewReader(data), int64(len(data)))
		if err != nil {
			return false, err
		}
		complete = complete && converted == int64(len(rows))
	}
	return complete, s.exec(ctx, "CLOSE _twg_values")
}

// convertedRows returns the rows of convertedTable for some stored values, in the binary format of COPY.
func convertedRows(stored [][][]byte, kind column.Kind, convert ability.ValueConverter) []byte {
	data := bytes.Clone(copyHeader)
	for _, row := range stored {
		value, fits := convert(row[0])
		if !fits {
			continue
		}
		data = binary.BigEndian.AppendUint16(data, 2)
		data = appendBytes(data, row[0])
		data = appendTyped(data, homes[kind].takes[0], value, &document{kind: kind})
	}
	return append(data, copyTrailer...)
}

// restoreMisfits moves the values that an earlier type could not hold back into their column, once that has the new type.
func (s *session) restoreMisfits(ctx context.Context, c retyping, kind column.Kind) error {
	convert := ability.ConverterOf(ctx)
	if convert == nil || c.table.others[column.Extra].sqlType != "jsonb" {
		return nil
	}
	c.source = "(_extra -> " + literal(c.field) + ")"
	if err := s.exec(ctx, dropConversions); err != nil {
		return err
	}
	if _, err := s.convertValues(ctx, c, kind, convert); err != nil {
		return err
	}
	return s.execLong(ctx, fmt.Sprintf("UPDATE %s SET %[2]s = _twg_new::%[6]s, _extra = nullif(_extra - %[3]s, '{}') FROM %s WHERE %[2]s IS NULL AND _twg_stored = %[5]s::text AND %[7]s",
		c.table.name.sql(), quote(c.column.name), literal(c.field), convertedTable, c.jsonSQL(), c.to, cmp.Or(c.where, "true")))
}

// restoreSpans is restoreMisfits for the times outside a day, which the decoder leaves to a sink with an interval column.
func (s *session) restoreSpans(ctx context.Context, c retyping) error {
	if c.to != intervalType || c.table.others[column.Extra].sqlType != "jsonb" {
		return nil
	}
	return s.execLong(ctx, fmt.Sprintf("UPDATE %s SET %[2]s = (_extra ->> %[3]s)::interval, _extra = nullif(_extra - %[3]s, '{}') WHERE %[2]s IS NULL AND (_extra -> %[3]s)::text ~ %s",
		c.table.name.sql(), quote(c.column.name), literal(c.field), literal(span.String())))
}
