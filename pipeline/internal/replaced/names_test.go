package replaced

import (
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

func TestFlattenedNamesApplyOnlyToTheirTopics(t *testing.T) {
	keys := map[string][]string{"orders": {"id"}, "orders2": {"sku"}, "users": {"id"}}
	names := Names(func(topic string) []string {
		return ListsFor(sinks.Keying{Columns: keys[topic], FromValue: true}, false)
	})
	for _, topics := range [][]string{{"orders", "users"}, {"orders", "orders2", "users"}} {
		flat := names.Flatten(topics)
		for _, topic := range topics {
			if got, want := forTopic(flat, topic), names(topic); !slices.Equal(got, want) {
				t.Errorf("of %q, topic %s gets %q, want %q", topics, topic, got, want)
			}
		}
	}
	if got, want := ByTopic(names.Flatten([]string{"orders", "orders2"}))["orders2"], []string{"value(sku)", "value(sku)/deleted"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
