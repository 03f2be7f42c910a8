package files

import (
	"cmp"
	"context"

	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
)

// expectedParts is how many parts are announced to the prefetcher at a time.
const expectedParts = 1024

// readAhead opens the files of one shard, and hides a bucket's latency. It changes neither their order nor the cursor.
type readAhead struct {
	*folder.Prefetcher
	origin *origin
	next   uint64 // the first part that was not announced
}

func newReadAhead(o *origin) readAhead {
	return readAhead{Prefetcher: folder.NewPrefetcher(o.folder), origin: o}
}

func entryOf(f *catalog.File) folder.Entry { return folder.Entry{Name: f.Name, Stat: f.Stat} }

// expect announces the parts that are read next, unless the first one is expected already.
func (a *readAhead) expect(ctx context.Context, parts []catalog.Part) {
	if parts[0].Number < a.next || a.origin.folder.Local() {
		return
	}
	var entries []folder.Entry
	for _, part := range parts[:min(len(parts), expectedParts)] {
		if f := a.origin.catalog.File(part.File); f != nil && f.Gone == 0 {
			entries = append(entries, entryOf(f))
		}
		a.next = part.Number + 1
	}
	a.Expect(ctx, entries)
}

// follow reads ahead in a part's file, unless its format is read out of order.
func (a *readAhead) follow(p *openPart) {
	if name := cmp.Or(a.origin.opt.Format, p.file.Format); name != format.Parquet && name != format.Arrow {
		folder.ReadAhead(p.data.File)
	}
}
