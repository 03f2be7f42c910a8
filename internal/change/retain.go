package change

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

// The option retain of a table sink deletes rows only as far as a user has accepted that. This file stores the accepted
// period, and plans its changes. A period of 0 keeps rows forever.

func (s Store) retainFolder() string { return s.Stream + "/_changes/_retain/" }

func (s Store) retainKey(sink string) string { return s.retainFolder() + sink + ".json" }

// AcceptedRetention returns the accepted period of a sink. A corrupt object counts as none, so that no row is deleted.
func (s Store) AcceptedRetention(ctx context.Context, sink string) (time.Duration, error) {
	var state State
	err := s.read(ctx, s.retainKey(sink), &state)
	return state.Retain, err
}

// AcceptRetention stores the period after which the rows of a sink may be deleted.
func (s Store) AcceptRetention(ctx context.Context, sink string, period time.Duration) error {
	if period == 0 {
		return s.Bucket.Delete(ctx, s.retainKey(sink))
	}
	return s.write(ctx, s.retainKey(sink), object{Retain: period.Milliseconds()})
}

// RetentionInEffect returns the longer of the configured and the accepted period.
func RetentionInEffect(configured, accepted time.Duration) time.Duration {
	if configured == 0 || accepted == 0 {
		return 0
	}
	return max(configured, accepted)
}

// ShortensRetention reports whether the configured period would delete rows that the accepted one keeps.
func (k *Sink) ShortensRetention() bool { return RetentionInEffect(k.Keeps, k.Retain) != k.Keeps }

// Expiring is what a new or shorter period would do to a sink.
type Expiring struct {
	Rows    int64    // that would be deleted now
	Notes   []string // as in ability.Expired
	Untried string   // why the rows could not be counted
}

func describePeriod(period time.Duration) string {
	if period == 0 {
		return "forever"
	}
	return config.Duration(period).String()
}

// expire returns the step for an edit of the period, if there is one. It follows the rewrites, which may repair the table.
func (f *Facts) expire(k *Sink) []Step {
	if k.Keeps == k.Retain {
		return nil
	}
	s := Step{Kind: Expire, Sink: k.Name, Phase: AfterSinks, Text: fmt.Sprintf("retain: %s -> %s", describePeriod(k.Retain), describePeriod(k.Keeps))}
	if !k.ShortensRetention() {
		s.Effects = []string{"rows that have expired do not come back"}
		return []Step{s}
	}
	s.Meanwhile = "the period has no effect"
	if k.Paused {
		s.Blocked = "the sink is paused; run `twgd sink resume` first"
	}
	if len(f.Raw) == 0 { // an empty table would not be enough, because a node may be about to commit to it
		return []Step{s}
	}
	e := cmp.Or(k.Expiring, &Expiring{Untried: "the sink was not inspected"})
	// The loss has no count, because a node that finishes an apply compares it with the confirmed one.
	s.Loss = []string{"rows older than " + describePeriod(k.Keeps) + " are deleted, now and as they age"}
	if e.Untried == "" {
		s.Effects = []string{plural.Phrase(e.Rows, "row is", "rows are") + " deleted now"}
	} else {
		s.Effects = []string{"the rows that are deleted now could not be counted: " + e.Untried}
	}
	if k.Older {
		s.Effects = append(s.Effects, "rows older than raw expire in groups, each when its newest record is "+describePeriod(k.Keeps)+" old, so some older rows may stay until then")
	}
	s.Effects = append(s.Effects, e.Notes...)
	return []Step{s}
}
