package node

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/pipeline"
)

func TestBacklogsOfNodesAreMerged(t *testing.T) {
	shared := func(windows, records int64, oldest float64, working string) backlogAnswer {
		return backlogAnswer{pipeline.BacklogStatus{Stream: "s", Sink: "ice", Windows: windows, Records: records, Oldest: oldest, Working: working}, true}
	}
	own := func(records int64, oldest float64, fault string) backlogAnswer {
		return backlogAnswer{pipeline.BacklogStatus{Stream: "s", Sink: "delta", Records: records, Oldest: oldest, Error: fault}, false}
	}
	sent, err := json.Marshal(map[string][]backlogAnswer{
		"a": {own(5, 2, "")},
		"b": {own(7, 9, "unreachable"), shared(1, 100, 80, "orders/0 [0, 100)")},
		"c": {own(0, 0, ""), shared(3, 300, 90, "")},
		"d": {shared(3, 300, 89, "")},
	})
	if err != nil {
		t.Fatal(err)
	}
	var answers map[string][]backlogAnswer
	if err := json.Unmarshal(sent, &answers); err != nil {
		t.Fatal(err)
	}
	want := []pipeline.BacklogStatus{
		{Stream: "s", Sink: "delta", Records: 12, Oldest: 9, Error: "unreachable"},
		{Stream: "s", Sink: "ice", Windows: 3, Records: 300, Oldest: 90, Working: "orders/0 [0, 100)"},
	}
	if got := mergeBacklogs(answers); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
