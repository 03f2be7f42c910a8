package lakehouse

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/filememo"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

const (
	// examinedRows limits the rows of other engines' files that a quick examination reads.
	examinedRows = 1_000_000

	// These estimate the memory for reading a table: its buffers, the metadata of each file, and its largest file.
	memoryPerTable = 1 << 20
	memoryPerFile  = 1 << 10
	memoryPerByte  = 12
	memoryPerRow   = 100
)

// UseFileMemo implements ability.FileMemoizer.
func (f *Front) UseFileMemo(m *filememo.Memo) { f.shared.Indexes.Memo = m }

// Examine implements ability.Examiner. It compares the files of each table with one listing, for several tables at once.
func (f *Front) Examine(ctx context.Context, partitions []record.Partition, thorough bool) (found ability.Examination, err error) {
	found.AddsColumns = f.shared.Encoder.Alters
	found.ReadMemory = map[string]int64{}
	repairs := f.shared.repairs(ability.Goal{Partitions: partitions})
	current := map[filememo.ID]bool{}
	err = guard.Metered(ctx, guard.Requests, repairs, func(ctx context.Context, r *repair) (ability.Examination, error) {
		ofTable, err := r.examineFiles(ctx, thorough)
		return ofTable, Failure(r.table, "examine", err)
	}, func(r *repair, ofTable ability.Examination) error {
		for _, d := range ofTable.Damage {
			if len(repairs) > 1 {
				d.Text = "table " + r.table.Name() + ": " + d.Text
			}
			found.Damage = append(found.Damage, d)
		}
		found.ForeignRows += ofTable.ForeignRows
		found.Uncounted = found.Uncounted || ofTable.Uncounted
		found.LacksIDs = found.LacksIDs || ofTable.LacksIDs
		for s := r.survey; s != nil; s = s.Keys {
			found.SkippedFiles += s.skipped
			for _, file := range s.Rows.Files {
				current[file.ID()] = true
			}
		}
		memory := r.survey.readMemory()
		for _, p := range r.partitions {
			found.ReadMemory[p.Topic] = memory
		}
		r.survey = nil // or the metadata of all tables would stay in memory
		return nil
	})
	if err == nil {
		f.shared.Indexes.Memo.Retain(current)
	}
	return found, err
}

// examineFiles surveys the table, and looks for its damage and its foreign rows.
func (r *repair) examineFiles(ctx context.Context, thorough bool) (found ability.Examination, err error) {
	r.survey, err = r.table.Survey(ctx)
	r.unloadable, _ = errors.AsType[*Unloadable](err)
	if r.unloadable == nil && (r.survey == nil || err != nil) {
		return found, err
	}
	if err := r.findUnlisted(ctx); err != nil {
		return found, err
	}
	for _, text := range r.damage() {
		found.Damage = append(found.Damage, ability.Damage{Topic: r.partitions[0].Topic, Text: text})
	}
	if len(found.Damage) > 0 {
		found.Uncounted = true
		return found, nil
	}
	err = r.survey.countForeignRows(ctx, thorough, &found)
	return found, err
}

// readMemory is a value of ability.Examination.ReadMemory. v is nil for a table without files.
func (v *Survey) readMemory() int64 {
	if v == nil {
		return memoryPerTable
	}
	var largest int64
	for _, f := range v.Rows.Files {
		largest = max(largest, f.Size*memoryPerByte+f.Rows*memoryPerRow)
	}
	return memoryPerTable + int64(len(v.Rows.Files))*memoryPerFile + largest
}

// findUnlisted is findLost without reading the files that a listing shows with their size.
func (r *repair) findUnlisted(ctx context.Context) error {
	for s := r.survey; s != nil; s = s.Keys {
		s.trustsListing = true
	}
	return r.findLost(ctx, false)
}

// coveredByAnySink returns the offsets that twgd has loaded into the table.
func (v *Survey) coveredByAnySink() map[datafile.Origin]record.SpanSet {
	covered := map[datafile.Origin]record.SpanSet{}
	for _, spans := range []tablesink.Spans{v.Covered, v.Others} {
		for p, set := range spans {
			all := covered[datafile.OriginOf(p)]
			all.Union(set)
			covered[datafile.OriginOf(p)] = all
		}
	}
	return covered
}

// foreignFiles returns the current files of other engines. The smallest come first, because the large ones come from
// compaction.
func (v *Survey) foreignFiles() []tablesink.File {
	files := slices.DeleteFunc(slices.Clone(v.Rows.Files), func(f tablesink.File) bool { return !f.Foreign })
	slices.SortFunc(files, func(a, b tablesink.File) int { return cmp.Compare(a.Size, b.Size) })
	return files
}

// countForeignRows adds the visible rows at offsets that no sink covers, and those with a made-up id.
func (v *Survey) countForeignRows(ctx context.Context, thorough bool, to *ability.Examination) error {
	covered := v.coveredByAnySink()
	files := v.foreignFiles()
	if len(files) > 0 {
		if err := guard.Claim(ctx, v.readMemory()); err != nil {
			return err
		}
	}
	var read int64
	for _, f := range files {
		to.LacksIDs = to.LacksIDs || !v.Columns.Has(metacol.RecordID)
		if f.Format != "" {
			to.Uncounted = true
			continue
		}
		read += max(f.Rows, examinedRows/100)
		if read > examinedRows && !thorough {
			to.Uncounted = true
			break
		}
		n, err := v.foreignRowsIn(ctx, f, covered)
		if isArchived(err) && !thorough {
			to.Uncounted = true
			continue
		}
		if err != nil {
			return err
		}
		to.ForeignRows += n
	}
	return nil
}

func (v *Survey) foreignRowsIn(ctx context.Context, f tablesink.File, covered map[datafile.Origin]record.SpanSet) (int64, error) {
	file, err := v.Rows.Open(ctx, f)
	if err != nil {
		return 0, err
	}
	index, err := v.Rows.Index(ctx, f, record.NewSpanSet(tablesink.AllOffsets))
	if err != nil {
		return 0, err
	}
	deleted, err := deletedIn(ctx, f)
	if err != nil {
		return 0, err
	}
	rows := file.NumRows() - int64(len(deleted))
	var inside []datafile.Run
	for origin, runs := range index {
		inside = append(inside, datafile.Without(datafile.Within(runs, covered[origin]), deleted)...)
	}
	for _, run := range inside {
		rows -= run.Len()
	}
	madeUp, err := v.Rows.Filter(ctx, f, inside, v.Rows.HasForeignID)
	return rows + int64(len(madeUp)), err
}
