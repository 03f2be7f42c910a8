package lane

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// A table can lose rows after it has answered a request that overtook a slow commit.
func TestOvertakenReceiptWithFewerRowsRaisesDoubt(t *testing.T) {
	for end, want := range map[int64]bool{5: true, 10: false} {
		c := coverage{live: true}
		now, before, load := time.Now(), record.NewSpanSet(record.Span{To: 10}), record.Span{From: 10, To: 20}
		commit := c.ask(0, now)
		c.answer(c.ask(0, now), &before)
		c.wrote(record.NewSpanSet(load))
		c.answer(commit, new(record.NewSpanSet(record.Span{To: end}, load)))
		if got := New(Options{}).needOf(record.Partition{}, &c, 0, now) == needAnswer; got != want {
			t.Errorf("the receipt has %d of 10 earlier rows: asking again is %v", end, got)
		}
	}
}
