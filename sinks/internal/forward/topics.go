package forward

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/sinks"
)

// topicNote begins the name of the note for a computed topic.
const topicNote = "computed-topic-"

// Topics enforces max_topics. It keeps the set of topics in the sink's notes, so that the limit holds across
// restarts and nodes. It is not safe for concurrent use.
type Topics struct {
	notes sinks.Notes // may be nil
	most  int
	known map[string]bool // by note
}

// NewTopics returns the set of a sink's computed topics. notes may be nil.
func (r Routing) NewTopics(notes sinks.Notes) *Topics {
	return &Topics{notes: notes, most: r.maxTopics(), known: map[string]bool{}}
}

func noteOf(topic string) string {
	sum := sha256.Sum256([]byte(topic))
	return fmt.Sprintf("%s%x", topicNote, sum[:16])
}

// Has reports whether a topic was in the set when it was last read or changed.
func (t *Topics) Has(topic string) bool { return t.known[noteOf(topic)] }

// Load reads the set.
func (t *Topics) Load(ctx context.Context) error {
	if t.notes == nil {
		return nil
	}
	names, _, err := t.notes.Load(ctx)
	if err != nil {
		return Failure(sinks.Retry, err, "cannot read the sink's notes beside raw")
	}
	for _, name := range names {
		if strings.HasPrefix(name, topicNote) {
			t.known[name] = true
		}
	}
	return nil
}

// Use calls open, which finds or creates a topic, unless that would exceed the limit. It then adds the topic to the set.
func (t *Topics) Use(ctx context.Context, topic string, open func() error) error {
	note := noteOf(topic)
	if !t.known[note] {
		if err := t.Load(ctx); err != nil {
			return err
		}
	}
	if t.known[note] {
		return open()
	}
	if len(t.known) >= t.most {
		return Failure(sinks.Blocked, nil, "topic_column has given %d topics, and another would exceed max_topics; raise it, or list the valid values in topic_values to reject the others", len(t.known))
	}
	if err := open(); err != nil {
		return err
	}
	if t.notes != nil {
		if err := t.notes.Add(ctx, note); err != nil {
			return Failure(sinks.Retry, err, "cannot store the sink's note beside raw")
		}
	}
	t.known[note] = true
	return nil
}
