package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestARestartContinuesAfterAnyChange(t *testing.T) {
	id := func(text string) []pgoutput.Value { return []pgoutput.Value{{Kind: pgoutput.Text, Text: []byte(text)}} }
	log := []pgoutput.Message{
		{Kind: pgoutput.Begin, LSN: 10},
		{Kind: pgoutput.Describe, Relation: &pgoutput.Relation{OID: 1, Columns: make([]pgoutput.Column, 1)}},
		{Kind: pgoutput.Insert, Table: 1, New: id("a")},
		{Kind: pgoutput.Insert, Table: 2, New: id("of another table")},
		{Kind: pgoutput.Update, Table: 1, HasOld: true, Old: id("a"), New: id("b")},
		{Kind: pgoutput.Truncate, Tables: []uint32{2, 1}},
		{Kind: pgoutput.Commit, LSN: 15},
		{Kind: pgoutput.Begin, LSN: 15},
		{Kind: pgoutput.Insert, Table: 1, New: id("c")},
		{Kind: pgoutput.Commit, LSN: 20},
	}
	// read returns the keys of each piece, and its cursor.
	read := func(from cursor) (keys []string, cursors []cursor) {
		l := &tableLog{reader: &reader{pieces: make(chan driver.Piece, 1)}, cursor: from, sent: from, begun: true}
		out := &outbox{logs: []*tableLog{l}}
		tr := translator{tables: map[uint32]*followed{1: {tableLog: l}}, outbox: out, newEncoder: func(ctx context.Context, _ *followed) (*envelope.Encoder, error) {
			return envelope.New(ctx, "t", []envelope.Column{{Name: "id", Key: true}}, new(sourcetest.Services).Deps().Schema)
		}}
		for _, tr.message = range log {
			if err := errors.Join(tr.apply(t.Context()), out.flush(t.Context(), tr.complete, false)); err != nil {
				t.Fatal(err)
			}
			if len(l.reader.pieces) == 0 {
				continue
			}
			piece, text := <-l.reader.pieces, ""
			for _, r := range piece.Records {
				text += fmt.Sprintf("(%s)", r.Key[min(2, len(r.Key)):])
			}
			at, err := parseCursor(piece.Cursor)
			if err != nil {
				t.Fatal(err)
			}
			keys, cursors = append(keys, text), append(cursors, at)
		}
		return keys, cursors
	}
	want := []string{"(a)", "(a)(b)", "()", "(c)"}
	all, cursors := read(cursor{LSN: 10})
	if !slices.Equal(all, want) {
		t.Fatalf("the pieces are %q", all)
	}
	for i, at := range cursors {
		if rest, _ := read(at); !slices.Equal(rest, want[i+1:]) {
			t.Errorf("after %s, the pieces are %q", at, rest)
		}
	}
}

func TestThePositionWaitsForEveryEarlierPiece(t *testing.T) {
	var l ledger
	expect := func(want pgoutput.LSN) {
		t.Helper()
		if got, _ := l.state(); got != want {
			t.Fatalf("the position is %d, want %d", got, want)
		}
	}
	l.reach(5)
	expect(5)
	first, second := l.piece(), l.piece()
	l.reach(10)
	l.reach(12) // a keepalive
	unknown, last := l.piece(), l.piece()
	l.reach(20)
	second(true)
	expect(5)
	first(true)
	expect(12)
	unknown(false)
	last(true)
	l.reach(30)
	expect(12)
}
