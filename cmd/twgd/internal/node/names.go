package node

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline"
)

// streamNamed returns the stream with a name or id, or nil.
func streamNamed(streams []pipeline.Config, name string) *pipeline.Config {
	for i := range streams {
		if streams[i].Named(name) {
			return &streams[i]
		}
	}
	return nil
}

// checkRenames refuses to stop a stream for a successor that lacks its id, and so would not start.
func checkRenames(ctx context.Context, from, to []pipeline.Config) error {
	has := func(streams []pipeline.Config, id string) bool {
		return slices.ContainsFunc(streams, func(s pipeline.Config) bool { return s.Name == id })
	}
	if !slices.ContainsFunc(from, func(s pipeline.Config) bool { return !has(to, s.Name) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	for i := range to {
		if has(from, to[i].Name) {
			continue
		}
		p, err := to[i].Plan(ctx, change.Options{})
		if err != nil { // the stream checks again when it starts
			continue
		}
		_ = p.Close() // it has only read
		if j := slices.IndexFunc(p.Steps, func(s change.Step) bool { return s.Kind == "rename" }); j >= 0 {
			return errors.New(p.Steps[j].Blocked)
		}
	}
	return nil
}

// namedMetrics collects the node's metrics with names in the labels stream and sink. They are counted by id.
type namedMetrics struct{ node *Node }

func (c namedMetrics) Describe(to chan<- *prometheus.Desc) { c.node.registry.Describe(to) }

func (c namedMetrics) Collect(to chan<- prometheus.Metric) {
	streams, all := c.node.applied().Streams, make(chan prometheus.Metric, 256)
	go func() {
		defer close(all)
		c.node.registry.Collect(all)
	}()
	for m := range all {
		var sample dto.Metric
		if m.Write(&sample) != nil { // the registry reports the error
			to <- m
		} else if labels, current := withNames(streams, sample.Label); current {
			to <- relabeled{m, labels}
		}
	}
}

// withNames replaces ids with names. current is false for a removed stream or sink whose id is now another's name.
func withNames(streams []pipeline.Config, labels []*dto.LabelPair) (out []*dto.LabelPair, current bool) {
	find := func(name string) (int, string) {
		if i := slices.IndexFunc(labels, func(l *dto.LabelPair) bool { return l.GetName() == name }); i >= 0 {
			return i, labels[i].GetValue()
		}
		return -1, ""
	}
	i, stream := find("stream")
	s := streamNamed(streams, stream)
	if s == nil {
		return labels, true
	}
	out = slices.Clone(labels)
	out[i] = &dto.LabelPair{Name: labels[i].Name, Value: new(s.DisplayName())}
	j, sink := find("sink")
	if j >= 0 {
		out[j] = &dto.LabelPair{Name: labels[j].Name, Value: new(s.SinkDisplayName(sink))}
	}
	return out, s.Name == stream && s.SinkID(sink) == sink
}

type relabeled struct {
	prometheus.Metric
	labels []*dto.LabelPair
}

func (m relabeled) Write(to *dto.Metric) error {
	err := m.Metric.Write(to)
	to.Label = m.labels
	return err
}

// nameLoad replaces the ids in the result of a load with names.
func nameLoad(s *pipeline.Config, p *pipeline.LoadProgress) {
	p.Stream = s.DisplayName()
	for i, k := range p.Sinks {
		p.Sinks[i].Name = s.SinkDisplayName(k.Name)
	}
}
