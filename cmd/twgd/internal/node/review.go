package node

import (
	"context"
	"net/url"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
)

// ReviewAnswer is the answer of /review, with which `twgd wait --url` has a node inspect tables.
type ReviewAnswer struct {
	Review *pipeline.Review `json:"review"` // nil if it has not ended; the client then repeats its request
}

// reviewWithin is how long one request waits for its review.
const reviewWithin = 5 * time.Second

// ReviewView returns the view for the review of a sink, or of one topic's table. id tells it from other reviews.
func ReviewView(id, stream, sink, topic string) string {
	return "review?" + url.Values{"id": {id}, "stream": {stream}, "sink": {sink}, "topic": {topic}}.Encode()
}

func (n *Node) review(ctx context.Context, query url.Values) any {
	ctx, cancel := context.WithTimeout(ctx, reviewWithin)
	defer cancel()
	for _, s := range n.streams.all() {
		if s.Name() == query.Get("stream") {
			return ReviewAnswer{s.Review(ctx, query.Get("id"), query.Get("sink"), query.Get("topic"))}
		}
	}
	return ReviewAnswer{&pipeline.Review{NotChecked: []string{"whether rows or files are missing: this node does not run the stream"}}}
}
