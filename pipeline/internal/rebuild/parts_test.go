package rebuild

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta"
)

// gatedTable has a part for each partition. Each of its commits waits for its outcome.
type gatedTable struct {
	*delta.Sink
	outcomes chan error
}

type gatedWriter struct {
	sinks.Writer
	outcomes chan error
}

func (g gatedTable) Divide(_ context.Context, offsets Offsets, _, _ int64) (parts []Offsets, _ error) {
	for n := range int32(len(offsets)) {
		p := orders
		p.Number = n
		parts = append(parts, Offsets{p: offsets[p]})
	}
	return parts, nil
}

func (g gatedTable) Rewrite() (sinks.Writer, error) {
	w, err := g.Sink.Rewrite()
	return gatedWriter{w, g.outcomes}, err
}

func (w gatedWriter) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	if err := <-w.outcomes; err != nil {
		return sinks.Receipt{}, err
	}
	return w.Writer.Commit(ctx, report)
}

func TestPartsThatAreDecodedDuringACommitShareTheNextAndAreNotDoneBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		table := gatedTable{f.sharedTable("a b", "c d", "e f", "g h").Sink, make(chan error)}
		var decoded int64
		f.Sink = table
		f.Progress = func(done, _ int64) { decoded = done }
		ended := make(chan error)
		go func() {
			_, err := f.try(t.Context())
			ended <- err
		}()
		synctest.Wait()
		if decoded != 8 {
			t.Errorf("%d offsets are decoded during the first commit, want all 8", decoded)
		}
		table.outcomes <- nil
		refused := errors.New("refused")
		table.outcomes <- refused
		if err := <-ended; !errors.Is(err, refused) {
			t.Errorf("the rebuild returns %v", err)
		}
		stored, err := f.readProgress(t.Context())
		must(t, err)
		done := slices.DeleteFunc(slices.Clone(f.Partitions), func(p record.Partition) bool { return stored.done(p).Len() == 0 })
		if !slices.Equal(done, f.Partitions[:1]) || stored.Result.Rows != 2 {
			t.Errorf("the stored progress has %d rows of %v, want those of the first part", stored.Result.Rows, done)
		}

		go func() {
			_, err := f.try(t.Context())
			ended <- err
		}()
		for range 2 { // a third commit would wait forever
			synctest.Wait()
			table.outcomes <- nil
		}
		must(t, <-ended)
		f.tableHas(table, "a b c d e f g h")
	})
}
