package files

import (
	"fmt"

	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
)

// beginsSnapshot reports whether the next row of a part would be the first of a snapshot.
func (r *reader) beginsSnapshot(part catalog.Part) bool {
	return r.origin.opt.Snapshots && r.cursor.at.Offset == 0 && part.From.Offset == 0 && part.After == 0
}

// rowKey is the key of a snapshot's row if no field is. It differs between versions of the file, whose
// rows are unrelated even if they have the same number.
func rowKey(f *catalog.File, number int64) []byte { return fmt.Appendf(nil, "%d:%d", f.ID, number) }
