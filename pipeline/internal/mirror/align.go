package mirror

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// mark stands for a record when two clusters are compared.
type mark struct {
	offset, timestamp int64
	content           [sha256.Size]byte
	erased            bool // only its offset is known
}

func markOf(r *record.Record) mark {
	h := sha256.New()
	h.Write(binary.AppendVarint(nil, int64(len(r.Key))))
	h.Write(r.Key)
	h.Write(r.Value)
	return mark{offset: r.Offset, timestamp: r.Timestamp, content: [sha256.Size]byte(h.Sum(nil))}
}

// convincingRun is how many equal records in a row identify a place in a copy that has other timestamps.
const convincingRun = 8

// align returns the offset in a copy that follows raw's last record. tail is the end of raw, which was stored at the time
// written, and window is a part of the copy. hint is the configured start. ok is false unless the place is certain.
func align(tail, window []mark, written, hint int64) (next int64, ok bool) {
	erased := 0
	for len(tail) > 0 && tail[len(tail)-1].erased {
		tail, erased = tail[:len(tail)-1], erased+1
	}
	if len(tail) == 0 {
		return 0, false
	}
	last := tail[len(tail)-1]
	var equal, best []int
	longest := 0
	for i, m := range window {
		if m.content != last.content {
			continue
		}
		equal = append(equal, i)
		if m.timestamp != last.timestamp {
			continue
		}
		if n := run(tail, window[:i+1]); n > longest {
			best, longest = []int{i}, n
		} else if n == longest {
			best = append(best, i)
		}
	}
	offHint := func(i int) bool { return window[i].offset+int64(erased)+1 != hint }
	switch {
	case len(best) > 1:
		best = slices.DeleteFunc(best, offHint)
	case len(best) == 0 && len(equal) == 1 && (!offHint(equal[0]) || run(tail, window[:equal[0]+1]) >= convincingRun):
		best = equal
	}
	if len(best) != 1 || best[0]+erased >= len(window) {
		return 0, false
	}
	// If compaction has removed an erased record from the copy, skipping its place would lose a later one.
	at, end := window[best[0]], window[best[0]+erased]
	return end.offset + 1, erased == 0 || end.offset == at.offset+int64(erased) && end.timestamp <= written
}

// run counts the records with which both lists end.
func run(tail, window []mark) (n int) {
	for ; n < min(len(tail), len(window)); n++ {
		if m := tail[len(tail)-1-n]; !m.erased && m.content != window[len(window)-1-n].content {
			break
		}
	}
	return n
}

// overlap counts the records from an offset on that are among raw's last ones.
func overlap(tail, window []mark, from int64) (n int64) {
	stored := map[mark]bool{}
	for _, m := range tail {
		stored[mark{timestamp: m.timestamp, content: m.content}] = true
	}
	for _, m := range window {
		if m.offset >= from && stored[mark{timestamp: m.timestamp, content: m.content}] {
			n++
		}
	}
	return n
}
