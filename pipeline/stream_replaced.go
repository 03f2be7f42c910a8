package pipeline

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// This file connects replicas to package replaced.

const computedPrefix = "="

// rowKeying returns a key of a replica with the names of the stream's fields. A column that a query computes
// has its name in the table, after computedPrefix.
func (s *Config) rowKeying(c *SinkConfig, traits tables.Traits, k sinks.Keying) sinks.Keying {
	if k.FromValue {
		fields := traits.Sources(k.Columns)
		for i, name := range k.Columns {
			fields[i] = cmp.Or(fields[i], computedPrefix+c.From+"."+name)
		}
		k.Columns = fields
	} else if !s.Decode.Key.Given() || slices.Contains(k.Columns, "__kafka_key") {
		k.Columns = nil
	}
	return k
}

// replacedLists names the lists of the records that a sink must leave out. It is nil unless the sink is a replica.
func (s *Config) replacedLists(c *SinkConfig) replaced.Names {
	if !sinks.KeepsLatest(c.Options) || s.Sole() {
		return nil
	}
	traits := s.traitsOf(c)
	return func(topic string) []string {
		return replaced.ListsFor(s.rowKeying(c, traits, ability.KeyingFor(c.Options, topic)), s.Decode.Value.Unwrap == "debezium")
	}
}

// flatReplacedLists is replacedLists for all topics of raw; see replaced.Names.Flatten.
func (s *Config) flatReplacedLists(ctx context.Context, c *SinkConfig, store *raw.Store) []string {
	if !ability.OverridesOf(c.Options).ReplacesKeys() {
		return s.replacedLists(c).In("")
	}
	all, _ := store.Partitions(ctx) // an audit, or the reader of a damaged partition, reports the error
	return s.replacedLists(c).Flatten(record.TopicNames(all))
}

// rowKeys returns the keys of all replicas, and the default key for those that are added later.
func (s *Config) rowKeys(bucket objstore.Bucket, derived *derivation) []replaced.Key {
	var decode *schema.Values
	if s.Decode.Value.Given() {
		decode = s.Decode.Values(objstore.Overlay(bucket), s.Name).ForReplica(nil)
	}
	keys := []replaced.Key{audit.RowKey(decode, sinks.Keying{}, nil)}
	for i := range s.Sinks {
		c := &s.Sinks[i]
		if !sinks.KeepsLatest(c.Options) {
			continue
		}
		for _, ofTable := range ability.Keyings(c.Options) {
			k := s.rowKeying(c, s.traitsOf(c), ofTable)
			known := slices.ContainsFunc(keys, func(other replaced.Key) bool { return replaced.NameOf(other.Keying) == replaced.NameOf(k) })
			switch {
			case known:
			case slices.ContainsFunc(k.Columns, func(name string) bool { return strings.HasPrefix(name, computedPrefix) }):
				values := s.valuesFor(objstore.Overlay(bucket), c).Following(s.definitions(bucket))
				key := audit.RowKey(decode, ofTable, &audit.Table{Tap: derived.Tap(c.Name), Values: values, MaxRecord: int64(c.MaxRecord)})
				key.Keying = k
				keys = append(keys, key)
			default:
				keys = append(keys, audit.RowKey(decode, k, nil))
			}
		}
	}
	return keys
}

// warnOfNewReplicas logs forget.UntracedWarning, because a node fills a new sink without a plan.
func (s *Stream) warnOfNewReplicas(ctx context.Context, o *openStream, stored []change.Sink) error {
	erasures := sync.OnceValues(func() ([]forget.Request, error) { return forget.List(ctx, o.bucket, s.cfg.Name) })
	for i, k := range stored {
		c := &s.cfg.Sinks[i]
		if len(k.Written) > 0 || s.cfg.replacedLists(c) == nil {
			continue
		}
		requests, err := erasures()
		if err != nil {
			return err
		}
		lists := s.cfg.flatReplacedLists(ctx, c, o.raw)
		if text := forget.UntracedWarning(requests, lists); text != "" {
			s.log.Warn("a new replica may show earlier records of erased people", "sink", k.Name, "reason", text)
		}
	}
	return nil
}

// EarlierRecords returns the offsets of the earlier records of the keys whose latest record a request has erased.
func (s *RawReader) EarlierRecords(ctx context.Context, request string, p record.Partition) (record.SpanSet, error) {
	store := &replaced.Store{Bucket: s.Bucket, Stream: s.Config.Name}
	return store.OfRequest(ctx, request, p, []string{replaced.Reported})
}
