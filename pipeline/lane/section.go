package lane

import (
	"context"
	"runtime"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// AddBatch takes the next batch of a Section. It leaves out the records for which leave, if not nil, returns true.
type AddBatch func(b *record.Batch, leave func(offset int64, id record.ID) bool) error

// Section is consecutive records of one partition, for DeriveAll.
type Section struct {
	// Read fetches the records. It runs concurrently with that of other sections, and with the Use of earlier ones.
	Read func(context.Context, AddBatch) error
	// Turn may be nil. Until the Turn of the first section is closed, DeriveAll only reads, so that other calls may use
	// the Deriver.
	Turn <-chan struct{}
	// Use gets each slice, and some records that begin with those of the slice. Both are valid during the call.
	Use func(s tables.Slice, of *sinks.Batch) error
	// End is called after the last slice, or with the error that has ended the section. It must not swallow that error.
	End func(error) error
}

// DeriveAll is Derive for several sections, which it reads and decodes ahead. It calls Use and End in order, on the
// calling goroutine, and returns the first error of an End.
func (d *Deriver) DeriveAll(ctx context.Context, sections []Section) error {
	sources := make([]source, len(sections))
	for i, s := range sections {
		use := func(j *job) error { return s.Use(j.slice(j.decoder), j.portion) }
		sources[i] = source{read: s.Read, turn: s.Turn, use: use, end: s.End}
	}
	memory := guard.Budget() // a command has no lane whose queue it could share
	return runFeed(ctx, feedOptions{
		readers:   guard.Requests,
		workers:   max(1, min(runtime.GOMAXPROCS(0), int(memory/workerQueue))),
		yields:    func() bool { return false },
		ahead:     memory / 2,
		large:     memory / 4,
		slice:     maxSlice,
		maxRecord: d.maxRecord,
		charge:    func(int64) {},
	}, d.pool, sources)
}
