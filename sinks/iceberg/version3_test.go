package iceberg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table/dv"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func (l *lake) upgrade() { l.alter(object{"action": "upgrade-format-version", "format-version": 3}) }

// inFile returns the rows of a data file as arrow-go reads them.
func (l *lake) inFile(location string) (rows []object) {
	f := must(file.OpenParquetFile(local(location), false))
	defer f.Close()
	table := must(must(pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)).ReadTable(l.t.Context()))
	var lines bytes.Buffer
	for r := array.NewTableReader(table, -1); r.Next(); {
		must(0, array.RecordToJSON(r.RecordBatch(), &lines))
	}
	d := json.NewDecoder(&lines)
	for d.UseNumber(); d.More(); {
		rows = append(rows, nil)
		must(0, d.Decode(&rows[len(rows)-1]))
	}
	return rows
}

// lineage returns "id@sequence" by offset, by the rules of inheritance.
func (l *lake) lineage() map[string]string {
	out := map[string]string{}
	for _, e := range must(l.tree().Data(l.t.Context(), l.meta().Current())) {
		for position, row := range l.inFile(e.Location) {
			id, sequence := row["_row_id"], row["_last_updated_sequence_number"]
			if id == nil {
				id, sequence = *e.FirstRowID+int64(position), e.Sequence
			}
			out[fmt.Sprint(row["__kafka_offset"])] = fmt.Sprint(id, "@", sequence)
		}
	}
	return out
}

func testUpgradeDuringCommit(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 3))
	l.once(func(forward func() int) int { l.upgrade(); return forward() })
	l.write(s, rows(p0, 3, 5))
	l.write(s, rows(p0, 5, 6))
	l.holds(rows(p0, 0, 6))
	l.covers(p0, 0, 6)
	if got := fmt.Sprint(l.lineage(), l.meta().NextRowID); got != "map[0:2@1 1:3@1 2:4@1 3:0@2 4:1@2 5:5@3] 6" {
		t.Errorf("the lineage and the next row id are %s", got)
	}
	l.tidy()
}

func testRowLineageIsKept(t *testing.T, l *lake) {
	l.config.Compact, l.config.FormatVersion = false, 3
	s := l.sink()
	want := map[string]string{}
	for i := range int64(compactAt + 1) { // the last commit merges manifests
		l.write(s, rows(p0, 2*i, 2*i+2))
		want[fmt.Sprint(2*i)], want[fmt.Sprint(2*i+1)] = fmt.Sprint(2*i, "@", i+1), fmt.Sprint(2*i+1, "@", i+1)
	}
	check := func(files int) {
		t.Helper()
		if got := l.lineage(); !maps.Equal(got, want) || len(l.dataFiles()) != files {
			t.Fatalf("%d files have the lineage %v, want %v", len(l.dataFiles()), got, want)
		}
	}
	check(compactAt + 1)
	must(s.Erase(t.Context(), p0, erased(rows(p0, 2, 4))))
	delete(want, "2")
	delete(want, "3")
	must(0, must(s.tableOf("orders").load(t.Context())).compact(t.Context()))
	check(1)
	must(s.Erase(t.Context(), p0, erased(rows(p0, 4, 5))))
	delete(want, "4")
	check(1)
}

func testUpgradeDuringCompaction(t *testing.T, l *lake) {
	l.config.Compact = false
	s := l.sink()
	for i := range int64(compactAt) {
		l.write(s, rows(p0, i, i+1))
	}
	before := must(s.tableOf("orders").load(t.Context()))
	l.upgrade()
	l.write(s, rows(p0, compactAt, compactAt+1))
	want := l.lineage()
	if err := before.compact(t.Context()); err != snapshots.ErrNotLive {
		t.Errorf("copies without row ids were not refused: %v", err)
	}
	must(0, must(s.tableOf("orders").load(t.Context())).compact(t.Context()))
	if got := l.lineage(); !maps.Equal(got, want) || len(l.dataFiles()) != 1 {
		t.Errorf("%d files have the lineage %v, want %v", len(l.dataFiles()), got, want)
	}
}

// addVectors commits one Puffin file that deletes a position from each of the data files, and returns its location.
func (l *lake) addVectors(position uint64, data ...string) string {
	ctx, m, files := l.t.Context(), l.meta(), l.files()
	s := catalog.Snapshot{ID: 43, Parent: &m.CurrentSnapshotID, SequenceNumber: m.LastSequenceNumber + 1, Timestamp: m.LastUpdated + 1,
		ManifestList: m.MetadataPath() + "list.avro", Summary: map[string]string{"operation": "delete"}, FirstRowID: &m.NextRowID, AddedRows: new(int64)}
	bitmap := dv.NewRoaringPositionBitmap()
	bitmap.Set(position)
	blob, location := must(dv.SerializeDV(bitmap)), m.DataPath()+"vectors.puffin"
	puffin := append([]byte("PFA1"), bytes.Repeat(blob, len(data))...)
	var manifest, list bytes.Buffer
	to := must(ice.NewManifestWriter(3, &manifest, m.Specs[0], m.Schema(), s.ID, ice.WithManifestWriterContent(ice.ManifestContentDeletes)))
	for i, referenced := range data {
		vector := must(ice.NewDataFileBuilder(m.Specs[0], ice.EntryContentPosDeletes, location, ice.PuffinFile, nil, nil, nil, 1, int64(len(puffin)))).
			ReferencedDataFile(referenced).ContentOffset(int64(4 + i*len(blob))).ContentSizeInBytes(int64(len(blob))).Build()
		must(0, to.Add(ice.NewManifestEntry(ice.EntryStatusADDED, &s.ID, nil, nil, vector)))
	}
	must(0, to.Close())
	added := must(to.ToManifestFile(m.MetadataPath()+"vectors.avro", int64(manifest.Len())))
	must(0, ice.WriteManifestList(3, &list, s.ID, s.Parent, &s.SequenceNumber, m.NextRowID, append(must(l.tree().Manifests(ctx, m.Current())), added)))
	for location, content := range map[string][]byte{location: puffin, added.FilePath(): manifest.Bytes(), s.ManifestList: list.Bytes()} {
		must(0, files.Write(ctx, location, content))
	}
	must(l.client.Commit(ctx, l.name, m.Change().AddSnapshot(s)))
	return location
}

// shows expects the offsets of the rows that the audit reads and counts.
func (l *lake) shows(s *Sink, want ...int64) {
	l.t.Helper()
	var got []int64
	for row, err := range s.ReadRows(l.t.Context(), p0, record.NewSpanSet(allOffsets)) {
		got = append(got, must(row, err).Offset)
	}
	if count := must(s.Count(l.t.Context(), p0, []record.Span{allOffsets}))[0]; !slices.Equal(got, want) || count != int64(len(want)) {
		l.t.Fatalf("read %v and counted %d rows, want %v", got, count, want)
	}
}

func testDeletionVectors(t *testing.T, l *lake) {
	l.config.Compression = "none"
	s := l.sink()
	l.upgrade()
	l.write(s, rows(p0, 0, 3))
	l.write(s, rows(p0, 3, 6))
	puffin := l.addVectors(1, l.dataFiles()[0].FilePath(), l.dataFiles()[1].FilePath())
	l.shows(s, 0, 2, 3, 5)
	l.covers(p0, 0, 6)

	intact := must(os.ReadFile(local(puffin)))
	must(0, os.WriteFile(local(puffin), append(slices.Clone(intact[:len(intact)-1]), ^intact[len(intact)-1]), 0o644))
	_, err := s.Count(t.Context(), p0, []record.Span{allOffsets})
	l.blocked(err, "vectors.puffin is corrupt")
	must(0, os.WriteFile(local(puffin), intact, 0o644))

	if got := must(s.Erase(t.Context(), p0, erased(rows(p0, 0, 1)))); got.Rows != 1 || l.contains("value-1.") {
		t.Errorf("erased %+v", got)
	}
	l.shows(s, 2, 3, 5) // the other vector still needs the Puffin file
	if left := must(l.tree().Deletes(t.Context(), l.meta().Current())); len(left) != 1 || l.meta().Current().Summary["removed-dvs"] != "1" {
		t.Errorf("the vectors %+v are left after %v", left, l.meta().Current().Summary)
	}
	l.replay(s, rows(p0, 3, 6))
	l.shows(s, 2, 3, 4, 5)
	must(s.Erase(t.Context(), p0, erased(rows(p0, 5, 6))))
	l.shows(s, 2, 3, 4)
	l.tidy()
}

func testDeletionDuringErasure(t *testing.T, l *lake) {
	s := l.sink()
	l.upgrade()
	l.write(s, rows(p0, 0, 3))
	l.once(func(forward func() int) int { l.addVectors(1, l.dataFiles()[0].FilePath()); return forward() })
	must(s.Erase(t.Context(), p0, erased(rows(p0, 0, 1))))
	l.holds(rows(p0, 2, 3))
}

// addColumns adds columns in the JSON form of the specification.
func (l *lake) addColumns(columns string) {
	m := l.meta()
	var added catalog.Metadata
	must(0, json.Unmarshal([]byte(`{"format-version": 3, "schemas": [{"type": "struct", "schema-id": 0, "fields": [`+columns+`]}]}`), &added))
	next := ice.NewSchema(len(m.Schemas), append(m.Schema().Fields(), added.Schema().Fields()...)...)
	must(l.client.Commit(l.t.Context(), l.name, m.Change().SetSchema(next)))
}

func testDefaultValues(t *testing.T, l *lake) {
	l.config.Rows = "typed"
	s := l.sink()
	l.upgrade()
	columns := []string{`{"id": 90, "name": "items", "required": false, "type": {"type": "list", "element-id": 91, "element-required": false, "element":
		{"type": "struct", "fields": [{"id": 92, "name": "tags", "required": false, "type": {"type": "list", "element-id": 93, "element-required": false, "element": "int"}},
			{"id": 94, "name": "unit", "required": true, "type": "string", "initial-default": "old", "write-default": "kg"}]}}}`,
		`{"id": 95, "name": "retired", "required": false, "type": "int", "initial-default": 1}`}
	want := object{"_twg_default_95": nil}
	for i, c := range [][3]string{
		{"boolean", `true`, "true"}, {"int", `-7`, "-7"}, {"long", `4000000000000`, "4000000000000"}, {"float", `0.5`, "0.5"}, {"double", `1e100`, "1e+100"},
		{"decimal(9, 2)", `"-1.50"`, "-1.5"}, {"decimal(18, 0)", `"123456789012"`, "123456789012"}, {"decimal(20, 1)", `"-1234567890123456789.5"`, "-1234567890123456789.5"},
		{"date", `"1969-12-31"`, "1969-12-31"}, {"time", `"01:02:03.000004"`, "01:02:03.000004"}, {"timestamp", `"2020-01-02T03:04:05.000006"`, "2020-01-02T03:04:05.000006"},
		{"timestamptz", `"2020-01-02T03:04:05+00:00"`, "2020-01-02T03:04:05Z"}, {"timestamptz_ns", `"2020-01-02T03:04:05.000000007+00:00"`, "2020-01-02T03:04:05.000000007Z"},
		{"string", `""`, ""}, {"uuid", `"f79c3e09-677c-4bbd-a479-3f349cb785e7"`, "f79c3e09-677c-4bbd-a479-3f349cb785e7"}, {"fixed[2]", `"00ff"`, "AP8="}, {"binary", `"0a"`, "Cg=="},
	} {
		columns = append(columns, fmt.Sprintf(`{"id": %d, "name": "c%[1]d", "required": %t, "type": %q, "initial-default": %s, "write-default": %[4]s}`, 100+i, i%2 == 0, c[0], c[1]))
		want[fmt.Sprint("_twg_default_", 100+i)] = c[2]
	}
	l.addColumns(strings.Join(columns, ","))
	items := field("items", column.List, field("element", column.Struct, field("tags", column.List, field("element", column.Int32))))
	batch := rows(p0, 0, 2)
	batch.Values = column.NewBatch(&column.Shape{Fields: []column.Field{items}})
	list := batch.Values.Column(0)
	element := list.Child(0)
	element.Child(0).Child(0).AppendInt32(1)
	element.Child(0).Child(0).AppendInt32(2)
	element.Child(0).End()
	element.End()
	element.AppendNull()
	fill(element, 5)
	list.End()
	must(0, batch.Values.EndRow())
	batch.Values.AppendNull()
	l.write(s, batch)

	stored := l.inFile(l.dataFiles()[0].FilePath())
	for i, items := range []string{"[map[_twg_default_94:kg tags:[1 2]] <nil> map[_twg_default_94:kg tags:[3]]]", "<nil>"} {
		want["items"] = items
		for name, value := range want {
			if got, ok := stored[i][name]; !ok || fmt.Sprint(got) != fmt.Sprint(value) {
				t.Errorf("row %d has %s = %v, want %v", i, name, got, value)
			}
		}
	}
	l.values(s, 0, `items=[{"tags":[1,2]},null,{"tags":[3]}]`) // the audit compares only the records' fields
}

func testTypesOfVersion3(t *testing.T, l *lake) {
	l.config.Rows = "typed"
	s := l.sink()
	l.upgrade()
	l.addColumns(`{"id": 90, "name": "later", "required": false, "type": "unknown"}, {"id": 91, "name": "doc", "required": false, "type": "variant"},
		{"id": 92, "name": "place", "required": false, "type": "geometry"}, {"id": 93, "name": "exact", "required": false, "type": "timestamptz_ns"}`)
	l.write(s, typed(rows(p0, 0, 1), field("n", column.Int32)))
	l.write(s, typed(rows(p0, 1, 2), field("later", column.Int32)))
	l.values(s, 0, "n=-2")
	l.values(s, 1, "later=-1")
	if c, _ := l.meta().Schema().FindFieldByName("later"); c.ID != 90 || !c.Type.Equals(ice.Int32Type{}) {
		t.Errorf("the column is now %v", c)
	}
	l.blocked(l.try(l.begin(s, typed(rows(p0, 2, 3), field("doc", column.Text)))), "column doc has type variant")
	l.blocked(l.try(l.begin(s, typed(rows(p0, 2, 3), field("place", column.Bytes)))), "column place has type geometry")
	l.blocked(l.try(l.begin(s, typed(rows(p0, 2, 3), field("exact", column.Timestamp)))), "column exact has type timestamptz_ns")
}

func TestUnwritableTablesNameTheRemedy(t *testing.T) {
	for want, m := range map[string]*catalog.Metadata{
		"version 1, and twgd writes versions 2 and 3; upgrade it": {FormatVersion: 1},
		"version 4, and twgd writes versions 2 and 3; set table":  {FormatVersion: 4},
		"cannot encrypt": {FormatVersion: 3, Properties: map[string]string{"encryption.key-id": "k"}},
	} {
		_, err := new(table).loaded(&catalog.Table{Metadata: m}, nil)
		(&lake{t: t}).blocked(err, want)
	}
}
