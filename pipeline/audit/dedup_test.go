package audit

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/dedupspans"
)

func TestAuditListsOffsetsWithoutADuplicateCheck(t *testing.T) {
	w := newWorld(t, "file://"+t.TempDir())
	l := dedupspans.NewLedger(w.bucket, "orders")
	l.Add(part, record.Span{From: 10, To: 19}, true) // dedup was off before, and 19 has no record
	l.Add(part, record.Span{From: 20, To: 30}, false)
	l.Add(part, record.Span{From: 30, To: 50}, true)
	l.Add(part, record.Span{From: 90, To: 90}, true) // a start after a crash
	l.Add(record.Partition{Topic: part.Topic, TopicID: part.TopicID, Generation: 1}, record.Span{To: 100}, false)
	w.check(l.Flush(t.Context()))
	for age, want := range map[time.Duration]string{time.Second: "&{[[20, 30)] [[50, 90)]}", time.Hour: "&{[[20, 30)] [[50, 100)]}"} {
		r := w.run(func(o *Options) { o.Now = func() time.Time { return w.wrote.Add(age) } })
		got := fmt.Sprint(r.Partitions[0].Dedup)
		if got != want || r.Verdict != Accounted || !strings.Contains(r.headline(), "10 offsets not checked for duplicates") {
			t.Errorf("after %v: %s, want %s; %s", age, got, want, r.headline())
		}
	}
	w.check(w.bucket.Replace(t.Context(), "orders/_dedup/torn.json", []byte("{")))
	if r := w.run(nil); r.Verdict != Incomplete || !strings.Contains(r.Unchecked[0].Text, "torn.json") {
		t.Errorf("with a corrupt object: %s, %v", r.Verdict, r.Unchecked)
	}
}
