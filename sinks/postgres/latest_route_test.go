package postgres

import (
	"bytes"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/pgtext"
)

func versionAt(offset int64) keyed.Version {
	return keyed.VersionOf(record.Partition{Topic: "t"}).With(&record.Record{Offset: offset})
}

func lineageAt(offsets ...int64) (l lineage) {
	for _, offset := range offsets {
		v := versionAt(offset)
		l = append(l, v[:]...)
	}
	return l
}

func TestLineageOrder(t *testing.T) {
	ascending := []lineage{nil, foreignLineage, lineageAt(1), make(lineage, versionSize).via(versionAt(5)), foreignLineage.via(versionAt(5)),
		lineageAt(5, 1), lineageAt(5, 3, 2), lineageAt(5, 3), lineageAt(5), lineageAt(6, 0)}
	for i, later := range ascending {
		for _, earlier := range ascending[:i] {
			if !later.after(earlier) || earlier != nil && earlier.after(later) || later.after(later) {
				t.Errorf("%x must come before %x", earlier, later)
			}
		}
	}
}

func TestLineageKeepsItsOriginThroughManyChanges(t *testing.T) {
	l := lineageAt(0)
	for offset := range int64(100) {
		l = l.via(versionAt(offset + 1))
	}
	if want := lineageAt(100, 99, 98, 97, 96, 95, 94, 0); string(l) != string(want) {
		t.Errorf("the lineage is %x, want %x", l, want)
	}
}

func FuzzHashHeader(f *testing.F) {
	t := &table{latest: &Latest{}, key: []found{{name: "id", typ: valueType{format: formatInt4}}}}
	want, ok := t.hashHeader([]byte(`{"id":1}`))
	for _, same := range []string{` {"ID": 1.0} `, `{"other":"1"}`, `{"schema":{"type":"struct"},"payload":{"n":2,"id":1}}`} {
		if got, _ := t.hashHeader([]byte(same)); !ok || got != want {
			f.Errorf("%s is not the key 1", same)
		}
		f.Add([]byte(same))
	}
	f.Fuzz(func(test *testing.T, header []byte) {
		if _, ok := t.hashHeader(header); ok && pgtext.JSONFault(bytes.TrimSpace(header)) != "" {
			test.Errorf("%q is accepted", header)
		}
	})
}
