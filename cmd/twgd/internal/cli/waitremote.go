package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/pipeline"
)

// This file is `twgd wait --url`.

// remoteWaitInterval is the pause between the requests to a node, each of which asks all nodes of its cluster.
const remoteWaitInterval = 5 * time.Second

// remoteReviewInterval is the pause between two inspections by a node.
const remoteReviewInterval = 30 * time.Second

// awaitRemote polls the status of a node, and has it review the tables before they count as complete. It keeps waiting
// while the node is unreachable, as during a restart.
func awaitRemote(ctx context.Context, address string, t *waitTarget, report func(pipeline.Completeness)) (pipeline.WaitResult, error) {
	client, err := admin.Remote(address)
	if err != nil {
		return pipeline.WaitResult{}, exit.With(exit.Usage, fmt.Errorf("--url: %w", err))
	}
	for {
		result, stream, err := askCompleteness(ctx, client, t)
		if err == nil && !result.Through.Before(t.Wanted) {
			result = askReview(ctx, client, t, stream, result)
		}
		if err != nil || result.Unsupported || !result.Through.Before(t.Wanted) || !time.Now().Before(t.deadline) {
			return result, err
		}
		report(result.Completeness)
		pause := remoteWaitInterval
		if result.Unsettled != "" { // the status does not show that, so the next round inspects the tables again
			pause = remoteReviewInterval
		}
		if err := retry.Sleep(ctx, min(pause, time.Until(t.deadline))); err != nil {
			return result, err
		}
	}
}

// askCompleteness also returns the status of the stream. It returns an error only if waiting cannot help.
func askCompleteness(ctx context.Context, client *admin.Client, t *waitTarget) (result pipeline.WaitResult, _ *pipeline.Status, _ error) {
	ctx, cancel := context.WithTimeout(ctx, answerFor)
	defer cancel()
	pattern := ""
	if t.Topic != "" {
		pattern = "*"
	}
	overview, _, err := get[node.Overview](ctx, client, overviewWith(pattern))
	if errors.Is(err, admin.ErrPassword) {
		return result, nil, err
	} else if err != nil {
		result.HeldBy = err.Error()
		return result, nil, nil
	}
	for _, stream := range overview.Streams {
		for i := range stream.Sinks {
			if k := &stream.Sinks[i]; stream.Name == t.Stream && k.Name == t.Sink {
				result.Findings = findingsOf(k, t.Topic)
				result.Completeness = completenessOf(&stream, k, t.Topic)
				return result, &stream, nil
			}
		}
	}
	return result, nil, exit.With(exit.Usage, fmt.Errorf("the node has no sink %s/%s; `twgd status --url` lists its streams and sinks", t.Stream, t.Sink))
}

// longestReview is how long the command waits for a review, whatever its timeout.
const longestReview = time.Hour

// askReview adds the node's review to a result whose offsets are complete. Damage withdraws the time.
func askReview(ctx context.Context, client *admin.Client, t *waitTarget, stream *pipeline.Status, result pipeline.WaitResult) pipeline.WaitResult {
	ctx, cancel := context.WithTimeout(ctx, longestReview)
	defer cancel()
	view := node.ReviewView(rand.Text(), cmp.Or(stream.ID, stream.Name), t.Sink, t.Topic)
	for {
		code, answer, err := getReview(ctx, client, view)
		switch {
		case code == http.StatusNotFound:
			result.NotChecked = []string{"whether rows or files are missing, or records were rejected: that needs a node of twgd 0.7.0"}
			return result
		case err != nil:
			result.Completeness = pipeline.Completeness{HeldBy: "the node has not inspected the tables: " + err.Error()}
			return result
		case answer.Review != nil:
			result.Review = *answer.Review
			if held := result.Hold(); held != "" {
				result.Completeness = pipeline.Completeness{HeldBy: held}
			}
			return result
		}
		_ = retry.Sleep(ctx, time.Second) // the next request reports that ctx has ended
	}
}

func getReview(ctx context.Context, client *admin.Client, view string) (code int, answer node.ReviewAnswer, _ error) {
	ctx, cancel := context.WithTimeout(ctx, answerFor)
	defer cancel()
	code, body, err := client.Get(ctx, "/"+view)
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}
	return code, answer, err
}

// findingsOf returns the findings about a topic's table, or about the whole sink if topic is empty.
func findingsOf(k *pipeline.SinkStatus, topic string) []change.Report {
	table := topic // as in a file sink
	if k.Tables != nil {
		if i := slices.IndexFunc(k.Tables.Listed, func(t pipeline.SinkTable) bool { return slices.Contains(t.Topics, topic) }); i >= 0 {
			table = k.Tables.Listed[i].Name
		}
	}
	return slices.DeleteFunc(slices.Clone(k.Findings), func(f change.Report) bool {
		return topic != "" && f.Table != "" && f.Table != table && f.Topic != topic
	})
}

// completenessOf returns that of a topic's table, or of the whole sink if topic is empty.
func completenessOf(stream *pipeline.Status, k *pipeline.SinkStatus, topic string) pipeline.Completeness {
	c := k.Completeness
	if topic != "" && !c.Unsupported {
		c = topicCompleteness(stream, k, topic)
	}
	if c.HeldBy == "" && c.Through.IsZero() {
		c.HeldBy = "no node reports a time yet; that takes a minute after a start or an apply"
	} else if c.HeldBy == "" {
		c.HeldBy = "the nodes advance it twice a minute"
	}
	return c
}

func topicCompleteness(stream *pipeline.Status, k *pipeline.SinkStatus, topic string) pipeline.Completeness {
	if k.Tables != nil {
		for _, table := range k.Tables.Listed {
			if slices.Contains(table.Topics, topic) {
				return table.Completeness
			}
		}
	} else if slices.ContainsFunc(stream.Partitions, func(p pipeline.PartitionStatus) bool { return p.Topic == topic }) {
		if len(k.Findings) > 0 && len(findingsOf(k, topic)) == 0 {
			return pipeline.Completeness{Through: k.OthersThrough}
		}
		return k.Completeness
	}
	return pipeline.Completeness{HeldBy: "no node reports on a topic " + topic}
}
