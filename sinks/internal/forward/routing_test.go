package forward

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

func batchOf(kind column.Kind, fill func(*column.Column)) *sinks.Batch {
	b := &sinks.Batch{Values: column.NewBatch(&column.Shape{Fields: []column.Field{{Name: "c", Type: column.Type{Kind: kind}}}})}
	fill(b.Values.Column(0))
	b.Values.EndRows(1)
	return b
}

func text(s string) *sinks.Batch {
	return batchOf(column.Text, func(c *column.Column) { c.AppendBytes([]byte(s)) })
}

func TestRoute(t *testing.T) {
	null := batchOf(column.Text, (*column.Column).AppendNull)
	byKey, byTopic := Routing{KeyColumn: "c"}, Routing{Topic: "{column}", TopicColumn: "c"}
	for name, c := range map[string]struct {
		Routing
		batch               *sinks.Batch
		tombstone           bool
		key, topic, refusal string
	}{
		"text":           {Routing: byKey, batch: text(`"é"`), key: `"é"`},
		"empty text":     {Routing: byKey, batch: text(""), tombstone: true},
		"number":         {Routing: byKey, batch: batchOf(column.Int32, func(c *column.Column) { c.AppendInt32(-7) }), key: "-7"},
		"date":           {Routing: byTopic, batch: batchOf(column.Date, func(c *column.Column) { c.AppendInt32(1) }), topic: "1970-01-02"},
		"null key":       {Routing: byKey, batch: null},
		"null tombstone": {Routing: byKey, batch: null, tombstone: true, refusal: "would delete nothing"},
		"null topic":     {Routing: byTopic, batch: null, refusal: "is null"},
		"empty topic":    {Routing: byTopic, batch: text(""), refusal: "must have 1 to 249"},
		"path":           {Routing: byTopic, batch: text("a/b"), refusal: "must have 1 to 249"},
		"internal topic": {Routing: byTopic, batch: text("_schemas"), refusal: "underscore"},
		"listed":         {Routing: Routing{Topic: "{column}", TopicColumn: "c", TopicValues: []string{"_a"}}, batch: text("_a"), topic: "_a"},
	} {
		router, err := c.NewRouter(c.batch, func(string) string { return "" })
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second answer may be cached
			to, refusal := router.Route(0, c.tombstone)
			if !strings.Contains(refusal, c.refusal) || c.refusal == "" && (refusal != "" || string(to.Key) != c.key || to.Topic != c.topic) {
				t.Errorf("%s: got %q, %q", name, to, refusal)
			}
		}
	}
	if _, err := (Routing{KeyColumn: "other"}).NewRouter(null, nil); err == nil || sinks.KindOf(err) != sinks.Blocked {
		t.Errorf("a missing column gives %v", err)
	}
}

func TestOptionsWithoutEffectAreRefused(t *testing.T) {
	for want, r := range map[string]Routing{
		"":                        {Topic: "a.{column}", TopicColumn: "c", TopicValues: []string{"x"}, MaxTopics: 1},
		"topic: write {column}":   {Topic: "a", TopicColumn: "c"},
		"topic: {column} needs":   {Topic: "{column}"},
		"topic_values: this":      {Topic: "a", TopicValues: []string{"x"}},
		"max_topics: this":        {Topic: "a", MaxTopics: 5},
		"topic_values: the list":  {Topic: "{column}", TopicColumn: "c", TopicValues: []string{"x", "y"}, MaxTopics: 1},
		"topic_values: use 1 to ": {Topic: "{column}", TopicColumn: "c", TopicValues: []string{"x y"}},
	} {
		got := ""
		if r.Check("", func(key, _, problem string) { got += key + ": " + problem }); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%+v: got %q, want %q", r, got, want)
		}
	}
}
