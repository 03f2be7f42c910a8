package forget_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

// The request of these tests selects the offsets 3, 8, 13, 18, 23 and 28, which make three batches.

// beforeSearch calls f before the worker reads raw for the nth time.
func (d *desk) beforeSearch(n int, f func()) {
	d.beforeRead = func() {
		n--
		if n == 0 {
			f()
		}
	}
}

// coverBelow makes the sink lag, so that a batch with higher offsets leaves raw but keeps its rows.
func (d *desk) coverBelow(end int64) {
	d.sinks[0].Covers = func(_ record.Partition, offsets record.SpanSet) bool {
		return d.covers || offsets.Within(record.Span{To: end}).Len() == offsets.Len()
	}
	d.covers = false
	d.work()
}

// takeOver lets another process with the same sink take the partition, and erase until it waits for the sink at an offset.
func (d *desk) takeOver(covered int64) {
	d.Helper()
	next := newDesk(d.T, d.bucket)
	next.rows = d.rows
	next.coverBelow(covered)
	d.must(next.worker.Work(d.Context()))
}

// takeBack makes the process the partition's owner again.
func (d *desk) takeBack() {
	d.Helper()
	d.store.End(orders)
	_, err := d.store.Begin(d.Context(), orders, func(context.Context) (int64, error) { return 0, nil })
	d.must(err)
}

// expectCompleteErasure finishes a request, and expects that its result and its erased offsets have all six records.
func (d *desk) expectCompleteErasure(r forget.Request) {
	d.Helper()
	d.covers = true
	d.must(d.worker.Work(d.Context()))
	time.Sleep(time.Minute)
	d.expireLogs()
	r = d.ends(r, "[33] [33]")
	if r.Totals.Records != 6 || r.Totals.NoMatch || len(r.Totals.Unsearched) > 0 {
		d.Errorf("the result is %+v", r.Totals)
	}
	erased, err := forget.ErasedIn(d.Context(), d.bucket, "s", []forget.Request{r}, orders)
	d.must(err)
	const want = "[[3, 4) [8, 9) [13, 14) [18, 19) [23, 24) [28, 29)]"
	if got := fmt.Sprint(erased.Offsets.Spans()); got != want || erased.Others != 0 {
		d.Errorf("the erased offsets are %s and %d others, want %s", got, erased.Others, want)
	}
}

func TestSearchOfAFormerOwnerHidesNoRecords(t *testing.T) {
	for _, c := range []struct {
		name    string
		search  int   // the former owner is overtaken in this one
		covered int64 // the new owner has removed the rows below it
		returns bool  // the former owner has the partition again when its search ends
	}{
		{"finds the next batch", 1, 0, false},
		{"finds nothing in its last search", 3, 20, false},
		{"returns and finds the next batch", 2, 10, true},
		{"returns and finds nothing in its first search", 1, 20, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDesk(t, storetest.NewFaultBucket())
				r := d.request("")
				d.beforeSearch(c.search, func() {
					d.takeOver(c.covered)
					if c.returns {
						d.takeBack()
					}
				})
				d.must(d.worker.Work(t.Context()))
				if !c.returns {
					d.takeBack()
				}
				d.expectCompleteErasure(r)
			})
		})
	}
}

func TestLateWriteOfOlderProgressHidesNoRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, storetest.NewFaultBucket())
		r := d.request("")
		key := "s/_forget/progress/" + r.ID + "/" + orders.Path() + ".json"
		var afterFirstBatch []byte
		d.beforeSearch(2, func() { afterFirstBatch = d.bucket.Get(key) })
		d.coverBelow(20)
		d.must(d.worker.Work(t.Context()))
		if is := d.step(r, forget.Raw); is.Batches != 3 {
			t.Fatalf("the progress is %+v", is)
		}
		d.bucket.Put(key, afterFirstBatch)
		d.expectCompleteErasure(r)
	})
}

func TestBatchOfAnInterruptedSearchIsErasedAfterItsRecordsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, storetest.NewFaultBucket())
		r := d.request("")
		d.bucket.Fault(func(c storetest.Call) storetest.Fault {
			if strings.Contains(c.Key, "/_forget/erased/") {
				return storetest.Refuse
			}
			return storetest.None
		})
		if err := d.worker.Work(t.Context()); err == nil {
			t.Fatal("the erased offsets were stored")
		}
		d.bucket.Fault(nil)
		d.drop(10)
		d.expectCompleteErasure(r)
	})
}
