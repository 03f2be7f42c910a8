// Package mirror keeps a stream from reading its records again on another Kafka cluster, and finds where it continues there.
//
// Raw refuses another cluster id, but the option cluster_id hides it. A mirrored topic then looks like a
// recreated one: it has a new id. Markers beside raw therefore name the real clusters that the stream has read.
package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"regexp"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

const folder = "kafka/"

func marker(c sources.Cluster) string { return folder + "cluster-" + url.QueryEscape(c.ID) }

// Guard compares clusters with what one stream has stored.
type Guard struct {
	Raw   *raw.Store
	Store sources.Store
}

// Admit is Check, and remembers a cluster that passes.
func (g Guard) Admit(ctx context.Context, c sources.Cluster) error {
	if err := g.Check(ctx, c); err != nil {
		return err
	}
	if err := g.Store.Create(ctx, marker(c), nil); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("storing the id of the Kafka cluster: %w", err)
	}
	return nil
}

// Check returns an error if the stream's offsets belong to another cluster. It stores no marker.
func (g Guard) Check(ctx context.Context, c sources.Cluster) error {
	if err := g.Raw.CheckCluster(ctx, cmp.Or(c.Override, c.ID)); err != nil || c.Override == "" || len(c.Partitions) == 0 {
		return err
	}
	markers, err := g.Store.List(ctx, folder)
	if err != nil {
		return fmt.Errorf("listing the stream's Kafka clusters: %w", err)
	}
	if slices.Contains(markers, marker(c)) {
		return nil
	}
	stored, err := g.Raw.Chains(ctx)
	if err != nil && !sharesTopic(c, stored) { // a corrupt partition need not stop the others
		return fmt.Errorf("comparing the Kafka cluster with the stream's partitions: %w", err)
	}
	if stored, err = g.withLaterIDs(ctx, c, stored); err != nil {
		return err
	}
	return judge(c, stored, len(markers) > 0)
}

// withLaterIDs adds a partition of the cluster that continues one which was stored before its topic had an id.
func (g Guard) withLaterIDs(ctx context.Context, c sources.Cluster, stored []record.Partition) ([]record.Partition, error) {
	if sharesTopic(c, stored) || !slices.ContainsFunc(stored, func(p record.Partition) bool { return p.TopicID == [16]byte{} }) {
		return stored, nil
	}
	for _, p := range c.Partitions {
		if _, continues, err := g.Raw.Earlier(ctx, p); err != nil || continues {
			return append(slices.Clip(stored), p), err
		}
	}
	return stored, nil
}

// Recreated lists the topics in now that raw has only under another id. first has the partitions of the stream's first start,
// which need no request. It serves a warning, so it skips what it cannot read.
func Recreated(ctx context.Context, store *raw.Store, now, first map[record.Partition]int64) (topics []string) {
	later := map[string]record.Partition{}
	for p := range now {
		if _, known := first[p]; !known {
			later[p.Topic] = p
		}
	}
	if len(later) == 0 {
		return nil
	}
	chains, _ := store.Chains(ctx)
	ids := map[string][][16]byte{}
	for _, c := range chains {
		ids[c.Topic] = append(ids[c.Topic], c.TopicID)
	}
	for topic, p := range later {
		if len(ids[topic]) == 0 || slices.Contains(ids[topic], p.TopicID) {
			continue
		}
		if chain, _, err := store.Earlier(ctx, p); err == nil && !slices.Contains(ids[topic], chain.TopicID) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// generatedID matches the cluster ids that Kafka and Confluent Cloud assign, unlike a name that a user has chosen.
var generatedID = regexp.MustCompile(`^([\w-]{21}[AQgw]|lkc-\w+)$`)

// judge decides on a cluster that has no marker. marked says that another has one; a stream has none if it was
// read without cluster_id, or by a release without markers.
func judge(c sources.Cluster, stored []record.Partition, marked bool) error {
	switch {
	case len(stored) == 0, sharesTopic(c, stored):
		return nil
	case !marked && c.ID == c.Override:
		return nil
	case !marked && !generatedID.MatchString(c.Override) && !sharesName(c, stored): // nothing suggests a move
		return nil
	}
	first := slices.MinFunc(c.Partitions, record.Partition.Compare)
	return fmt.Errorf("cluster_id is %q, but the brokers belong to Kafka cluster %q, where topic %s has a new id, so mirrored records would be stored twice: "+
		"restore the original brokers, or remove cluster_id, set start to committed or a time, and run `twgd apply`",
		c.Override, c.ID, first.Topic)
}

// sharesTopic reports whether the cluster has a stored topic with the same id.
func sharesTopic(c sources.Cluster, stored []record.Partition) bool {
	known := map[record.Partition]bool{}
	for _, p := range stored {
		known[record.Partition{Topic: p.Topic, TopicID: p.TopicID}] = true
	}
	return slices.ContainsFunc(c.Partitions, func(p record.Partition) bool {
		return known[record.Partition{Topic: p.Topic, TopicID: p.TopicID}]
	})
}

func sharesName(c sources.Cluster, stored []record.Partition) bool {
	known := map[string]bool{}
	for _, p := range stored {
		known[p.Topic] = true
	}
	return slices.ContainsFunc(c.Partitions, func(p record.Partition) bool { return known[p.Topic] })
}
