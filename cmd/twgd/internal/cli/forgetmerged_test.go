package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// newLakeLab adds the Parquet sink "lake" to a mask lab, and returns the file that has the offsets 0 and 1.
func newLakeLab(t *testing.T, ofSink, ofDelta string) (l *restoreLab, file string) {
	l = newMaskLab(t, "", ofDelta)
	l.addSink(`{name: lake, ` + ofSink + `parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
	l.ok("run", "--once")
	return l, l.parquetFiles("lake")[0]
}

// writeAtOffset writes a row that names the stream's partition. id is JSON.
func (l *lab) writeAtOffset(path, email string, offset int, id string) {
	l.writeParquet(path,
		fmt.Sprintf(`[{"email":%q,"__kafka_key":"Nw==","__kafka_topic":"orders","__kafka_partition":0,"__kafka_offset":%d,"_twg_record_id":%s}]`, email, offset, id),
		arrow.Field{Name: "__kafka_key", Type: arrow.BinaryTypes.Binary},
		arrow.Field{Name: "__kafka_topic", Type: arrow.BinaryTypes.String},
		arrow.Field{Name: "__kafka_partition", Type: arrow.PrimitiveTypes.Int32},
		arrow.Field{Name: "__kafka_offset", Type: arrow.PrimitiveTypes.Int64},
		arrow.Field{Name: "_twg_record_id", Type: arrow.BinaryTypes.String, Nullable: true})
}

func TestErasureReportsAParquetFileWithInventedOffsets_Slow(t *testing.T) {
	const reported = "/backfill.parquet may contain"
	l, own := newLakeLab(t, "", "")
	for _, folder := range []string{filepath.Dir(own), l.dir + "/lake/orders"} {
		path := folder + "/backfill.parquet"
		for _, offset := range []int{-1, 1, 9000} {
			l.writeAtOffset(path, "a@x", offset, "null")
			l.wants(exit.Audit, []string{reported, "rows without record ids", "with --yes before"}, "forget", "-c", l.file, "--where", "email=a@x")
			l.says(exit.Audit, reported, "forget", "--key", "7")
		}
		l.says(exit.Done, "to sink lake, because it has rows without record ids", "forget", "--where", "email=b@x")
		l.writeAtOffset(path, "a@x", 9000, `"7b0c1f0e-5a52-4c1d-9c57-0d6f3a1e2b44"`)
		l.says(exit.Audit, reported, "forget", "--where", "id=1") // the file lacks that column
		l.must(os.Remove(path))
	}
	l.writeAtOffset(l.dir+"/lake/orders/backfill.parquet", "a@x", 9000, "null")
	id := l.request("--where", "email=a@x")
	l.ok("run", "--once")
	l.says(exit.Audit, reported, "forget", "--request", id)
}

func TestErasureReportsATextFileWithInventedOffsets_Slow(t *testing.T) {
	l := newMaskLab(t, "", "")
	l.addSink(`{name: lake, files: {to: "file://` + l.dir + `/lake", format: ndjson, compression: none}}`)
	l.ok("run", "--once")
	row := `{"email":"a@x","__kafka_topic":"orders","__kafka_partition":0,"__kafka_offset":9000}` + "\n"
	l.must(os.WriteFile(l.dir+"/lake/orders/backfill.ndjson", []byte(row), 0o644))
	l.says(exit.Audit, "/backfill.ndjson may contain", "forget", "--where", "email=a@x")
	l.says(exit.Done, "to sink lake, because it has rows without record ids", "forget", "--where", "email=b@x")
}

func TestMergedFileIsReportedOnlyWhileItHasAMatchingRow_Slow(t *testing.T) {
	t.Parallel()
	for name, ofSink := range map[string]string{"plain": "", "masked": "from: hidden, "} {
		t.Run(name, func(t *testing.T) {
			l, own := newLakeLab(t, ofSink, "")
			l.write("b", person(3, 3, "c@x"))
			l.ok("run", "--once")
			l.expire(3, 10)
			merged := filepath.Dir(own) + "/part-0.parquet"
			l.must(os.Rename(own, merged))
			l.ok("forget", "--where", "email=c@x")

			for range 2 {
				id := l.request("--where", "email=a@x")
				l.ok("run", "--once")
				out := l.wants(exit.Audit, []string{"/part-0.parquet may contain"}, "forget", "-c", l.file, "--request", id)
				if strings.Contains(out, "lake 1") {
					t.Errorf("the row that is left counts as removed:\n%s", out)
				}
			}

			l.writeAtOffset(merged, "b@x", 1, "null")
			id := l.request("--where", "email=c@x")
			l.ok("run", "--once")
			l.ok("forget", "--request", id)
			l.ok("audit", "--rows")
		})
	}
}

func TestLoneBackfillInAParquetFolderDoesNotSelectAnOldRecord_Slow(t *testing.T) {
	l, own := newLakeLab(t, "", "metadata: offset, ")
	others := l.expire(2, 10)
	l.must(os.Remove(own))
	l.writeAtOffset(filepath.Dir(own)+"/backfill.parquet", "added@x", 0, "null")
	id := l.request("--where", "email=added@x")
	l.ok("run", "--once")
	l.has("1 2"+others, "people")
	l.says(exit.Audit, "sink lake has rows at matching offsets", "forget", "--request", id)
}

func TestAuditExcusesOnlyTheReportedRowsOfAMergedFile_Slow(t *testing.T) {
	l, own := newLakeLab(t, "", "")
	l.expire(2, 10)
	merged := filepath.Dir(own) + "/part-0.parquet"
	l.must(os.Rename(own, merged))
	id := l.request("--key", "1")
	l.ok("run", "--once")
	l.says(exit.Audit, "/part-0.parquet may contain", "forget", "--request", id)
	l.says(exit.Audit, "files of other programs, such as offset 0", "audit", "--rows")

	l.writeAtOffset(merged, "a@x", 0, "null") // the wrong row was removed
	l.says(exit.Audit, "sink lake is missing 1 row", "audit", "--rows")
	l.says(exit.Audit, "sink lake has no file for 1 offset", "forget", "--key", "99")

	l.writeAtOffset(merged, "b@x", 1, "null")
	l.ok("audit", "--rows")
	l.ok("forget", "--key", "99")
}

func TestRowOfAnotherTopicInAPartitionsFolderStandsForNoRecord_Slow(t *testing.T) {
	l, own := newLakeLab(t, "", "")
	others := l.expire(2, 10)
	l.writeBackfill(strings.TrimPrefix(filepath.Dir(own), l.dir), "backfill", "null")
	l.says(exit.Done, "sink lake has 1 file", "audit", "--rows")

	aside := l.dir + "/aside"
	l.must(os.Rename(own, aside))
	l.says(exit.Audit, "sink lake is missing 2 rows", "audit", "--rows")
	l.must(os.Rename(aside, own))

	l.request("--where", "email=a@x")
	l.ok("run", "--once")
	l.has("2"+others, "people")
}

func TestErasureByTimeSearchesAMergedFileWithMicroseconds(t *testing.T) {
	l, _ := newLakeLab(t, "", "")
	l.writeParquet(l.dir+"/lake/orders/merged.parquet", `[{"email":"a@x","__kafka_offset":0,"__kafka_timestamp":"2001-02-03T04:05:06Z"}]`,
		arrow.Field{Name: "__kafka_offset", Type: arrow.PrimitiveTypes.Int64},
		arrow.Field{Name: "__kafka_timestamp", Type: arrow.FixedWidthTypes.Timestamp_us})
	l.says(exit.Audit, "/merged.parquet may contain", "forget", "--from", "2001-02-03T04:05:00Z", "--to", "2001-02-03T04:06:00Z")
	l.ok("forget", "--from", "2001-02-03T04:06:00Z", "--to", "2001-02-03T04:07:00Z")
}

func TestAuditDoesNotTakeAMergedRowForAnErasedBackfillAtItsOffset_Slow(t *testing.T) {
	l, own := newLakeLab(t, "", "")
	l.expire(2, 10)
	l.must(os.Rename(own, filepath.Dir(own)+"/part-0.parquet"))
	backfill := filepath.Dir(own) + "/backfill.parquet"
	l.writeAtOffset(backfill, "added@x", 0, "null")
	id := l.request("--key", "7")
	l.ok("run", "--once")
	l.says(exit.Audit, "/backfill.parquet may contain", "forget", "--request", id)
	l.must(os.Remove(backfill))
	l.ok("audit", "--rows")
}

func TestAuditNotesOldRowsThatAnUnfinishedMergeHasDoubled_Slow(t *testing.T) {
	const note = "rows older than raw beyond those that were counted"
	l, own := newLakeLab(t, "", "")
	l.expire(2, 10)
	l.must(os.Link(own, filepath.Dir(own)+"/part-0.parquet"))
	l.says(exit.Done, "sink lake has 2 "+note, "audit", "--rows")
	l.must(os.Remove(own))
	out := l.ok("audit", "--rows")
	if strings.Contains(out, note) {
		t.Errorf("the merge is complete, and the audit says:\n%s", out)
	}
}

func TestAuditReportsAFileWithAnIDThatNoRecordCanHave_Slow(t *testing.T) {
	l, own := newLakeLab(t, "", "")
	l.must(os.Remove(own))
	for offset := range 2 { // the counts are right
		l.writeAtOffset(fmt.Sprintf("%s/backfill%d.parquet", filepath.Dir(own), offset), "added@x", offset, `"7b0c1f0e-5a52-4c1d-9c57-0d6f3a1e2b44"`)
	}
	l.says(exit.Audit, "sink lake has 2 files that twgd has not written", "audit", "--rows", "--strict")
}
