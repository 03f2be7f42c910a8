package deltasharing

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sources/deltasharing/internal/protocol"
)

// fileKey identifies a file. A restore can add the same file again in a later version. The files of a
// snapshot have version 0.
type fileKey struct {
	version int64
	id      string
}

func (k fileKey) compare(other fileKey) int {
	return cmp.Or(cmp.Compare(k.version, other.version), cmp.Compare(k.id, other.id))
}

type fileSize struct{ bytes, rows int64 }

// history is what the server has listed for a range of versions.
type history struct {
	from, to int64
	listing  protocol.Listing
	added    map[fileKey]fileSize
	removed  map[int64]int // files, by version
}

// span is a range of versions that have the same metadata. If it removes files, it has one version.
type span struct {
	from, to int64
	metadata protocol.Metadata
	files    []listedFile // in order
	removed  int
}

type listedFile struct {
	fileKey
	fileSize
}

// spans divides the versions at each change of metadata and around each removal.
func (h *history) spans() (all []span) {
	changed := map[int64]protocol.Metadata{}
	for _, m := range h.listing.Later {
		changed[*m.Version] = m
	}
	metadata := h.listing.Metadata
	for v := h.from; v <= h.to; v++ {
		m, isNew := changed[v]
		if isNew {
			metadata = m
		}
		if v == h.from || isNew || h.removed[v] > 0 || h.removed[v-1] > 0 {
			all = append(all, span{from: v, metadata: metadata, removed: h.removed[v]})
		}
		all[len(all)-1].to = v
	}
	i := 0
	for _, key := range slices.SortedFunc(maps.Keys(h.added), fileKey.compare) {
		for key.version > all[i].to {
			i++
		}
		all[i].files = append(all[i].files, listedFile{key, h.added[key]})
	}
	return all
}
