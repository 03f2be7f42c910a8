package datafile

import "testing"

func TestFilesWithSeveralRowsPerRecordAreCopiedOnlyIfOutOfOrder(t *testing.T) {
	for want, offsets := range map[bool][]int64{true: {0, 0, 1, 1, 2, 2}, false: {0, 1, 2, 0, 1, 2}} {
		index, r := Index{}, OffsetReader{}
		for position, offset := range offsets {
			index.add(Origin{}, offset, int64(position))
		}
		if err := r.Select(Selection{Runs: func() ([]Run, error) { return index[Origin{}], nil }}); err != nil || r.files[0].ascending != want {
			t.Errorf("the offsets %v count as ascending: %v, %v", offsets, r.files[0].ascending, err)
		}
	}
}
