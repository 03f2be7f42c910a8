package pipeline

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// TableCheck is the outcome of type-checking a table against the columns of one topic. It has a shape, a
// mistake, or a reason why it was not checked.
type TableCheck struct {
	Table string
	Topic string // empty if no topic is known yet
	Shape *column.Shape

	// Mistake is in this table or in one above it. Together with Unchecked, it is a column that is not known yet.
	Mistake *tables.TableError
	// Undeclared is set if the mistake is a column that the stream lacks.
	Undeclared bool
	Unchecked  error
	// Unusable is set if Unchecked is the error of a function that cannot be loaded.
	Unusable bool
}

// CheckTables type-checks the stream's queries and rules, and stores nothing. Unless online is set, it uses
// only local files.
func (s *Config) CheckTables(ctx context.Context, online bool) (out []TableCheck) {
	if len(s.Tables) == 0 {
		return nil
	}
	err := s.withTrial(ctx, online, func(t *Trial) error {
		topics, err := t.topics(ctx, online)
		for _, p := range topics {
			out = append(out, t.check(ctx, p, online)...)
		}
		return err
	})
	if err != nil {
		out = nil
		for _, table := range s.Tables {
			out = append(out, TableCheck{Table: table.Name, Unchecked: err})
		}
	}
	return out
}

// withTrial calls f with a trial that has raw, if that exists and may be contacted.
func (s *Config) withTrial(ctx context.Context, online bool, f func(*Trial) error) (err error) {
	var r *RawReader
	if (online || s.rawIsLocal()) && MustExist(s.Raw.To, "raw") == nil {
		if r, err = OpenRaw(ctx, s); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.Close()) }()
	}
	t := s.NewTrial(r)
	return errors.Join(f(t), t.Close())
}

func (s *Config) rawIsLocal() bool { return strings.HasPrefix(string(s.Raw.To), "file:") }

// topicsTimeout leaves time for the rest of a check if the source is unreachable.
const topicsTimeout = 10 * time.Second

// topics returns the topics of the source, or else those in raw, or else one without a name.
func (t *Trial) topics(ctx context.Context, online bool) (partitions []record.Partition, err error) {
	if online {
		ctx, cancel := context.WithTimeout(ctx, topicsTimeout)
		ranges, _ := t.cfg.Source.Options.Ranges(ctx) // the source has its own probe
		partitions = slices.Collect(maps.Keys(ranges))
		cancel()
	}
	if len(partitions) == 0 && t.raw != nil {
		if partitions, err = t.raw.Partitions(ctx); err != nil {
			return nil, err
		}
	}
	if len(partitions) == 0 {
		return []record.Partition{{}}, nil
	}
	return topicsOf(partitions), nil
}

// topicsOf returns partition 0 of each topic, in order.
func topicsOf(partitions []record.Partition) (topics []record.Partition) {
	for _, p := range partitions {
		p.Number, p.Generation = 0, 0
		topics = append(topics, p)
	}
	slices.SortFunc(topics, record.Partition.Compare)
	return slices.Compact(topics)
}

func (t *Trial) check(ctx context.Context, topic record.Partition, online bool) (out []TableCheck) {
	shape, settled, err := t.learn(ctx, topic, online)
	for _, table := range t.cfg.Tables {
		c := TableCheck{Table: table.Name, Topic: topic.Topic, Unchecked: err}
		if err == nil {
			c.Shape, c.Unchecked = t.graph.Shape(ctx, table, shape)
			c.Unusable = c.Unchecked != nil && !errors.As(c.Unchecked, new(*tables.TableError))
		}
		if errors.As(c.Unchecked, &c.Mistake) {
			c.Undeclared, c.Unchecked = t.graph.Curable(ctx, c.Mistake, shape), nil
		}
		if c.Undeclared && !settled {
			c.Unchecked = t.cfg.columnsUnknown(online)
		}
		out = append(out, c)
	}
	return out
}

// columnsUnknown says why the columns of a stream are a guess, and what would settle them.
func (s *Config) columnsUnknown(online bool) error {
	switch {
	case !online && s.Decode.NeedsRegistry():
		return errors.New("the columns come from a registry; use --connect")
	case s.Decode.NeedsRegistry():
		return errors.New("the registry does not tell the topic's columns, and no record is stored yet; validate again after the first records, or use `twgd test`")
	case !online && !s.rawIsLocal():
		return errors.New("the columns depend on the records; use --connect, or declare them in decode.value.columns")
	}
	return errors.New("the columns depend on the records, and none is stored yet; declare them in decode.value.columns, or use `twgd test`")
}

// learn returns the columns of p's topic, like schema.Config.Known. If no typed sink has decoded the topic
// yet, it decodes some records from raw.
func (t *Trial) learn(ctx context.Context, p record.Partition, online bool) (shape *column.Shape, settled bool, err error) {
	if p.Topic == "" {
		p.Topic, online = t.cfg.Name, false // a registry would be asked about the wrong subject
	} else if t.raw != nil && !t.cfg.Sole() && (online || !t.cfg.Decode.NeedsRegistry()) {
		err = t.sample(ctx, p)
	}
	if err == nil {
		shape, settled, err = t.cfg.Decode.Known(ctx, t.bucket, t.cfg.Name, p, online)
	}
	if err != nil {
		return nil, false, fmt.Errorf("columns of topic %s: %w", p.Topic, err)
	}
	return shape, settled, nil
}

// sampleRecords is how many records of one partition stand for a topic.
const sampleRecords = 1000

func (t *Trial) sample(ctx context.Context, topic record.Partition) error {
	if stored, _, err := schema.TopicColumns(ctx, t.bucket, t.cfg.Name, topic); err != nil || stored.Version > 0 {
		return err
	}
	partitions, err := t.raw.Chains(ctx)
	if err != nil {
		return err
	}
	for _, p := range slices.SortedFunc(slices.Values(partitions), record.Partition.Compare) {
		if p.Topic != topic.Topic || p.TopicID != topic.TopicID {
			continue
		}
		recent, err := t.Recent(ctx, []record.Partition{p}, sampleRecords, math.MaxInt64)
		if err == nil {
			_, err = t.derive(ctx, recent, nil, func(tables.Slice) error { return nil })
		}
		if err != nil || len(recent) > 0 {
			return err
		}
	}
	return nil
}

// tableShape returns the columns of a configured table for a topic, or nil if it has a mistake or names
// a column that is not known, which CheckTables reports.
func (s *Config) tableShape(ctx context.Context, table string, topic record.Partition) (shape *column.Shape, err error) {
	err = s.withTrial(ctx, true, func(t *Trial) (err error) {
		shape, err = t.Columns(ctx, s.Tables[slices.Index(s.Definitions().Names(), table)], topic, true)
		return err
	})
	if errors.As(err, new(*tables.TableError)) {
		return nil, nil
	}
	return shape, err
}
