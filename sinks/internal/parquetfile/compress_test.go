package parquetfile

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/sinks/internal/zstdcell"
)

func TestCellsAreUsedOnlyWhereTheyCompressAboutAsWell(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pattern := zstdcell.Pattern{Varying: 3, Same: 5}
	for name, c := range map[string]struct {
		value func(i uint64) uint64
		cells bool
	}{
		"random low bytes": {func(uint64) uint64 { return random.Uint64N(1 << 24) }, true},
		"runs":             {func(i uint64) uint64 { return i / 20 * 7919 }, false},
		"a misleading start": {func(i uint64) uint64 {
			return random.Uint64N(1<<24) << (min(i/sampleValues, 1) * 32)
		}, false},
	} {
		var page []byte
		for i := range uint64(20_000) {
			page = binary.LittleEndian.AppendUint64(page, c.value(i))
		}
		var e zstdEncoder
		if cells := bytes.Equal(must(e.encodeCells(nil, page, pattern)), e.cells.Append(nil, page, pattern)); cells != c.cells {
			t.Errorf("%s: cells are used: %v", name, cells)
		}
	}
}
