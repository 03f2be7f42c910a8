package delta

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// The ids of twgd's txn actions start with appPrefix. These belong to the table, and hold a version of its log.
const (
	appPrefix   = "twgd/"
	headApp     = appPrefix + "head"     // the latest commit of twgd; a later RESTORE has not been accounted for
	fenceApp    = appPrefix + "fence"    // files that were uploaded before it must not be committed
	erasedApp   = appPrefix + "erased"   // entries up to it can have values of erased rows
	repairedApp = appPrefix + "repaired" // the latest repair or replacement
	checkedApp  = appPrefix + "checked"  // the entries up to it were searched for deletes of other engines
	deletedApp  = appPrefix + "deleted"  // the latest such delete among them
)

// maskApp is the id of the txn action whose version is lakehouse.Survey.Mask.
const maskApp = appPrefix + "mask"

// feed is one source partition in one sink of a stream.
type feed struct {
	writer writer
	record.Partition
}

type writer struct {
	stream, sink string
	id           record.ID // of the stream
}

// offsets has the next offset of each feed.
type offsets map[feed]int64

// app returns the id of the feed's txn action.
func (f feed) app() string {
	parts := []string{f.writer.stream, f.writer.sink, hex.EncodeToString(f.writer.id[:]), f.Cluster, f.Topic, hex.EncodeToString(f.TopicID[:]),
		fmt.Sprint(f.Number), fmt.Sprint(f.Generation)}
	for i := range parts {
		parts[i] = url.PathEscape(parts[i])
	}
	return appPrefix + strings.Join(parts, "/")
}

// parseFeed returns false for the id of another application.
func parseFeed(app string) (f feed, ok bool) {
	rest, ours := strings.CutPrefix(app, appPrefix)
	parts := strings.Split(rest, "/")
	if !ours || len(parts) != 8 {
		return f, false
	}
	f.writer.stream, f.writer.sink, f.Cluster, f.Topic = txlog.Unescape(parts[0]), txlog.Unescape(parts[1]), txlog.Unescape(parts[3]), txlog.Unescape(parts[4])
	id, idErr := hex.DecodeString(parts[2])
	topicID, topicErr := hex.DecodeString(parts[5])
	_, err := fmt.Sscan(parts[6]+" "+parts[7], &f.Number, &f.Generation)
	return f, errors.Join(idErr, topicErr, err) == nil && copy(f.writer.id[:], id) == len(f.writer.id) && copy(f.TopicID[:], topicID) == len(f.TopicID)
}

// writer returns the identity under which this sink stores its offsets.
func (s *Sink) writer(ctx context.Context) (writer, error) {
	id, err := s.shared.StreamID(ctx)
	return writer{s.deps.Stream, s.deps.Name, id}, err
}

// restoredOffsets remembers the offsets that a RESTORE has brought back, until a commit records them.
type restoredOffsets struct {
	table   string
	version int64
	offsets offsets
}

// offsetsOf returns the offsets that belong to the rows of a version. A RESTORE removes rows and keeps the txn
// actions, so after one they are those of the restored version.
func (t *table) offsetsOf(ctx context.Context, s *txlog.State) (offsets, error) {
	out := offsets{}
	for app, txn := range s.Txns {
		if f, ok := parseFeed(app); ok {
			out[f] = max(txn.Version, 0)
		}
	}
	if len(out) == 0 || s.Restored <= s.Txn(headApp) {
		return out, nil
	}
	if t.restored.table == s.Metadata.ID && t.restored.version == s.Restored {
		return t.restored.offsets, nil
	}
	switch earlier, err := t.log.RestoredState(ctx, s); {
	case errors.Is(err, txlog.ErrNoHistory):
		t.sink.deps.Log.Warn("the Delta table was restored to a version that its log no longer has; find the missing rows with twgd audit, and write them with twgd apply",
			"table", t.name, "version", s.Restored)
	case err != nil:
		return nil, err
	default:
		if out, err = t.offsetsOf(ctx, earlier); err != nil {
			return nil, err
		}
		t.sink.deps.Log.Warn("the Delta table was restored; the sink continues at the offsets of the restored version", "table", t.name, "version", earlier.Version)
	}
	t.restored = restoredOffsets{s.Metadata.ID, s.Restored, out}
	return out, nil
}

// corrections returns the txn actions that every commit has: headApp, and the offsets that a RESTORE has changed.
func (v *view) corrections() map[string]int64 {
	txns := map[string]int64{headApp: v.state.Version + 1}
	if v.state.Restored <= v.state.Txn(headApp) {
		return txns
	}
	for app, txn := range v.state.Txns {
		if f, ok := parseFeed(app); ok && txn.Version != v.offsets[f] {
			txns[app] = v.offsets[f]
		}
	}
	return txns
}

// advance returns the txn actions that cover the load. With keep: latest, it refuses topics that share the table only
// because their names differ in characters that a folder cannot have: their rows would replace each other.
func (l *tableLoad) advance(v *view) (map[string]int64, error) {
	if s := l.table.sink; s.perTopic() && s.KeepsLatest() {
		var topics []string
		for p := range l.Spans {
			topics = append(topics, p.Topic)
		}
		for f, next := range v.offsets {
			if f.writer == l.writer && next > 0 {
				topics = append(topics, f.Topic)
			}
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			if s.config.RenameTopic.Apply(topic) != s.config.RenameTopic.Apply(topics[0]) {
				return nil, blocked("the topics %q and %q both get this folder, and would replace each other's rows; "+
					"set rename_topic to give another name to one that the table does not have yet", topics[0], topic)
			}
		}
	}
	return v.offsets.advance(l.writer, l.Spans)
}

// advance returns the txn actions that cover the spans, or a Fenced error if they would leave a hole.
func (o offsets) advance(w writer, spans tablesink.Spans) (map[string]int64, error) {
	txns := map[string]int64{}
	for p, set := range spans {
		next := o[feed{w, p}]
		if err := sinks.Continues(p, set, next); err != nil {
			return nil, err
		}
		if added := set.Difference(sinks.Prefix(next)).Len(); added > 0 {
			txns[feed{w, p}.app()] = next + added
		}
	}
	for other, next := range o {
		if own := (feed{w, other.Partition}); other != own && next > o[own] && txns[own.app()] > 0 {
			return nil, other.taken()
		}
	}
	return txns, nil
}

// taken is the error for another writer that would write the feed's rows again.
func (f feed) taken() error {
	return blocked("it already has these offsets of %v from the sink %s of the stream %s with the id %v, and they would be duplicated; "+
		"if the stream or sink was renamed, set its id to the former name, and otherwise restore its raw store", f.Partition, f.writer.sink, f.writer.stream, f.writer.id)
}

// checkNames returns the error of advance if the table has a partition from a stream or sink with another name.
func (v *view) checkNames(p record.Partition) error {
	for f, next := range v.offsets {
		if f.Partition == p && next > 0 && (f.writer.stream != v.sink.deps.Stream || f.writer.sink != v.sink.deps.Name) {
			return f.taken()
		}
	}
	return nil
}

// coverage returns that of one writer.
func (o offsets) coverage(w writer) tablesink.Spans {
	spans := tablesink.Spans{}
	for f, next := range o {
		if f.writer == w {
			spans[f.Partition] = sinks.Prefix(next)
		}
	}
	return spans
}

// hasTwin reports whether the table may have rows of another partition with the topic name and number of p.
func (o offsets) hasTwin(_ context.Context, p record.Partition, within record.Span) (bool, error) {
	for other, next := range o {
		if other.Partition != p && other.Topic == p.Topic && other.Number == p.Number && within.Overlaps(record.Span{To: next}) {
			return true, nil
		}
	}
	return false, nil
}

// round lets one look at the log serve a lane that asks about all of its partitions in turn.
type round struct {
	coverage complete.Compact[record.SpanSet]
	expires  time.Time
	asked    map[record.Partition]bool
}

const roundAge = time.Second

// beginRound returns a new round, which is freed when it expires. The caller holds the turn.
func (t *table) beginRound(coverage complete.Compact[record.SpanSet]) *round {
	r := &round{coverage, time.Now().Add(roundAge), map[record.Partition]bool{}}
	t.asked.Store(r)
	time.AfterFunc(roundAge, func() { t.asked.CompareAndSwap(r, nil) })
	return r
}

// Coverage implements sinks.Sink.
func (s *Sink) Coverage(ctx context.Context, p record.Partition) (set record.SpanSet, _ error) {
	t := s.tableOf(p.Topic)
	if err := s.overrides.CheckShared(t, p.Topic); err != nil {
		return set, t.Failure("open", err)
	}
	err := t.inTurn(ctx, func() error {
		r := t.asked.Load()
		if r == nil || r.asked[p] || !time.Now().Before(r.expires) {
			current, err := t.currentVersion(ctx)
			if err != nil {
				return err
			}
			r = t.beginRound(current.Coverage)
		}
		r.asked[p] = true
		set = r.coverage.Of(p).Clone()
		return nil
	})
	return set, lakehouse.Failure(t, "read the coverage of", err)
}

// Origins implements sinks.Inventory.
func (s *Sink) Origins(ctx context.Context, topic string) (origins []sinks.Origin, _ error) {
	if topic == "" && s.perTopic() {
		return nil, nil
	}
	t := s.tableOf(topic)
	err := t.read(ctx, func(v *view) error {
		for f, next := range v.offsets {
			if f.writer.stream == s.deps.Stream && next > 0 {
				origins = append(origins, sinks.Origin{TopicID: f.ShortTopicID(), Removal: "delete the folder " + t.name})
			}
		}
		return nil
	})
	return origins, lakehouse.Failure(t, "read the coverage of", err)
}
