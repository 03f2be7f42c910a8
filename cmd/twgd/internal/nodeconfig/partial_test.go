package nodeconfig

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/config"
)

func TestBrokenFileSelectsNoOtherNode(t *testing.T) {
	for text, want := range map[string]bool{
		"node:\n  data_dir: /a\nstreams: [": true,
		"node:\n  id: a\ndata_dir: /a\n[":   false,
		"[":                                 false,
	} {
		if _, ok := nodeSections([]config.Text{{Data: []byte(text)}}); ok != want {
			t.Errorf("%q: got %v", text, ok)
		}
	}
}

func FuzzSplitSections(f *testing.F) {
	f.Add([]byte("# a\nnode:\n  id: a\n\"streams\": ["))
	f.Fuzz(func(t *testing.T, data []byte) {
		size := 0
		for _, text := range splitSections(data) {
			size += len(text)
		}
		if size != len(data) {
			t.Errorf("the sections have %d of %d bytes", size, len(data))
		}
	})
}
