package relay

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/cursored"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// alphabet is a source whose messages are letters. A cursor is the number of messages that were read.
type alphabet struct {
	deleted int // the oldest messages
	read    int
}

func (*alphabet) CheckRetention() (key, problem string) { return "", "" }
func (*alphabet) Close() error                          { return nil }

func (a *alphabet) ReadAgain(_ context.Context, _ sources.Deps, _ record.Partition, after string) (cursored.Reader, error) {
	read, _ := strconv.Atoi(after)
	return &alphabet{read: max(read, a.deleted)}, nil
}

func (a *alphabet) Through(_ context.Context, cursor string, most int) (records []record.Record, _ error) {
	last, err := strconv.Atoi(cursor)
	for ; a.read < last; a.read++ {
		records = append(records, record.Record{Value: []byte{byte('a' + a.read)}})
	}
	return records[max(len(records)-most, 0):], err
}

var letters = record.Partition{Cluster: "alphabet", Topic: "letters"}

// journalOf returns a journal in which a, b and c have the offsets 0 to 2, a gap has the offset 3, and d to h follow in two commits.
func journalOf(t *testing.T, source *alphabet) *Journal {
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	state, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Node: "a", Codec: "snappy"})
	if err == nil {
		t.Cleanup(func() { state.Close(); bucket.Close() })
		_, err = state.Begin(t.Context(), letters, func(context.Context) (int64, error) { return 0, nil })
	}
	j := &Journal{State: state, Source: source}
	for _, b := range []*record.Batch{{Next: 3, Cursor: "3"}, {First: 3, Next: 4, Gap: "corrupt", Cursor: "3"}, {First: 4, Next: 6, Cursor: "5"}, {First: 6, Next: 9, Cursor: "8"}} {
		if err == nil {
			_, err = j.note(t.Context(), letters, []*record.Batch{b})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestOffsetsNameTheSameRecordsWhateverTheSourceHasDeleted(t *testing.T) {
	const byOffset = "abc-defgh"
	for deleted := range 9 {
		j := journalOf(t, &alphabet{deleted: deleted})
		kept := strings.Map(func(letter rune) rune {
			if letter < 'a'+rune(deleted) {
				return '-'
			}
			return letter
		}, byOffset)
		for from := range int64(len(kept)) {
			for to := from + 1; to <= int64(len(kept)); to++ {
				var got string
				var lost int64
				j.Lost = func(_ context.Context, gap *record.Batch) error {
					lost += gap.Span().Len()
					return nil
				}
				err := j.Read(t.Context(), letters, record.Span{From: from, To: to}, func(b *record.Batch) error {
					if b.Gap != "" {
						got += strings.Repeat("-", int(b.Span().Len()))
					}
					for _, r := range b.Records {
						if r.Offset != from+int64(len(got)) {
							return fmt.Errorf("record %s has the offset %d", r.Value, r.Offset)
						}
						got += string(r.Value)
					}
					return nil
				})
				if want := kept[from:to]; err != nil || got != want || lost != int64(strings.Count(want, "-")) {
					t.Fatalf("with %d deleted, offsets %d to %d are %s with %d lost, want %s: %v", deleted, from, to, got, lost, want, err)
				}
			}
		}
		log, err := j.Log(t.Context(), letters)
		if want := (record.Span{From: int64(len(kept) - len(strings.TrimLeft(kept, "-"))), To: 9}); err != nil || log != want {
			t.Errorf("with %d deleted, the source has %v, want %v: %v", deleted, log, want, err)
		}
	}
}

func TestCommitAfterExpiredOnesHasOnlyItsOwnRecords(t *testing.T) {
	last := raw.Commit{First: 6, Next: 9, Cursor: "8"}
	records, err := recordsOf(t.Context(), new(alphabet), last, true)
	if err != nil || len(records) != 3 || string(records[0].Value) != "f" || records[0].Offset != 6 {
		t.Errorf("got %v: %v", records, err)
	}
	if _, err := recordsOf(t.Context(), new(alphabet), last, false); err == nil {
		t.Error("further records are accepted, although no commit has expired")
	}
}

func TestOnlyNewGapsLeavesOutTheRecordedOnes(t *testing.T) {
	j := journalOf(t, &alphabet{deleted: 2})
	j.OnlyNewGaps = true
	var lost []record.Span
	j.Lost = func(_ context.Context, gap *record.Batch) error {
		lost = append(lost, gap.Span())
		return nil
	}
	err := j.Read(t.Context(), letters, record.Span{To: 9}, func(*record.Batch) error { return nil })
	if err != nil || len(lost) != 1 || lost[0] != (record.Span{To: 2}) {
		t.Errorf("the lost offsets are %v: %v", lost, err)
	}
}
