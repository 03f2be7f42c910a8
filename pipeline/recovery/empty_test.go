package recovery_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
)

// emptyFiles is a file sink that records the spans for which it is asked to store a file without rows.
type emptyFiles struct {
	*pipetest.Table

	mu    sync.Mutex
	spans []string
}

func (f *emptyFiles) Begin() (sinks.Writer, error) {
	w, err := f.Table.Begin()
	if err != nil {
		return nil, err
	}
	return emptyFileWriter{w, f}, nil
}

type emptyFileWriter struct {
	sinks.Writer
	files *emptyFiles
}

func (w emptyFileWriter) StoreEmpty(context.Context) error {
	w.files.mu.Lock()
	defer w.files.mu.Unlock()
	w.files.spans = append(w.files.spans, w.Spans()[orders].String())
	return nil
}

// The second owner finds no rows in three kinds of spans: the file that the first owner has reserved, the cells of the
// gap behind it, and a file of its own. Only the first may still be uploaded by another process.
func TestOnlyAnEarlierOwnersFileIsStoredWithoutRows(t *testing.T) {
	onSite(t, true, func(s *site) {
		p := s.start(options{})
		e := s.assign(orders)
		time.Sleep(time.Second)
		s.table.Fault(on("commit", away))
		s.src.Poll(orders, e, 0, 70)
		time.Sleep(5 * time.Second) // the range is reserved, but the file does not exist
		s.src.Poll(orders, e, 70, 200)
		time.Sleep(time.Second)
		if err := p.lane.Ranges().HandOver(s.Context(), orders, 200); err != nil {
			s.Fatal(err)
		}
		s.end(p)

		s.src = pipetest.NewScript()
		s.table.Fault(nil)
		files := &emptyFiles{Table: s.table}
		acceptAll := func(context.Context, string) (bool, error) { return true, nil }
		p = s.start(options{lane: lane.Options{Sink: files, MaxRecord: 10, Accepts: acceptAll}}) // every record is too large
		e = s.assign(orders)
		time.Sleep(time.Minute)
		s.src.Poll(orders, e, 200, 230)
		time.Sleep(time.Minute)
		if gaps, known := p.lane.Gaps(orders, sp(0, 230)); !known || len(gaps) > 0 {
			s.Errorf("the gaps are %v (known: %v)", gaps, known)
		}
		s.end(p)
		if got, want := fmt.Sprint(files.spans), fmt.Sprint([]string{sinks.Prefix(70).String()}); got != want {
			s.Errorf("the files without rows are %s, want %s", got, want)
		}
	})
}
