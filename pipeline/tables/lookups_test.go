package tables

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/lookup"
	"github.com/stream-arrow/twgd/sources/files"
)

// lookupOf writes a file, and returns the lookup "l" whose key is its column id.
func lookupOf(t *testing.T, name, content string, columns map[string]string) LookupConfig {
	l := LookupConfig{Name: "l", File: filepath.Join(t.TempDir(), name), Key: []string{"id"}, Columns: columns}
	if err := os.WriteFile(l.File, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	l.ReadWith(files.ReadTable)
	return l
}

func joining(l LookupConfig, query string) Definitions {
	return Definitions{Stream: "orders", Lookups: []LookupConfig{l}, Tables: []Config{{Name: "t", SQL: query}}}
}

func parquetOf(t *testing.T, rows string, fields ...arrow.Field) string {
	table, err := array.TableFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), []string{rows})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Release()
	var out bytes.Buffer
	if err := pqarrow.WriteTable(table, &out, 100, nil, pqarrow.DefaultWriterProps()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestLookupsKeepValuesAndTypes(t *testing.T) {
	f := func(name, content string, columns map[string]string, types string, want ...string) {
		t.Helper()
		d := joining(lookupOf(t, name, content, columns), "select l.* from orders join l on l.id = n")
		tap, err := New(d, nil, true).Try(d.Tables[0])
		if err != nil {
			t.Fatal(err)
		}
		values := new(offsetDecoder).derive(t, tap.Worker(false), offsetBatch(3)).Rows.Values
		var got, gotTypes []string
		for row := range values.Rows() {
			got = append(got, string(values.Row(row).AppendJSON(nil)))
		}
		for _, field := range values.Shape().Fields {
			gotTypes = append(gotTypes, TypeName(field.Type))
		}
		if !slices.Equal(got, want) || strings.Join(gotTypes, ", ") != types {
			t.Errorf("%s\n got: %q %q\nwant: %q %q", name, gotTypes, got, types, want)
		}
	}
	f("a.csv", "id;code;zip;rate;since;note\n2;NA;01067;0,19;2026-01-31;1,50\n1;DE;10115;NA;;\"a;\nb\"\n", map[string]string{"rate": "decimal(3,2)"},
		"bigint, text, text, numeric(3,2), date, text",
		`{"id":1,"code":"DE","zip":"10115","note":"a;\u000ab"}`, `{"id":2,"code":"NA","zip":"01067","rate":0.19,"since":"2026-01-31","note":"1,50"}`)
	f("a.jsonl", `{"id":0,"tags":["a"],"at":"2026-01-02T03:04:05+01:00"}`+"\n\n"+`{"id":2,"ok":true,"none":null}`, nil, "bigint, json, timestamptz, boolean, json",
		`{"id":0,"tags":["a"],"at":"2026-01-02T02:04:05Z"}`, `{"id":2,"ok":true}`)
	f("a.json", "[\n{\n\"id\": 1,\n\"doc\": {\n\"a\": \"\\n\"}}\n]", nil, "bigint, json", `{"id":1,"doc":{"a":"\n"}}`)
	f("a.csv", "id,name\n", map[string]string{"id": "bigint", "name": "text"}, "bigint, text")
	f("a.parquet", parquetOf(t, `[{"id":1,"price":"1.50","raw":"AP8=","f":"NaN","tags":[1],"at":"2026-01-02 03:04:05.000006","clock":"03:04:05"},{"id":2}]`,
		arrow.Field{Name: "id", Type: arrow.PrimitiveTypes.Int32}, arrow.Field{Name: "price", Type: &arrow.Decimal128Type{Precision: 5, Scale: 2}, Nullable: true},
		arrow.Field{Name: "raw", Type: arrow.BinaryTypes.Binary, Nullable: true}, arrow.Field{Name: "f", Type: arrow.PrimitiveTypes.Float32, Nullable: true},
		arrow.Field{Name: "tags", Type: arrow.ListOf(arrow.PrimitiveTypes.Int64), Nullable: true},
		arrow.Field{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond}, Nullable: true},
		arrow.Field{Name: "clock", Type: arrow.FixedWidthTypes.Time64us, Nullable: true}), nil,
		"bigint, numeric(5,2), bytea, double precision, json, timestamp, time",
		`{"id":1,"price":1.50,"raw":"AP8=","f":"NaN","tags":[1],"at":"2026-01-02T03:04:05.000006","clock":"03:04:05"}`, `{"id":2}`)
}

func TestRefusedLookups(t *testing.T) {
	f := func(name, content string, columns map[string]string, want string) {
		t.Helper()
		l := lookupOf(t, name, content, columns)
		if _, err := l.Digest(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), l.File) {
			t.Errorf("%.100q\n got: %v\nwant: %s", content, err, want)
		}
	}
	f("a.csv", "id,v\n1,a\n2,\"b\nc\"\n1,d\n,e\n", nil, "line 5 repeats the key of line 2, line 6 has no key; each row needs")
	f("a.jsonl", `{"id":1}`+"\n"+`{"id":1.0}`, nil, "line 2 repeats the key of line 1")
	f("a.parquet", parquetOf(t, `[{"id":1},{"id":1}]`, arrow.Field{Name: "id", Type: arrow.PrimitiveTypes.Int32}), nil, "row 2 repeats the key of row 1")
	f("a.csv", "id,v\n"+strings.Repeat("1,a\n", 13), nil, "and 2 more")
	f("a.csv", "id,v\n1,2\n2,x\n", map[string]string{"v": "bigint"}, "line 3: field v: cannot convert")
	f("a.csv", "id,v\n1,a\n2,b\n3,c\n4,d,e\n", nil, "line 5: ")
	f("a.csv", "code,v\n1,a\n", nil, `no column "id" for its key; there are ["code" "v"]`)
	f("a.csv", "id,v\n1,a\n", map[string]string{"w": "text"}, `columns names "w"`)
	f("a.jsonl", `{"id":[1]}`, nil, "has the type json")
	f("a.jsonl", `{"id":1,"_op":"d"}`, nil, "_op is reserved")
	f("a.jsonl", `{"id":1}`+"\n[]\n", nil, "line 2")
	f("a.xlsx", "", nil, "unknown file extension")
	f("a.csv", strings.Repeat("x", lookup.MaxFile+1), nil, "larger than 16 MiB")

	var wide, packed bytes.Buffer
	for i := range 2001 {
		fmt.Fprintf(&wide, `{"id":%d,"c%[1]d":1}`+"\n", i)
	}
	f("a.jsonl", wide.String(), nil, "more than 4000000 values")
	w := gzip.NewWriter(&packed)
	w.Write([]byte(strings.Repeat("{}\n", lookup.MaxRows+1)))
	w.Close()
	f("a.jsonl.gz", packed.String(), nil, "more than 200000 rows")
}

func TestOldRangesKeepTheirLookup(t *testing.T) {
	bucket, b := storetest.NewFaultBucket(), &functionBed{T: t}
	start := func(content string, from int64) (*Tap, string) {
		l := lookupOf(t, "l.csv", content, nil)
		tap, err := New(joining(l, "select v from orders left join l on id = n"), bucket, false).
			Tap("lake", "t", func(context.Context, record.Partition) (bool, error) { return false, nil })
		b.must(err)
		_, err = tap.Begin(t.Context(), offsetBatch(0).Partition, from, func() error { return nil })
		b.must(err)
		b.must(os.Remove(l.File))
		digest, _ := l.Digest()
		return tap, "orders/_plans/lookups/" + digest + ".jsonl"
	}
	first, stored := start("id,v\n0,a\n1,a\n2,a\n", 0)
	if same, _ := start("id;v\r\n0;a\r\n1;a\r\n2;a\r\n", 1); same.plan.hash != first.plan.hash {
		t.Error("a file with the same rows is another plan")
	}
	const edited = "id,v\n1,b\n2,b\n"
	second, _ := start(edited, 2)
	b.expect(second.Worker(false), offsetBatch(4), `"a"`, `"a"`, `"b"`, "null")
	b.expect(first.Worker(false), offsetBatch(4), `"a"`, `"a"`, `"b"`, "null")

	b.must(bucket.Replace(t.Context(), stored, []byte("{}")))
	third, _ := start(edited, 4)
	if got := outcomesOf(t.Context(), third.Worker(false), offsetBatch(4)); len(got) != 1 || !strings.HasPrefix(got[0], "blocked true: lookup l: "+stored+" is corrupt") {
		t.Errorf("with a corrupt copy: %q", got)
	}
	b.must(third.Replan(t.Context(), offsetBatch(0).Partition))
	b.expect(third.Worker(false), offsetBatch(3), "null", `"b"`, `"b"`)
}

func TestOnlyLookupsCanBeJoined(t *testing.T) {
	for query, want := range map[string]string{
		"select n from orders join orders as o on true": "line 1, column 27: streams and tables cannot be joined",
		"select n from orders join ll on true":          "did you mean l?",
		"select id from l":                              "l is a lookup; start with the stream",
	} {
		if got := joining(LookupConfig{Name: "l"}, query).Mistakes(); len(got) != 1 || !strings.Contains(got[0].Error(), want) {
			t.Errorf("%s: got %v, want %s", query, got, want)
		}
	}
}
