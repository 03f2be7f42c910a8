package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

// export writes a Parquet file with an address and no metadata columns, and returns its size.
func (l *lab) export(path, email string) int {
	return l.writeParquet(path, fmt.Sprintf(`[{"email":%q}]`, email))
}

// writeParquet writes rows with the column email and some others, and returns the file's size.
func (l *lab) writeParquet(path, rows string, others ...arrow.Field) int {
	schema := arrow.NewSchema(append(others, arrow.Field{Name: "email", Type: arrow.BinaryTypes.String, Nullable: true}), nil)
	table, err := array.TableFromJSON(memory.DefaultAllocator, schema, []string{rows})
	l.must(err)
	defer table.Release()
	var data bytes.Buffer
	l.must(pqarrow.WriteTable(table, &data, 1, nil, pqarrow.DefaultWriterProps()))
	l.must(os.WriteFile(path, data.Bytes(), 0o644))
	return data.Len()
}

func TestErasureReportsAnExportInATablesFolder_Slow(t *testing.T) {
	const email = "zacharias@example.com"
	l := newMaskLab(t, "", "")
	l.write("b", person(3, 3, email))
	l.ok("run", "--once")
	export := l.dir + "/people/" + email + ".parquet"
	l.export(export, email)
	l.says(exit.Audit, export+" (it is not in the current version", "forget", "--where", "email="+email)
	id := l.request("--where", "email="+email)
	l.ok("run", "--once")
	l.says(exit.Audit, "/people/....parquet (it is not in the current version", "forget", "--request", id)
	l.must(os.Remove(export))
	l.ok("forget", "--where", "email=a@x")
}

func TestRepeatedErasureReportsACopyThatIsNamedAfterThePerson_Slow(t *testing.T) {
	const email = "zacharias@example.com"
	l := newMaskLab(t, "", "")
	before := l.parquetFiles("people")
	l.write("b", person(3, 3, email))
	l.ok("run", "--once")
	added := slices.DeleteFunc(l.parquetFiles("people"), func(path string) bool { return slices.Contains(before, path) })
	l.must(os.Link(added[0], l.dir+"/people/"+email+".parquet"))
	for range 2 {
		id := l.request("--where", "email="+email)
		l.ok("run", "--once")
		l.says(exit.Audit, "/people/....parquet (", "forget", "--request", id)
	}
}

// parquetFiles returns the paths of the data files in a table's folder.
func (l *lab) parquetFiles(table string) (paths []string) {
	l.must(filepath.WalkDir(filepath.Join(l.dir, table), func(path string, _ os.DirEntry, err error) error {
		if filepath.Ext(path) == ".parquet" && !strings.Contains(path[len(l.dir):], "/_") {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// commitBackfill adds backfill.parquet to the Delta table.
func (l *lab) commitBackfill(size int) {
	l.commitAction(fmt.Sprintf(`{"add":{"path":"backfill.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true}}`, size))
}

// writeBackfill writes a row with the address added@x, the key 7, and offset 0 of a topic. id is JSON.
func (l *lab) writeBackfill(folder, topic, id string) (size int) {
	return l.writeParquet(filepath.Join(l.dir, folder, "backfill.parquet"),
		`[{"email":"added@x","k":7,"__kafka_topic":"`+topic+`","__kafka_partition":0,"__kafka_offset":0,"_twg_record_id":`+id+`}]`,
		arrow.Field{Name: "k", Type: arrow.PrimitiveTypes.Int64},
		arrow.Field{Name: "__kafka_topic", Type: arrow.BinaryTypes.String},
		arrow.Field{Name: "__kafka_partition", Type: arrow.PrimitiveTypes.Int32},
		arrow.Field{Name: "__kafka_offset", Type: arrow.PrimitiveTypes.Int64},
		arrow.Field{Name: "_twg_record_id", Type: arrow.BinaryTypes.String, Nullable: true})
}

// commitAction adds a version to the Delta table.
func (l *lab) commitAction(action string) {
	commits, err := filepath.Glob(l.dir + "/people/_delta_log/*.json")
	l.must(err)
	last, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(slices.Max(commits)), ".json"))
	l.must(err)
	l.must(os.WriteFile(fmt.Sprintf("%s/people/_delta_log/%020d.json", l.dir, last+1), []byte(action+"\n"), 0o644))
}

func TestErasureNamesTheSinksWithRowsOfOtherPrograms_Slow(t *testing.T) {
	const line = "not checked: sink people has rows that other programs have added; `twgd audit --rows` counts them"
	l := newMaskLab(t, "", "")
	l.write("b", person(3, 3, "c@x"))
	l.ok("run", "--once")
	l.request("--where", "email=c@x")
	l.ok("run", "--once")
	l.says(exit.Done, "removed everywhere", "forget")

	l.commitBackfill(l.export(l.dir+"/people/backfill.parquet", "a@x"))
	l.says(exit.Done, line, "forget", "--where", "email=a@x")
	id := l.request("--where", "email=a@x")
	l.ok("run", "--once")
	l.says(exit.Done, line, "forget", "--request", id)
	l.says(exit.Done, "matches removed, rows of other programs not checked", "forget")
	l.says(exit.Done, "sink people has 1 row that twgd has not written", "audit", "--rows")
}

func TestBackfilledRowDoesNotEraseTheOldRecordAtItsOffset_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ id, options string }{
		"random id":         {id: `"7b0c1f0e-5a52-4c1d-9c57-0d6f3a1e2b44"`},
		"no id":             {id: "null"},
		"table without ids": {id: "null", options: "metadata: offset, "},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMaskLab(t, "", c.options)
			l.addSink(`{name: lake, parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
			l.ok("run", "--once")
			others := l.expire(2, 10)
			l.commitBackfill(l.writeBackfill("people", "orders", c.id))
			request := l.request("--where", "email=added@x")
			l.ok("run", "--once")
			l.says(exit.Audit, "sink people has rows at matching offsets that another program", "forget", "--request", request)
			l.has("1 2"+others, "lake")
		})
	}
}

func TestErasureReportsExportsInOtherFormats_Slow(t *testing.T) {
	l := newMaskLab(t, "", "")
	l.addSink(`{name: lake, parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
	l.ok("run", "--once")
	for _, folder := range []string{"people", "lake/orders"} {
		export := filepath.Join(l.dir, folder, "export.csv")
		l.must(os.WriteFile(export, []byte("email\na@x\n"), 0o644))
		l.says(exit.Audit, "/export.csv", "forget", "--where", "email=a@x")
		l.must(os.Remove(export))
	}
	l.ok("forget", "--where", "email=a@x")
}

func TestHeadlineNamesWhatAnErasureHasLeftUnchecked(t *testing.T) {
	for want, totals := range map[string]forget.Totals{
		"removed everywhere":                 {Records: 1},
		"tombstones with the value":          {Records: 1, Tombstones: 1},
		"records without a key not checked":  {Records: 1, Keyless: 1},
		"rows of other programs not checked": {Records: 1, ForeignUnchecked: []string{"db"}},
	} {
		var result forgotten
		result.Totals = totals
		if got := result.headline(); !strings.Contains(got, want) {
			t.Errorf("the headline is %q, want %q in it", got, want)
		}
	}
}

func TestBackfilledRowInADerivedTableDoesNotSelectAnOldRecord_Slow(t *testing.T) {
	t.Parallel()
	const parts = "select id, email, part from orders, unnest(string_to_array(email, '@')) as part"
	for name, c := range map[string]struct{ query, lakeFrom string }{
		"alone at its offset":      {"select * from orders where id > 1", ""},
		"unnested":                 {parts, "from: hidden, "},
		"beside an unnested table": {"select * from orders where id > 1", "from: parts, "},
	} {
		t.Run(name, func(t *testing.T) {
			l := newPeopleLab(t)
			l.onlySink("from: derived, ", "metadata: offset, ")
			l.edited(l.file, "tables: [", `tables: [{name: derived, sql: "`+c.query+`"}, {name: parts, sql: "`+parts+`"}, `)
			l.edited(l.file, "key: k}", "key: k, shards: 1}")
			l.addSink(`{name: lake, ` + c.lakeFrom + `parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
			l.write("a", person(1, 1, "a@x"), person(2, 2, "b@x"))
			l.ok("run", "--once")
			l.expire(2, 10)
			l.commitBackfill(l.writeBackfill("people", "orders", "null"))
			for _, email := range []string{"added@x", "a@x"} {
				l.says(exit.Audit, "set __kafka_topic of the added rows", "forget", "--where", "email="+email)
			}
			l.says(exit.Done, "lake 1, people", "forget", "--where", "email=b@x")
			l.commitBackfill(l.writeBackfill("people", "backfill", "null"))
			l.says(exit.Done, "lake 1", "forget", "--where", "email=a@x")
		})
	}
}

func TestBackfilledRowDoesNotMakeItsOffsetAnEarlierRecordOfItsKey_Slow(t *testing.T) {
	l := newMaskLab(t, "", "metadata: offset, ")
	l.addSink(`{name: latest, delta: {` + replicaByK + `to: "file://` + l.dir + `/latest"}}`)
	l.write("b", person(3, 1, "a2@x"), person(4, 7, "old@x"), person(5, 7, "new@x"))
	l.ok("run", "--once")
	l.expire(5, 10)
	l.commitBackfill(l.writeBackfill("people", "orders", "null"))
	l.says(exit.Done, "1 earlier record", "forget", "--where", "email=new@x")
}

func TestErasureNamesASinkWhoseOldFilesHaveRowsOfOtherPrograms_Slow(t *testing.T) {
	const line = "the files of sink people may still store rows that other programs"
	l := newMaskLab(t, "", "")
	l.commitBackfill(l.writeBackfill("people", "backfill", "null"))
	l.commitAction(`{"remove":{"path":"backfill.parquet","deletionTimestamp":1,"dataChange":true}}`)
	l.says(exit.Done, line, "forget", "--where", "email=a@x")
	id := l.request("--where", "email=a@x")
	l.ok("run", "--once")
	l.says(exit.Done, line, "forget", "--request", id)
	l.says(exit.Done, "rows of other programs not checked", "forget")
	l.must(os.Remove(l.dir + "/people/backfill.parquet"))
	out := l.ok("forget", "--where", "email=b@x")
	if strings.Contains(out, line) {
		t.Errorf("the file is gone, and the result is:\n%s", out)
	}
}

func TestErasureReportsABackfillInAParquetFolder_Slow(t *testing.T) {
	l := newMaskLab(t, "", "")
	l.addSink(`{name: lake, parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
	l.ok("run", "--once")
	l.writeBackfill("lake/orders", "backfill", "null")
	l.says(exit.Audit, "/backfill.parquet may contain", "forget", "--where", "email=a@x")
}

func TestAuditAndErasureWarnOfAnAddedRowWithTheOffsetOfARecord(t *testing.T) {
	l := newMaskLab(t, "", "metadata: offset, ")
	l.commitBackfill(l.writeBackfill("people", "orders", "null"))
	l.says(exit.Audit, "sink people", "audit", "--rows")
	l.says(exit.Done, "to sink people, because it has rows without record ids", "forget", "--where", "email=a@x")
	l.says(exit.Done, "to sink people, because it has rows without record ids", "forget", "--record", "orders/0@0")
}

func TestErasureNamesASinkWhoseDeletionVectorHidesARowOfAnotherProgram(t *testing.T) {
	const firstRow = `{"storageType":"i","pathOrInlineDv":"^Bg9^0rr910000000000iXQKl0rr91000005c8Xg00000","sizeInBytes":34,"cardinality":1}`
	l := newMaskLab(t, "", "")
	l.commitAction(`{"protocol":{"minReaderVersion":3,"minWriterVersion":7,"readerFeatures":["deletionVectors"],"writerFeatures":["deletionVectors"]}}`)
	l.commitAction(fmt.Sprintf(`{"add":{"path":"backfill.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true,"deletionVector":%s}}`,
		l.writeBackfill("people", "backfill", "null"), firstRow))
	l.says(exit.Done, "the files of sink people may still store rows", "forget", "--where", "email=a@x")
	l.ok("audit", "--rows") // the vector is readable
}

func TestBackfillAmongParquetFilesDoesNotEraseTheOldRecordAtItsOffset_Slow(t *testing.T) {
	l := newMaskLab(t, "", "metadata: offset, ")
	l.addSink(`{name: lake, parquet: {to: "file://` + l.dir + `/lake", rows: typed}}`)
	l.ok("run", "--once")
	others := l.expire(2, 10)
	l.writeBackfill(strings.TrimPrefix(filepath.Dir(l.parquetFiles("lake")[0]), l.dir), "orders", "null")
	request := l.request("--where", "email=added@x")
	l.ok("run", "--once")
	l.says(exit.Audit, "sink lake has rows at matching offsets", "forget", "--request", request)
	l.has("1 2"+others, "people")
}
