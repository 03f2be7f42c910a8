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

func TestRepeatedErasureReportsACopyThatIsNamedAfterThePerson(t *testing.T) {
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

func TestErasureNamesTheSinksWithRowsOfOtherPrograms(t *testing.T) {
	const line = "not checked: sink people has rows that other programs have added; `twgd audit --rows` counts them"
	l := newMaskLab(t, "", "")
	l.write("b", person(3, 3, "c@x"))
	l.ok("run", "--once")
	l.request("--where", "email=c@x")
	l.ok("run", "--once")
	l.says(exit.Done, "removed everywhere", "forget")

	size := l.export(l.dir+"/people/backfill.parquet", "a@x")
	commits, err := filepath.Glob(l.dir + "/people/_delta_log/*.json")
	l.must(err)
	last, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(slices.Max(commits)), ".json"))
	l.must(err)
	add := fmt.Appendf(nil, `{"add":{"path":"backfill.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true}}`+"\n", size)
	l.must(os.WriteFile(fmt.Sprintf("%s/people/_delta_log/%020d.json", l.dir, last+1), add, 0o644))
	l.says(exit.Done, line, "forget", "--where", "email=a@x")
	id := l.request("--where", "email=a@x")
	l.ok("run", "--once")
	l.says(exit.Done, line, "forget", "--request", id)
	l.says(exit.Done, "matches removed, rows of other programs not checked", "forget")
	l.says(exit.Done, "sink people has 1 row that twgd has not written", "audit", "--rows")
}
