package lakehouse

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// ShareCommits implements ability.CommitSharer.
func (f *Front) ShareCommits(ctx context.Context, o committer.Options) *committer.Group {
	s := f.shared
	s.Upkeep.Inherit(ctx) // the upkeep that another node asks for may make the sink's first request
	s.Commits = committer.New(ctx, o, committedTables{s}, f.KeepsLatest())
	return s.Commits
}

// committedTables implements committer.Tables.
type committedTables struct{ *Shared }

func (s committedTables) Name(topic string) string { return s.tableOf(topic).Name() }

func (s committedTables) Commit(ctx context.Context, topic string, offers []*committer.Pending) error {
	return s.tableOf(topic).CommitOffers(ctx, offers)
}

func (s committedTables) Maintain(topic string) bool {
	t := s.tableOf(topic)
	return s.Upkeep.Start(t, t.MaintainLatest) || s.Upkeep.Started(t)
}

// Appender adds the files of a tablesink.Part to its table.
type Appender interface {
	// Commit creates and evolves the table, uploads the files, commits them and sets the part's Holds. With mayOffer,
	// it stops before the commit and returns an offer instead, unless the files restore rows that are already covered.
	Commit(ctx context.Context, mayOffer bool) (*committer.Offer, error)
	// Lend marks the uploaded files as possibly committed, so that they are not deleted. The caller then passes the
	// outcome of their offer to settle.
	Lend() (settle func(committer.Outcome))
}

// maxOffers is how often the files of a load are offered before this node commits them itself.
const maxOffers = 2

// Append commits a part of a load. If other nodes write the table too, it leaves the last step to the table's committer.
func (s *Shared) Append(ctx context.Context, t Table, part *tablesink.Part, a Appender) error {
	for offers := 0; ; offers++ {
		mayOffer := offers < maxOffers && !sinks.IsReplay(ctx) && s.Commits.TakesOffers(t.Name())
		offer, err := a.Commit(ctx, mayOffer)
		if offer == nil || err != nil {
			return err
		}
		settle := a.Lend()
		result := s.Commits.Send(ctx, t.Name(), *offer)
		settle(result.Outcome)
		if result.Outcome == committer.Committed && covers(result.Holds, offer.Spans) { // not after a rollback
			part.Holds = result.Holds
			return nil
		}
	}
}

func covers(coverage, spans tablesink.Spans) bool {
	for p, set := range spans {
		if set.Difference(coverage[p]).Len() > 0 {
			return false
		}
	}
	return true
}

// Batch is the offers that one commit takes. The zero value is empty.
type Batch struct {
	Offers      []*committer.Pending
	Spans, Rows tablesink.Spans // of all of them
}

// With returns the batch with one more offer. ok is false if that has offsets of another one.
func (b Batch) With(o *committer.Pending) (_ Batch, ok bool) {
	for p, set := range o.Spans {
		if set.Intersection(b.Spans[p]).Len() > 0 {
			return b, false
		}
	}
	return Batch{Offers: append(b.Offers[:len(b.Offers):len(b.Offers)], o), Spans: union(b.Spans, o.Spans), Rows: union(b.Rows, o.Rows)}, true
}

func union(a, b tablesink.Spans) tablesink.Spans {
	out := make(tablesink.Spans, len(a)+len(b))
	maps.Copy(out, a)
	for p, set := range b {
		both := out[p].Clone()
		both.Union(set)
		out[p] = both
	}
	return out
}

// SetNamed sets whether a commit may have the files of the offers.
func (b Batch) SetNamed(named bool) {
	for _, o := range b.Offers {
		o.Named = named
	}
}

// SetCommitted gives each offer the table's coverage of its partitions.
func (b Batch) SetCommitted(coverage tablesink.Spans) {
	for _, o := range b.Offers {
		o.Holds = tablesink.Spans{}
		for p := range o.Spans {
			o.Holds[p] = coverage[p]
		}
	}
}

// AfterConflicts returns the error of a transaction. If its time has run out while it was losing to other writers, the
// error says so, because that of the last request would blame the catalog or the store.
func AfterConflicts(ctx context.Context, conflicts int, err error) error {
	if err == nil || conflicts == 0 || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("the time limit was reached after losing %s to other writers: %w", plural.Count(conflicts, "commit"), ctx.Err())
}
