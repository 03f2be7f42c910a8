package delta

import (
	"cmp"
	"strconv"

	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

// totals describes some data files.
type totals struct {
	files, bytes int64
	rows         int64 // without hidden ones
	uncounted    bool  // a file has no statistics
}

func (t *totals) add(d *definition.Definition, a *txlog.Add) {
	rows := d.Extent(a).Rows
	t.files, t.bytes, t.rows, t.uncounted = t.files+1, t.bytes+a.Size, t.rows+rows, t.uncounted || rows == 0
	if a.Vector != nil {
		t.rows -= a.Vector.Cardinality
	}
}

// metrics returns the operationMetrics of a change, under the names that Spark uses for its operation. A file that
// only gets another deletion vector is neither added nor removed.
func (c *change) metrics(d *definition.Definition) map[string]string {
	var added, removed totals
	hiding := map[string]*txlog.Add{}
	for _, a := range c.vectors.adds() {
		hiding[a.Path] = a
	}
	for _, a := range c.upload.adds() {
		added.add(d, cmp.Or(hiding[a.Path], a))
	}
	for _, a := range c.remove {
		if hiding[a.Path] == nil {
			removed.add(d, a)
		}
	}
	var counts map[string]int64
	switch c.operation {
	case "STREAMING UPDATE":
		counts = map[string]int64{"numOutputRows": added.rows, "numOutputBytes": added.bytes, "numAddedFiles": added.files, "numRemovedFiles": removed.files}
	case "MERGE":
		counts = map[string]int64{"numOutputRows": added.rows, "numTargetFilesAdded": added.files, "numTargetBytesAdded": added.bytes,
			"numTargetFilesRemoved": removed.files, "numTargetBytesRemoved": removed.bytes}
	case "CREATE OR REPLACE TABLE AS SELECT":
		counts = map[string]int64{"numOutputRows": added.rows, "numOutputBytes": added.bytes, "numFiles": added.files}
	case "OPTIMIZE", "DELETE":
		counts = map[string]int64{"numAddedFiles": added.files, "numAddedBytes": added.bytes, "numRemovedFiles": removed.files, "numRemovedBytes": removed.bytes}
		if !c.rearranges && !removed.uncounted {
			counts["numDeletedRows"], counts["numCopiedRows"] = removed.rows-added.rows, added.rows
		}
	}
	out := map[string]string{}
	for name, n := range counts {
		out[name] = strconv.FormatInt(n, 10)
	}
	return out
}
