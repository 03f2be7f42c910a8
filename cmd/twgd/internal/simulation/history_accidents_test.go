package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// This file has what users and other programs do to the table of a history.

// noteAccident tells the model what the table has now.
func (h *history) noteAccident() {
	h.accidents++
	h.suffer(h.ownRows())
}

// loseFile deletes the rows of one data file. In a Delta table, it commits that as a query engine would.
func (h *history) loseFile() {
	rows := h.ownRows()
	if len(rows) == 0 {
		return
	}
	near := h.drawRecord()
	next := slices.IndexFunc(h.logs[near.partition][near.offset:], func(a *account) bool { return a.present })
	key := rows[0].file
	if next >= 0 {
		id := h.logs[near.partition][near.offset+int64(next)].ID
		key = rows[slices.IndexFunc(rows, func(r row) bool { return r.id == id })].file
	}
	h.note("%s is deleted by mistake", key)
	if h.table.Format == parquet {
		h.store.destroy(key)
	} else {
		remove := fmt.Appendf(nil, `{"commitInfo":{"operation":"DELETE"}}`+"\n"+`{"remove":{"path":%q,"dataChange":true,"deletionTimestamp":%d}}`+"\n",
			strings.TrimPrefix(key, h.table.Folder()), time.Now().UnixMilli())
		check(h.store.create(deltaCommitKey(h.table.Folder(), h.reader.logs[h.table].version), remove))
	}
	h.noteAccident()
}

// backup is a copy of the table's folder.
type backup struct {
	objects  map[string][]byte
	commits  map[string][]byte // for the reader, which needs those that a checkpoint has replaced
	requests int               // the number of earlier erasures
}

func (h *history) takeBackup() {
	b := backup{objects: map[string][]byte{}, commits: maps.Clone(h.store.commits), requests: len(h.requests)}
	for _, e := range h.store.list(h.table.Folder()) {
		b.objects[e.Key] = h.store.objects.Get(e.Key)
	}
	h.backups = append(h.backups, b)
}

// restoreBackup replaces the table with a backup. It usually follows the manual, and repeats the later erasures.
func (h *history) restoreBackup() {
	if len(h.backups) == 0 {
		h.eraseSomeone()
	}
	b := h.backups[h.IntN(len(h.backups))]
	h.note("the table is restored to its state after %d erasures", b.requests)
	h.store.destroy(h.table.Folder())
	delete(h.reader.logs, h.table)
	maps.DeleteFunc(h.backfills, func(key string, _ []byte) bool { return b.objects[key] == nil })
	for key, body := range b.objects {
		check(h.store.create(key, body))
		if path.Base(key) == backfillName {
			h.backfills[key] = body
		}
	}
	maps.Copy(h.store.commits, b.commits)
	h.restored = true
	h.findingOutdated = h.valuesFailed
	h.repairUnaudited = h.auditFailed
	h.noteAccident()
	if h.oneIn(4) {
		return
	}
	for _, s := range h.requests[b.requests:] {
		h.erase(s)
	}
}

// restoreAndLose audits a loss among rows that may have been erased twice.
func (h *history) restoreAndLose() {
	h.restoreBackup()
	h.verify()
	h.loseFile()
	h.audit()
}

const backfillName = "backfill.parquet"

// addBackfill writes a file into the folder of a Parquet sink's partition. Its rows have a topic of their own, and the
// offsets of the partition's records.
func (h *history) addBackfill() {
	rows := h.ownRows()
	if h.table.Format != parquet || len(rows) == 0 {
		return
	}
	neighbor := rows[h.IntN(len(rows))]
	partition := h.accounts[neighbor.id].partition
	var added []string
	for offset := range h.logs[partition] {
		added = append(added, fmt.Sprintf(`{"__kafka_topic":"backfill","__kafka_partition":%d,"__kafka_offset":%d,"email":"other@example.org"}`, partition, offset))
	}
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "__kafka_topic", Type: arrow.BinaryTypes.String},
		{Name: "__kafka_partition", Type: arrow.PrimitiveTypes.Int32},
		{Name: "__kafka_offset", Type: arrow.PrimitiveTypes.Int64},
		{Name: "email", Type: arrow.BinaryTypes.String},
	}, nil)
	var body bytes.Buffer
	contents := must(array.TableFromJSON(memory.DefaultAllocator, schema, []string{"[" + strings.Join(added, ",") + "]"}))
	check(pqarrow.WriteTable(contents, &body, int64(len(added)), nil, pqarrow.DefaultWriterProps()))
	key := path.Join(path.Dir(neighbor.file), backfillName)
	h.note("another program writes %s", key)
	h.store.objects.Put(key, body.Bytes())
	h.backfills[key] = body.Bytes()
}
