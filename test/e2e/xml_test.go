//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed xml_documents.py
var xmlDocuments string

// TestXML_Long compares Postgres with what Python's parser reads, and Parquet with the audit's own parser.
func TestXML_Long(t *testing.T) {
	t.Parallel()
	var documents []struct {
		Bytes []byte
		Row   map[string]any // nil if Python refuses the document
	}
	harness.Must(t, servers.PythonJSON(t.Context(), xmlDocuments, nil, &documents))
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "xml", "others": "infer",
			"columns": map[string]string{"id": "bigint", "total": "decimal(9,2)", "currency": "text", "skus": "json"},
			"xml": map[string]any{"paths": map[string]string{"currency": "total/@currency", "skus": "lines/line/@sku"},
				"namespaces": map[string]string{"tax": "urn:example:tax"}, "repeated": []string{"line"}}}}
		typedSinks(s, "file://"+harness.Dir(t), dsn)
	})
	var records []harness.Record
	var want []map[string]any
	for _, d := range documents {
		if records = append(records, harness.Record{Value: d.Bytes}); d.Row != nil {
			want = append(want, d.Row)
		}
	}
	b.Send(records...)
	b.node.Start()
	b.complete(b.Count())
	b.stop()

	rows := harness.Query[string](t, dsn, `select (select jsonb_object_agg(key, value) from jsonb_each(to_jsonb(typed))
		where key !~ '^(__kafka|_twg)_' and value <> 'null')::text from typed order by __kafka_offset`)
	if len(rows) != len(want) || len(want) < 200 || len(want) == len(documents) {
		t.Fatalf("%d rows; Python reads %d of %d documents", len(rows), len(want), len(documents))
	}
	for i, text := range rows {
		var got map[string]any
		if harness.Must(t, json.Unmarshal([]byte(text), &got)); !reflect.DeepEqual(got, want[i]) {
			t.Fatalf("row %d is\n%v\nwant\n%v", i, got, want[i])
		}
	}
	asks(t, b.node, 0, " 0 differences", "audit", "--values")
	asks(t, b.node, 3, "1 record would be removed", "forget", "--where", "id=7") // the malformed documents cannot be searched

	harness.Exec(t, dsn, "update typed set currency = 'XXX' where id = 7")
	asks(t, b.node, 3, "column currency", "audit", "--values")
}
