//go:build e2e

package e2e

import (
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestValidateComparesRecordsWithAPostgresTable_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	harness.Exec(t, dsn, "CREATE TABLE orders (id int PRIMARY KEY, name text NOT NULL, at timestamptz)")
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = debeziumDecoding
		s.Sinks = []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest"}}}
	})
	b.expect(0, "", "validate", "--connect") // the fields of the keys are not known yet
	b.Send(changeEvent(1, `"title":"a"`))
	b.expect(1, "column name", "validate", "--connect")
	b.Send(changeEvent(2, `"name":"b","at":"2024-01-01T00:00:00Z"`))
	withSchema := changeEvent(3, `"name":"c"`)
	withSchema.Key = []byte(`{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":3}}`)
	b.Send(withSchema)
	b.expect(0, "", "validate", "--connect")
	b.expect(0, "2 rows written, 1 record rejected", "run", "--once")
}

func TestValidateFindsAColumnThatHoldsNoValue_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	harness.Exec(t, dsn, "CREATE TABLE orders (id bigint PRIMARY KEY, at timestamptz, _extra jsonb)")
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer", "infer_from_tables": true, "unwrap": "debezium"}, "key": debeziumDecoding["key"]}
		s.Sinks = []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: dsn, Table: "orders", Rows: "typed", Keep: "latest"}}}
	})
	b.Send(changeEvent(1, `"at":1700000000`))
	b.expect(1, "can hold none of the sampled values of field at", "validate", "--connect")
	b.Send(changeEvent(2, `"at":"2024-01-01T00:00:00Z"`))
	b.expect(0, "", "validate", "--connect")
}
