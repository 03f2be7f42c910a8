package iceberg

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"
	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/deletes"
)

func erased(b *sinks.Batch) (out []sinks.Erased) {
	for i, id := range b.IDs {
		out = append(out, sinks.Erased{Offset: b.Records[i].Offset, ID: id})
	}
	return out
}

// tidy expects that the stored files are exactly those that the snapshots reference.
func (l *lake) tidy() {
	l.t.Helper()
	referenced, tree := map[string]bool{}, l.tree()
	for _, s := range l.meta().Snapshots {
		referenced[s.ManifestList] = true
		for _, m := range must(tree.Manifests(l.t.Context(), &s)) {
			referenced[m.FilePath()] = true
			for _, e := range must(tree.Entries(l.t.Context(), m)) {
				referenced[e.Location] = true
			}
		}
	}
	if got, want := slices.Sorted(slices.Values(l.stored(""))), slices.Sorted(maps.Keys(referenced)); !slices.Equal(got, want) {
		l.t.Fatalf("stored:\n%s\nreferenced:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// contains reports whether any data file has this text. It needs compression: none.
func (l *lake) contains(text string) bool {
	return slices.ContainsFunc(l.stored("data"), func(f string) bool {
		return bytes.Contains(must(os.ReadFile(strings.TrimPrefix(f, "file://"))), []byte(text))
	})
}

func testUpkeep(t *testing.T, l *lake) {
	l.config.Snapshots.Keep, l.config.PartitionBy = 10, []string{"__kafka_partition"}
	s := l.sink()
	l.write(s, rows(p0, 0, 1))
	tagged := l.meta().CurrentSnapshotID
	l.setRef("audit", "tag", tagged)
	const loads = 30
	for i := int64(1); i < loads; i++ {
		l.write(s, rows(p0, i, i+1), rows(p1, 2*i, 2*i+2))
	}
	m := l.meta()
	if len(m.Snapshots) > 12 || m.Snapshot(tagged) == nil || len(l.dataFiles()) >= 2*compactAt || m.Current().Summary["total-records"] != "88" {
		t.Errorf("%d snapshots, %d data files, summary %v", len(m.Snapshots), len(l.dataFiles()), m.Current().Summary)
	}
	l.holds(rows(p0, 0, loads))
	l.holds(rows(p1, 2, 2*loads))
	l.covers(p0, 0, loads)
	l.tidy()
}

func testUpkeepOff(t *testing.T, l *lake) {
	l.config.Snapshots.Keep, l.config.Compact, l.config.MergeManifests = 0, false, false
	f := func(from, to int64, manifests int) {
		t.Helper()
		s := l.sink()
		for i := from; i < to; i++ {
			l.write(s, rows(p0, i, i+1))
		}
		m := l.meta()
		if got := len(must(l.tree().Manifests(t.Context(), m.Current()))); len(m.Snapshots) != int(to) || len(l.dataFiles()) != int(to) || got != manifests {
			t.Errorf("%d loads made %d snapshots, %d files and %d manifests", to, len(m.Snapshots), len(l.dataFiles()), got)
		}
	}
	f(0, 17, 17)
	l.alter(object{"action": "set-properties", "updates": object{"gc.enabled": "false"}})
	l.config.Snapshots.Keep, l.config.MergeManifests = 1, true
	f(17, 18, 3)
	l.holds(rows(p0, 0, 18))
}

func testTableRetention(t *testing.T, l *lake) {
	l.config.Snapshots.Keep = 2
	s, next := l.sink(), int64(0)
	f := func(loads, want int) {
		t.Helper()
		for range loads {
			l.write(s, rows(p0, next, next+1))
			next++
		}
		if got := len(l.meta().Snapshots); got != want {
			t.Fatalf("%d loads have left %d snapshots, want %d", next, got, want)
		}
	}
	const count, age, month = "history.expire.min-snapshots-to-keep", "history.expire.max-snapshot-age-ms", 30 * 24 * hour
	l.alter(object{"action": "set-properties", "updates": object{count: "4"}})
	f(6, 4)
	l.alter(object{"action": "set-properties", "updates": object{age: fmt.Sprint(month)}})
	f(2, 6)
	l.alter(object{"action": "remove-properties", "removals": []string{count, age}},
		object{"action": "set-snapshot-ref", "ref-name": catalog.Main, "type": "branch", "snapshot-id": l.meta().CurrentSnapshotID, "max-snapshot-age-ms": month})
	f(2, 8)
	if got := must(s.Erase(t.Context(), p0, erased(rows(p0, 0, 1)))); len(got.Others) > 0 {
		t.Errorf("the retention policy has limited an erasure: %+v", got)
	}
	f(0, 1)
	l.holds(rows(p0, 1, next))
	l.tidy()
}

func testInterruptedExpiry(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 5))
	l.write(s, rows(p0, 5, 9))
	l.once(func(forward func() int) int { forward(); return http.StatusGatewayTimeout })
	if err := s.tableOf("").expire(t.Context(), (*view).superseded); err == nil || len(l.meta().Snapshots) != 1 {
		t.Fatalf("expiry returned %v", err)
	}
	l.write(l.sink(), rows(p0, 9, 10))
	l.tidy()
	l.holds(rows(p0, 0, 10))
}

func testEraseLeavesNoCopy(t *testing.T, l *lake) {
	l.config.Compression = "none"
	s := l.sink()
	for i := range int64(compactAt) {
		l.write(s, rows(p0, i, i+1))
	}
	if len(l.dataFiles()) != 1 || !l.contains("value-7.") {
		t.Fatal("the files were not compacted")
	}
	// The rewrite is committed, but its caller never learns that.
	l.once(func(forward func() int) int { forward(); return http.StatusGatewayTimeout })
	if _, err := s.Erase(t.Context(), p0, erased(rows(p0, 7, 8))); err == nil {
		t.Fatal("the erasure succeeded")
	}
	if got := must(l.sink().Erase(t.Context(), p0, erased(rows(p0, 7, 8)))); len(got.Others) > 0 || l.contains("value-7.") {
		t.Errorf("a copy is left: %+v", got)
	}
	l.holds(rows(p0, 0, 7), rows(p0, 8, compactAt))
	l.covers(p0, 0, compactAt)
	l.tidy()
}

func testEraseReportsSnapshots(t *testing.T, l *lake) {
	l.config.Snapshots.Keep = 0
	l.write(l.sink(), rows(p0, 0, 5))
	old := l.dataFiles()[0].FilePath()
	l.setRef("audit", "tag", l.meta().CurrentSnapshotID)
	for _, want := range []int64{2, 0} {
		got := must(l.sink().Erase(t.Context(), p0, erased(rows(p0, 3, 5))))
		if got.Rows != want || len(got.Others) != 1 || !strings.HasPrefix(got.Others[0].Key, old) || got.Others[0].Rows != 2 {
			t.Errorf("keep %d: erased %+v", l.config.Snapshots.Keep, got)
		}
		l.config.Snapshots.Keep = 100 // the tag still keeps the file
	}
	l.holds(rows(p0, 0, 3))
}

func testEraseDuringCompaction(t *testing.T, l *lake) {
	l.config.Compact, l.config.Compression = false, "none"
	s, other := l.sink(), l.sink()
	for i := range int64(compactAt) {
		l.write(s, rows(p0, i, i+1))
	}
	l.once(func(forward func() int) int {
		if left := l.forget(other, 0); len(left) > 0 || l.contains("value-0.") {
			t.Errorf("the erasure ended although the compaction's output has the row: %v", left)
		}
		return forward()
	})
	if err := must(s.tableOf("").load(t.Context())).compact(t.Context()); err != snapshots.ErrNotLive {
		t.Fatalf("the compaction returned %v", err)
	}
	l.holds(rows(p0, 1, compactAt))
	l.tidy()
}

// deleteRows commits a position delete file, as DELETE does in a merge-on-read table.
func (l *lake) deleteRows(data string, positions ...int64) {
	var content bytes.Buffer
	w := file.NewParquetWriter(&content, must(schema.NewGroupNode("table", parquet.Repetitions.Required, schema.FieldList{
		schema.NewByteArrayNode("file_path", parquet.Repetitions.Required, deletes.PathID),
		schema.NewInt64Node("pos", parquet.Repetitions.Required, deletes.PositionID)}, -1)))
	g := must(w.AppendRowGroupChecked())
	must(must(g.NextColumn()).(*file.ByteArrayColumnChunkWriter).WriteBatch(slices.Repeat([]parquet.ByteArray{[]byte(data)}, len(positions)), nil, nil))
	must(must(g.NextColumn()).(*file.Int64ColumnChunkWriter).WriteBatch(positions, nil, nil))
	must(0, w.Close())
	var partition map[int]any
	for _, f := range l.dataFiles() {
		if f.FilePath() == data {
			partition = f.Partition()
		}
	}
	l.commitDeletes(ice.EntryContentPosDeletes, partition, &content, int64(len(positions)), nil)
}

// deleteOffset commits an equality delete file, as Flink does in upsert mode.
func (l *lake) deleteOffset(offset int64) {
	column, _ := l.meta().Schema().FindFieldByName("__kafka_offset")
	var content bytes.Buffer
	w := file.NewParquetWriter(&content, must(schema.NewGroupNode("table", parquet.Repetitions.Required, schema.FieldList{
		schema.NewInt64Node(column.Name, parquet.Repetitions.Required, int32(column.ID))}, -1)))
	must(must(must(w.AppendRowGroupChecked()).NextColumn()).(*file.Int64ColumnChunkWriter).WriteBatch([]int64{offset}, nil, nil))
	must(0, w.Close())
	l.commitDeletes(ice.EntryContentEqDeletes, nil, &content, 1, []int{column.ID})
}

func (l *lake) commitDeletes(kind ice.ManifestEntryContent, partition map[int]any, content *bytes.Buffer, count int64, equalityIDs []int) {
	ctx, m, files := l.t.Context(), l.meta(), l.files()
	var manifest, list bytes.Buffer
	s := catalog.Snapshot{ID: 42, Parent: &m.CurrentSnapshotID, SequenceNumber: m.LastSequenceNumber + 1, Timestamp: m.LastUpdated + 1,
		ManifestList: m.MetadataPath() + "list.avro", Summary: map[string]string{"operation": "delete"}}
	builder := must(ice.NewDataFileBuilder(m.Specs[len(m.Specs)-1], kind, m.DataPath()+"deletes.parquet", ice.ParquetFile, partition, nil, nil, count, int64(content.Len())))
	if equalityIDs != nil {
		builder.EqualityFieldIDs(equalityIDs)
	}
	entry := builder.Build()
	to := must(ice.NewManifestWriter(2, &manifest, m.Specs[len(m.Specs)-1], m.Schema(), s.ID, ice.WithManifestWriterContent(ice.ManifestContentDeletes)))
	must(0, to.Add(ice.NewManifestEntry(ice.EntryStatusADDED, &s.ID, nil, nil, entry)))
	must(0, to.Close())
	added := must(to.ToManifestFile(m.MetadataPath()+"deletes.avro", int64(manifest.Len())))
	must(0, ice.WriteManifestList(2, &list, s.ID, s.Parent, &s.SequenceNumber, 0, append(must(l.tree().Manifests(ctx, m.Current())), added)))
	for location, b := range map[string]*bytes.Buffer{entry.FilePath(): content, added.FilePath(): &manifest, s.ManifestList: &list} {
		must(0, files.Write(ctx, location, b.Bytes()))
	}
	must(l.client.Commit(ctx, l.name, m.Change().AddSnapshot(s)))
}

func testPositionDeletes(t *testing.T, l *lake) {
	l.config.Compression = "none"
	s := l.sink()
	l.write(s, rows(p0, 0, 6))
	l.deleteRows(l.dataFiles()[0].FilePath(), 1, 4)
	f := func(want ...int64) {
		t.Helper()
		var got []int64
		for row, err := range s.ReadRows(t.Context(), p0, record.NewSpanSet(allOffsets)) {
			got = append(got, must(row, err).Offset)
		}
		if count := must(s.Count(t.Context(), p0, []record.Span{{To: 10}}))[0]; !slices.Equal(got, want) || count != int64(len(want)) {
			t.Errorf("read %v and counted %d, want %v", got, count, want)
		}
	}
	f(0, 2, 3, 5)
	if got := must(s.Erase(t.Context(), p0, erased(rows(p0, 0, 2)))); got.Rows != 1 || l.contains("value-1.") {
		t.Errorf("erased %+v", got)
	}
	f(2, 3, 5)
	l.replay(s, rows(p0, 3, 6))
	f(2, 3, 4, 5)
}

// What cannot be checked fails, and appending continues.
func testEqualityDeletes(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 6))
	l.deleteOffset(1)
	_, err := s.Count(t.Context(), p0, []record.Span{{To: 6}})
	l.blocked(err, "equality deletes")
	err = nil
	for _, err = range s.ReadRows(t.Context(), p0, record.NewSpanSet(allOffsets)) {
		break
	}
	l.blocked(err, "equality deletes")
	_, err = s.Erase(t.Context(), p0, erased(rows(p0, 2, 3)))
	l.blocked(err, "equality deletes")

	l.write(s, rows(p0, 4, 8))
	l.covers(p0, 0, 8)
	if added := l.meta().Current().Summary["added-records"]; added != "2" {
		t.Errorf("a load with 2 new offsets has added %s rows", added)
	}
}
