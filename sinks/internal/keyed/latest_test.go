package keyed

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestVersionOrder(t *testing.T) {
	at := func(topicID byte, number, generation int32, offset, timestamp int64) Version {
		p := record.Partition{Topic: "t", TopicID: [16]byte{topicID}, Number: number, Generation: generation}
		return VersionOf(p).With(&record.Record{Offset: offset, Timestamp: timestamp})
	}
	for name, pair := range map[string][2]Version{
		"offset, whatever the timestamp":     {at(1, 0, 0, 255, 9), at(1, 0, 0, 256, 1)},
		"generation, whatever the offset":    {at(1, 0, 0, 9, 9), at(1, 0, 1, 0, 1)},
		"timestamp across partitions":        {at(1, 1, 0, 9, 1), at(1, 0, 0, 0, 2)},
		"no timestamp comes first":           {at(1, 1, 0, 9, -1), at(1, 0, 0, 0, 0)},
		"partition number at the same time":  {at(1, 0, 0, 9, 1), at(1, 1, 0, 0, 1)},
		"timestamp across recreated topics":  {at(1, 0, 0, 9, 1), at(2, 0, 0, 0, 2)},
		"the same, whatever the topics' ids": {at(2, 0, 0, 9, 1), at(1, 0, 0, 0, 2)},
	} {
		if old, new := pair[0], pair[1]; !new.After(&old) || old.After(&new) || new.After(&new) {
			t.Errorf("%s: %x must come before %x", name, old, new)
		}
	}
}

func TestFoldChanges(t *testing.T) {
	var changes []Change
	var rows []int
	for i, text := range []string{"a", "a y", "b", "a x y", "a x y", "b", "c x"} { // key, then unchanged values
		words := strings.Fields(text)
		changes = append(changes, Change{Version{}.With(&record.Record{Offset: int64(i)}), KeyHash{words[0][0]}, words[1:]})
		rows = append(rows, i)
	}
	if got, want := Fold(changes, rows), [][]int{{0}, {1}, {4, 5, 6}}; !reflect.DeepEqual(got, want) {
		t.Errorf("rounds are %v, want %v", got, want)
	}
}

func TestEqualNumbersAreOneKey(t *testing.T) {
	for text, want := range map[string]string{"120": "12e1", "01200000e-4": "12e1", "-00015e-1": "-15e-1", "0": "0", "0e-2": "0", "NaN": "NaNe0"} {
		if got := string(NormalizeNumber([]byte("10"+text), 2)); got != "10"+want {
			t.Errorf("%s becomes %s, want %s", text, got[2:], want)
		}
	}
}

func TestNamesField(t *testing.T) {
	for text, want := range map[string]bool{`{"shop":1,"ID":2}`: true, `{"idx":1,"Valid":2}`: false, `"id"`: false, "id": false, "": false} {
		key, got := []byte(text), false
		if allocations := testing.AllocsPerRun(10, func() { got = NamesField(key, "id") }); got != want || allocations > 0 {
			t.Errorf("%s: got %v with %v allocations, want %v with none", text, got, allocations, want)
		}
	}
}
