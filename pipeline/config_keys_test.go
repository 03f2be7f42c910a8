package pipeline

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

type dialectSource struct {
	sources.Config
	Dialect string `yaml:"dialect" reach:"new_rows"`
}

type bucketedSink struct {
	sinks.Config
	Buckets int    `yaml:"buckets" reach:"planned" setting:"layout"`
	Format  string `yaml:"format" reach:"planned" setting:"row"`
	Stamp   bool   `yaml:"stamp" reach:"new_rows"`
}

func TestPlanListsEditsByTheTagsOfCurrentAndFormerKinds(t *testing.T) {
	s := Config{Sinks: []SinkConfig{{Name: "k"}}, kinds: kindTypes{sources: []reflect.Type{reflect.TypeFor[*dialectSource]()}}}
	s.Sinks[0].Options = new(bucketedSink)
	forward := change.Forward{Keys: s.settingKeys(), Settings: change.Settings{"source": "new"}}
	forward.Written = []change.Settings{{
		"source": "former", "source.dialect": "a", "dedup.mode": "drop", "decode.key.infer_times": "timestamp", "sinks.k.max_record": "1B", "sinks.k.stamp": "true",
	}}
	step, lasting := forward.Step(func(_, _ string) bool { return false })
	if len(step.Reasons) != 5 || !slices.Equal(lasting, []string{"source.dialect: a -> the default"}) {
		t.Errorf("the edits are %q, of which %q leave old values", step.Reasons, lasting)
	}
}

func TestOnlyLayoutSettingsWaitForAnApply(t *testing.T) {
	s := Config{Sinks: []SinkConfig{{Name: "k"}}}
	s.Sinks[0].Options = new(bucketedSink)
	sink := change.Sink{Keys: s.settingKeys().Sinks["k"], Settings: change.Settings{"buckets": "8", "format": "new"}}
	got := sink.InEffect(change.Settings{"buckets": "4", "format": "old"}, nil)
	if got["buckets"] != "4" || got["format"] != "new" {
		t.Errorf("the settings in effect are %v", got)
	}
}
