package postgres

import (
	"testing"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

func TestNewSessionReportsTheEndOnlyAfterTheChangesThatPrecededIt(t *testing.T) {
	table := &reader{table: "public.t", pieces: make(chan driver.Piece, 1)}
	s := newSession(&origin{}, []*reader{table})
	s.inspected = 100
	r := receiver{session: s, translator: translator{outbox: &s.outbox, complete: 10}}

	// reportsEnd handles a keepalive message with the position, and returns whether a piece then reports the end.
	reportsEnd := func(position pgoutput.LSN) bool {
		if err := r.handle(t.Context(), &wal.Event{Position: position}); err != nil {
			t.Fatal(err)
		}
		if err := r.flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		return len(table.pieces) > 0 && (<-table.pieces).End
	}
	for _, position := range []pgoutput.LSN{10, 99} {
		if reportsEnd(position) {
			t.Errorf("the end is reported at position %d, although the server was at 100 when the session began", position)
		}
	}
	if !reportsEnd(100) {
		t.Error("the end is not reported at the server's position")
	}
}
