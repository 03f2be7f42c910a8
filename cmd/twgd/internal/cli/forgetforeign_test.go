package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// export writes a Parquet file with an address and no metadata columns, and returns its size.
func (l *lab) export(path, email string) int {
	schema := arrow.NewSchema([]arrow.Field{{Name: "email", Type: arrow.BinaryTypes.String, Nullable: true}}, nil)
	table, err := array.TableFromJSON(memory.DefaultAllocator, schema, []string{fmt.Sprintf(`[{"email":%q}]`, email)})
	l.must(err)
	defer table.Release()
	var data bytes.Buffer
	l.must(pqarrow.WriteTable(table, &data, 1, nil, pqarrow.DefaultWriterProps()))
	l.must(os.WriteFile(path, data.Bytes(), 0o644))
	return data.Len()
}

func TestErasureReportsAnExportInATablesFolder(t *testing.T) {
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

func TestErasureSaysHowToFindTheRowsOfOtherPrograms(t *testing.T) {
	l := newMaskLab(t, "", "")
	size := l.export(l.dir+"/people/backfill.parquet", "a@x")
	commits, err := filepath.Glob(l.dir + "/people/_delta_log/*.json")
	l.must(err)
	add := fmt.Appendf(nil, `{"add":{"path":"backfill.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true}}`+"\n", size)
	l.must(os.WriteFile(fmt.Sprintf("%s/people/_delta_log/%020d.json", l.dir, len(commits)), add, 0o644))
	l.says(exit.Done, "`twgd audit --rows` counts them", "forget", "--where", "email=a@x")
	l.says(exit.Done, "sink people has 1 row that twgd has not written", "audit", "--rows")
}
