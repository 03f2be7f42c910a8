package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

var _ sources.Clustered = (*Config)(nil)

// Cluster implements sources.Clustered.
func (c *Config) Cluster(ctx context.Context) (sources.Cluster, error) {
	o := Options{Config: *c, Deps: sources.Deps{Client: "twgd-validate"}}
	if err := o.complete(); err != nil {
		return sources.Cluster{}, fmt.Errorf("kafka: %w", err)
	}
	w, err := newWire(ctx, &o)
	if err != nil {
		return sources.Cluster{}, fmt.Errorf("kafka: %w", err)
	}
	defer w.Close()
	seen, err := w.topology(ctx, o.names())
	if err != nil {
		return sources.Cluster{}, fmt.Errorf("kafka: fetching topic metadata: %w", err)
	}
	return o.clusterOf(seen), nil
}

func (o *Options) clusterOf(seen topology) sources.Cluster {
	out, wanted := sources.Cluster{ID: seen.cluster, Override: o.ClusterID}, o.wanted()
	for name, t := range seen.topics {
		if t.err != nil || !wanted(name) {
			continue
		}
		for n := range t.partitions {
			out.Partitions = append(out.Partitions, record.Partition{Cluster: cmp.Or(o.ClusterID, seen.cluster), Topic: name, TopicID: t.id, Number: n})
		}
	}
	return out
}

// admit returns why the brokers must not be read although cluster_id hides their id. Only watch calls it.
func (s *Source) admit(seen topology) error {
	if s.o.ClusterID == "" || s.o.AdmitCluster == nil || s.accepted != nil && *s.accepted == seen.cluster {
		return nil
	}
	cluster := s.o.clusterOf(seen)
	if len(cluster.Partitions) == 0 { // a mirror may create the topics later
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, admitWithin)
	defer cancel()
	err := s.o.AdmitCluster(ctx, cluster)
	if err == nil {
		s.accepted = &cluster.ID
	}
	return err
}
