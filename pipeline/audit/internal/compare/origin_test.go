package compare

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

func TestFlattenedRowsTellTheirOriginByTheirAddedFields(t *testing.T) {
	unmarked := Origin{Table: UnnamedTable, Stage: Unmarked}
	routed := datum.OfMembers([]datum.Value{datum.OfText("sh1").Named("__dbz__physicalTableIdentifier")})
	for name, c := range map[string]struct {
		row     map[string]string
		key     datum.Value
		headers []record.Header
		want    Origin
	}{
		"a plain row":               {row: map[string]string{"op": "r", column.RecordType: "shop.Order"}},
		"Debezium's name in Avro":   {row: map[string]string{column.RecordType: "mysql.shop.orders.Value"}, want: unmarked},
		"a marker of deletes":       {row: map[string]string{"__deleted": "false"}, want: unmarked},
		"a mark without operation":  {row: map[string]string{"__source_snapshot": "first"}, want: unmarked},
		"a mark outside a snapshot": {row: map[string]string{"__op": "u", "__source_snapshot": "last"}, want: Origin{Table: UnnamedTable, Flattened: true}},
		"an update without a mark":  {row: map[string]string{"__op": "u"}, want: Origin{Table: UnnamedTable, Flattened: true}},
		"a read without a mark":     {row: map[string]string{"__op": "r"}, want: unmarked},
		"Debezium's headers":        {row: map[string]string{"id": "1"}, headers: []record.Header{{Key: "__debezium.context.taskId"}}, want: unmarked},
		"short names":               {row: map[string]string{"__op": "r", "__snapshot": "last", "__table": "a"}, want: Origin{UnnamedTable + "a", LastInSnapshot, true, true}},
		"a router's key":            {row: map[string]string{"__op": "r", "__source_snapshot": "first"}, key: routed, want: Origin{UnnamedTable + "sh1", FirstInSnapshot, false, true}},
	} {
		var fields []field
		for name, text := range c.row {
			fields = append(fields, field{Value: datum.OfText(text).Named(name)})
		}
		if got := flattenedOrigin(fields, c.key, c.headers, schema.Unwrapping{}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
