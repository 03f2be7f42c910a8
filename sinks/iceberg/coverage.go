package iceberg

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/coverage"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// coveragePrefix starts the key of a sink's coverage, both in snapshot summaries and in table properties.
//
// The summary is authoritative, because a rollback takes it back together with the rows. The property
// is a copy of the latest one. It survives expiry, but also a rollback, so it must be verified.
const coveragePrefix = "twgd.coverage."

// Coverage above these sizes is replaced by the location of a file. Each commit rewrites all summaries.
const (
	maxInSummary  = 2 << 10
	maxInProperty = 128 << 10
)

func inline(stored string) bool { return strings.HasPrefix(stored, "{") }

// digest returns the first 16 bytes of a text's SHA-256 in hexadecimal.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// namedAfter reports whether a location is that of a file with this coverage.
func namedAfter(location, text string) bool {
	return strings.HasSuffix(strings.TrimSuffix(location, path.Ext(location)), "-"+digest(text))
}

// statement is the coverage that a new snapshot states for the sink with a key. The zero value states none.
type statement struct {
	key string
	coverage.Coverage
}

// storeCoverage returns the values for the summary and the property, and the file that it has written.
func (v *view) storeCoverage(ctx context.Context, text string) (summary, property string, written []string, err error) {
	if len(text) <= maxInSummary {
		return text, text, nil, nil
	}
	summary, property = v.ownFile("twgd-coverage-"+snapshots.UniqueName()+"-"+digest(text)), text
	if len(text) > maxInProperty {
		property = summary
	}
	return summary, property, []string{summary}, v.tree.Store.Write(ctx, summary, []byte(text))
}

// setCoverage adds the properties of a snapshot that states a coverage to its commit.
func (v *view) setCoverage(change *catalog.Change, s catalog.Snapshot, key, property string) {
	commit := v.lastCommit(key)
	if commit.Hash, commit.Snapshot = digest(property), s.ID; v.meta.Properties[key] == "" {
		commit.First = s.SequenceNumber
	}
	change.SetProperty(key, property).SetProperty(commitKey(key), commit.String())
}

// coverageSize returns the size of the largest coverage in the table's properties. One in a file counts as just too large for them.
func (v *view) coverageSize() (size int) {
	for _, key := range v.writers() {
		if !inline(v.meta.Properties[key]) {
			return maxInProperty + 1
		}
		size = max(size, len(v.meta.Properties[key]))
	}
	return size
}

// inheritedCoverage returns the summary entries of all sinks from the newest snapshots that have them.
// Repeating them keeps the coverage of an idle sink from expiring.
func (v *view) inheritedCoverage() map[string]string {
	out := map[string]string{}
	for _, key := range v.writers() {
		if stored := v.summarized(key); stored != "" {
			out[key] = stored
		}
	}
	return out
}

// writers returns the coverage keys of all sinks that have written to the table.
func (v *view) writers() (keys []string) {
	for key := range v.meta.Properties {
		if strings.HasPrefix(key, coveragePrefix) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (v *view) summarized(key string) string {
	for s := range v.meta.History(v.meta.CurrentSnapshotID) {
		if stored := s.Summary[key]; stored != "" {
			return stored
		}
	}
	return ""
}

// parseCoverage reads a summary entry or a property.
func (v *view) parseCoverage(ctx context.Context, key, stored string) (coverage.Coverage, error) {
	text := stored
	if copied := v.meta.Properties[key]; !inline(stored) && namedAfter(stored, copied) {
		text = copied
	} else if !inline(stored) {
		data, err := v.tree.Store.Read(ctx, stored)
		if err != nil {
			return coverage.Coverage{}, err
		}
		if text = string(data); !namedAfter(stored, text) {
			return coverage.Coverage{}, blocked("the coverage file %s is corrupt; restore it, or run %w to repair the table from raw", stored, remedy.ErrApply)
		}
	}
	c, err := coverage.Parse(text)
	if err != nil {
		return c, blocked("cannot read %s: %v", key, err)
	}
	return c, nil
}

// coverage returns what the sink with this key has in the current snapshot. If the table does not tell,
// ifLost decides, which is a value of lost_coverage.
func (v *view) coverage(ctx context.Context, key, ifLost string) (none coverage.Coverage, err error) {
	copied := v.meta.Properties[key]
	if stored := v.summarized(key); stored != "" {
		// Tools that remove orphan files do not know the coverage files.
		if c, err := v.parseCoverage(ctx, key, stored); !errors.Is(err, objstore.ErrNotFound) || copied == "" {
			return c, err
		}
	}
	if copied == "" {
		return none, nil
	}
	claim, err := v.parseCoverage(ctx, key, copied)
	if err != nil {
		return none, err
	}
	switch verified, err := v.verify(ctx, key, claim); {
	case !errors.Is(err, errRollbackUnknown):
		return verified, err
	case ifLost == rebuildLost:
		return verified, nil
	case ifLost == trustLost:
		return claim, nil
	}
	return none, blocked("the sink's coverage is unknown: its snapshots have expired, and its latest rows were deleted or rolled back; "+
		"set lost_coverage: trust to continue without them, or write all missing rows again with %w or lost_coverage: rebuild", remedy.ErrApply)
}

// checkOtherWriters refuses offsets that the table has from another sink, or from this one under a
// previous name or raw store. Writing them would duplicate their rows.
func (v *view) checkOtherWriters(ctx context.Context, own string, writing spans) error {
	for _, key := range v.writers() {
		if key == own {
			continue
		}
		// The property is checked first, because the actual coverage may take a scan.
		other, err := v.parseCoverage(ctx, key, v.meta.Properties[key])
		if _, ok := overlap(other, writing); ok {
			other, err = v.coverage(ctx, key, rebuildLost)
		}
		if err != nil {
			return err
		}
		if p, ok := overlap(other, writing); ok {
			return blocked("it already has these offsets of %v from %s, and they would be duplicated; if the stream or sink was renamed, set its id to the former name, and otherwise restore its raw store",
				p, strings.TrimPrefix(key, coveragePrefix))
		}
	}
	return nil
}

func overlap(c coverage.Coverage, with spans) (record.Partition, bool) {
	for p, set := range with {
		if len(c.Spans[p].Intersection(set).Spans()) > 0 {
			return p, true
		}
	}
	return record.Partition{}, false
}

// hasTwin reports whether the table may have rows of another partition with the topic name and number of p.
func (v *view) hasTwin(ctx context.Context, p record.Partition, within record.Span) (bool, error) {
	return v.twinFinder()(ctx, p, within)
}

// twinFinder returns hasTwin for many calls, which reads each writer's coverage once.
func (v *view) twinFinder() func(context.Context, record.Partition, record.Span) (bool, error) {
	parsed := map[string]coverage.Coverage{}
	return func(ctx context.Context, p record.Partition, within record.Span) (_ bool, err error) {
		for _, key := range v.writers() {
			c, known := parsed[key]
			if !known {
				if c, err = v.parseCoverage(ctx, key, v.meta.Properties[key]); err != nil {
					return false, err
				}
			}
			if parsed[key] = c; c.HasTwin(p, within) {
				return true, nil
			}
		}
		return false, nil
	}
}

// sweep lets one request to the catalog serve a lane that asks about all of its partitions in turn.
type sweep struct {
	coverage complete.Compact[record.SpanSet]
	key      string
	commits  int64
	expires  time.Time
	asked    map[record.Partition]bool
}

const sweepAge = time.Second

var allOffsets = tablesink.AllOffsets

func (t *table) covered(ctx context.Context, p record.Partition) (none record.SpanSet, err error) {
	key, err := t.sink.coverageKey(ctx)
	if err != nil {
		return none, err
	}
	t.mu.Lock()
	s := t.sweep
	if s != nil && s.key == key && s.commits == t.commits && time.Now().Before(s.expires) && !s.asked[p] {
		s.asked[p] = true
		t.mu.Unlock()
		return s.coverage.Of(p).Clone(), nil
	}
	s = &sweep{key: key, commits: t.commits, asked: map[record.Partition]bool{p: true}}
	t.mu.Unlock()
	version, err := t.Completeness(ctx)
	if err != nil {
		return none, err
	}
	s.coverage = version.Coverage
	t.mu.Lock()
	defer t.mu.Unlock()
	s.expires, t.sweep = time.Now().Add(sweepAge), s
	time.AfterFunc(sweepAge, func() { t.endSweep(s) })
	return s.coverage.Of(p).Clone(), nil
}

// endSweep frees a sweep that has expired.
func (t *table) endSweep(s *sweep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sweep == s {
		t.sweep = nil
	}
}
