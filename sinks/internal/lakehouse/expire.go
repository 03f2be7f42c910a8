package lakehouse

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

const expiryNote = "streaming readers of the table see the deletions, and earlier versions keep the rows until those versions expire"

// The limits of one commit, besides erasedAtOnce for the files that must be copied.
const (
	expiredFiles = 1000
	expiredRows  = 4_000_000 // their positions are held in memory
)

// ExpireRows implements ability.RowExpirer. It replaces the files that have the rows, and leaves earlier versions of
// the table to the maintenance.
func (f *Front) ExpireRows(ctx context.Context, floors map[record.Partition]int64, dryRun bool) (ability.Expired, error) {
	var result ability.Expired
	if dryRun {
		result.Notes = []string{expiryNote}
	}
	for t, floors := range tablesink.ByTable(floors, f.shared.tableOf) {
		e := &expiry{table: t, floors: floors, dryRun: dryRun}
		err := e.run(ctx)
		result.Rows += e.rows
		if err != nil {
			return result, t.Failure("expire rows of", err)
		}
		if !dryRun && f.shared.Commits != nil { // an idle table has no commit that would start its maintenance
			f.shared.Upkeep.Start(t, t.MaintainLatest)
		}
	}
	return result, nil
}

// expiry deletes or counts the expired rows of one table.
type expiry struct {
	table  Table
	floors map[record.Partition]int64
	dryRun bool
	rows   int64 // the result so far
}

// run starts again if another commit has replaced one of the files.
func (e *expiry) run(ctx context.Context) error {
	for range maxPasses {
		err := e.pass(ctx)
		if !errors.Is(err, ErrReplaced) {
			return err
		}
	}
	return ErrReplaced
}

// pass goes through the files of the current version.
func (e *expiry) pass(ctx context.Context) error {
	v, err := e.table.Current(ctx)
	if v == nil || err != nil {
		return err
	}
	scan := v.Rows()
	below := record.NewSpanSet(record.Span{To: slices.Max(slices.Collect(maps.Values(e.floors)))})
	if !slices.ContainsFunc(scan.Files, func(f tablesink.File) bool { return f.MayHave(below) }) {
		return nil
	}
	expirable, err := e.expirable(ctx) // after the version, so that the coverage includes all of its rows
	if err != nil {
		return err
	}
	var batch expiredBatch
	for i, f := range scan.Files {
		one := *scan
		one.Files = scan.Files[i : i+1]
		matches, err := one.Matches(ctx, func(f tablesink.File) ([]int64, error) { return ownRows(ctx, scan, f, expirable) })
		if err != nil {
			return err
		}
		for _, m := range matches {
			m.File = i
			batch.add(m, f)
		}
		if !batch.full() {
			continue
		}
		if err := e.remove(ctx, v, batch.matches); err != nil {
			return err
		}
		batch = expiredBatch{}
	}
	return e.remove(ctx, v, batch.matches)
}

// expirable returns the positions whose rows no writer of the table needs any more.
func (e *expiry) expirable(ctx context.Context) (map[metacol.Origin]record.SpanSet, error) {
	survey, err := e.table.Survey(ctx)
	if survey == nil || err != nil {
		return nil, err
	}
	if damage := survey.damage(); len(damage) > 0 { // the coverage of other writers may be incomplete
		return nil, tablesink.Blocked("%s; run `twgd apply` to repair it", damage[0])
	}
	var claims []metacol.Claim
	for p, set := range survey.Covered {
		claims = append(claims, metacol.Claim{Origin: metacol.Origin{Topic: p.Topic, Number: p.Number}, Covered: set, Floor: e.floors[p]})
	}
	for p, set := range survey.Others {
		claims = append(claims, metacol.Claim{Origin: metacol.Origin{Topic: p.Topic, Number: p.Number}, Covered: set})
	}
	return metacol.Expirable(claims), nil
}

// ownRows returns the positions of a file's rows at some offsets, without those that another program has added.
func ownRows(ctx context.Context, scan *tablesink.Scan, f tablesink.File, offsets map[metacol.Origin]record.SpanSet) ([]int64, error) {
	var runs []datafile.Run
	for origin, set := range offsets {
		found, err := scan.Runs(ctx, f, datafile.Origin{Topic: origin.Topic, Partition: origin.Number}, set)
		if err != nil {
			return nil, err
		}
		runs = append(runs, found...)
	}
	if len(runs) == 0 || !f.Foreign || !scan.Columns.Has(metacol.RecordID) {
		return datafile.Positions(runs), nil
	}
	return scan.Filter(ctx, f, runs, scan.HasOwnID)
}

func (e *expiry) remove(ctx context.Context, v Version, matches []tablesink.Match) error {
	if len(matches) == 0 {
		return nil
	}
	err := v.CheckDelete()
	if err == nil && !e.dryRun {
		err = v.Expire(ctx, matches)
	}
	if err == nil {
		e.rows += visibleIn(matches)
	}
	return err
}

// expiredBatch collects the files of one commit.
type expiredBatch struct {
	matches []tablesink.Match
	copies  int // files that keep some rows
	rows    int
}

func (b *expiredBatch) add(m tablesink.Match, f tablesink.File) {
	b.matches = append(b.matches, m)
	b.rows += len(m.Drop)
	if int64(len(m.Drop)) < f.Rows {
		b.copies++
	}
}

func (b *expiredBatch) full() bool {
	return len(b.matches) >= expiredFiles || b.copies >= erasedAtOnce || b.rows >= expiredRows
}
