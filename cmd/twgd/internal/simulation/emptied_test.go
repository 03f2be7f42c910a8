package simulation

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
)

func TestLateUploadOfAFileThatNoLongerHasRowsFails_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second,
		Traffic: 3 * time.Second, Hurried: true, Actions: []string{"erase an upload"}})
}

// eraseUpload erases the only record of a file that a suspended node is uploading, and applies an edit. When the node
// has resumed, the file must have no rows, and the columns of the other files.
func eraseUpload(o *operator) {
	lake, m := table{Stream: clicks, Sink: "lake", Format: parquet}, o.machines[1]
	o.sources.quiet = true
	defer func() { o.sources.quiet = false }()
	o.sleep(time.Minute) // until the earlier records are in files
	e, key := o.holdUploadOfOneRecord(m, lake)
	other := o.reader.parquetFiles(lake)[0]
	o.suspend(m, func() {
		o.store.setBroken(lake, fails) // so that the next owner cannot store the file before the erasure
		o.erase(clicks, "--key ", e.Person)
		o.sleep(time.Minute)
		o.store.setBroken(lake, sound)
		edited := o.current()
		edited.Factor++
		o.publish(edited)
		if code := o.apply(o.machines[0]); code != 0 {
			o.fail(refused, "the apply has ended with exit code %d", code)
		}
	})
	o.sleep(time.Second)
	o.verify(running)
	if stored := o.reader.read(key); stored == nil || len(stored.rows) > 0 {
		o.fail(wrongRow, "%s should exist without rows, but has %+v", key, stored)
	}
	if got, want := o.store.parquetSchema(key), o.store.parquetSchema(other); got != want {
		o.fail(wrongRow, "the file without rows has the schema %s, and the others have %s", got, want)
	}
}

// holdUploadOfOneRecord posts the only record of a new person to a node. It returns when the node is about to store
// that record's file in a table, and leaves the request held.
func (o *operator) holdUploadOfOneRecord(m *machine, t table) (e *entry, key string) {
	var held atomic.Pointer[string]
	upload := m.node.holdRequests(func(r request) bool {
		uploads := r.publishesRows() && strings.HasPrefix(r.key, t.Folder())
		if uploads {
			held.Store(&r.key)
		}
		return uploads
	})
	clear(o.sources.active[clicks][:])
	e = o.newEntry(clicks)
	clear(o.sources.active[clicks][:])
	e.copies = 1
	if !o.post(m, e.ID, must(json.Marshal(e.event))) {
		o.fail(refused, "%v has not accepted a record", m)
	}
	e.acknowledged, e.arrived = time.Now(), time.Now()
	o.await("the upload", upload.caught.Load)
	return e, *held.Load()
}

func (s *store) parquetSchema(key string) string {
	return must(file.NewParquetReader(bytes.NewReader(s.objects.Get(key)))).MetaData().Schema.String()
}
