package forget_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
)

const indexDir = "s/_forget/index/"

// eraseOffsets ends one request for each offset. Each also has a list of replaced records, with its offset plus 100.
func (d *desk) eraseOffsets(offsets ...int64) {
	d.Helper()
	lists := &replaced.Store{Bucket: d.bucket, Stream: "s"}
	for _, offset := range offsets {
		time.Sleep(time.Second)
		r, err := forget.Add(d.Context(), d.bucket, "s", fmt.Sprint("offset ", offset),
			forget.Selection{Records: map[string][]record.Span{orders.Path(): {{From: offset, To: offset + 1}}}})
		d.must(err)
		d.must(lists.Add(d.Context(), r.ID, orders, replaced.Lists{"key()": record.NewSpanSet(record.Span{From: offset + 100, To: offset + 101})}))
	}
	for range 2 {
		d.must(d.worker.Work(d.Context()))
		time.Sleep(time.Minute)
	}
	if open, err := forget.Pending(d.Context(), d.bucket, "s"); open || err != nil {
		d.Fatalf("a request has not ended: %v", err)
	}
}

// history describes all that audits and rebuilds read about erasures, and returns the number of their requests.
func (d *desk) history() (text string, reads int) {
	d.Helper()
	calls := func() int { return d.bucket.Calls("read") + d.bucket.Calls("list") }
	before := calls()
	requests, err := forget.List(d.Context(), d.bucket, "s")
	d.must(err)
	for _, p := range []record.Partition{orders, {Cluster: "c", Topic: "other"}} {
		erased, err := forget.ErasedIn(d.Context(), d.bucket, "s", requests, p)
		d.must(err)
		earlier, err := (&replaced.Store{Bucket: d.bucket, Stream: "s"}).Offsets(d.Context(), p, []string{"key()"})
		d.must(err)
		text += fmt.Sprintf("%v: erased %v, replaced %v\n", p, erased.Offsets, earlier)
		for _, r := range requests {
			located, older, err := r.RemovedFrom(d.Context(), d.bucket, "s", "lake", false, p)
			d.must(err)
			text += fmt.Sprintln(r.ID, r.Reason, r.Ended, r.Totals, r.Traced, located, older)
		}
	}
	return text, calls() - before
}

func (d *desk) keysBelow(dir string) []string {
	return slices.DeleteFunc(d.bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, dir) })
}

func (d *desk) deleteAll(dir string) {
	for _, key := range d.keysBelow(dir) {
		d.must(d.bucket.Delete(d.Context(), key))
	}
}

// withErasures gives f a stream with 40 records, of which five requests have erased the first five.
func withErasures(t *testing.T, f func(*desk)) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, storetest.NewFaultBucket())
		d.put(0, 40)
		for range 3 { // the logs are deleted, so that no request waits for them
			d.fold()
		}
		d.eraseOffsets(0, 1, 2, 3, 4)
		f(d)
	})
}

func TestEndedRequestsAddNoReads(t *testing.T) {
	withErasures(t, func(d *desk) {
		_, few := d.history()
		d.eraseOffsets(5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 20)
		indexed, many := d.history()
		if many != few {
			d.Errorf("%d reads after 5 requests, and %d after 16", few, many)
		}
		if want := "orders/0: erased [0, 15) [20, 21), replaced [100, 115) [120, 121)\n"; !strings.HasPrefix(indexed, want) {
			d.Errorf("the history is\n%s\nwant it to begin with\n%s", indexed, want)
		}
		if objects := d.keysBelow(indexDir); len(objects) != 4 {
			d.Errorf("the index has %q, want the manifests and packs of two generations", objects)
		}
		d.deleteAll(indexDir)
		if original, _ := d.history(); original != indexed {
			d.Errorf("the originals say\n%s\nbut the index says\n%s", original, indexed)
		}
	})
}

func TestDamagedIndexIsIgnoredAndBuiltAgain(t *testing.T) {
	flipBit := func(d *desk, dir string) {
		for _, key := range d.keysBelow(dir) {
			body := slices.Clone(d.bucket.Get(key))
			body[len(body)/2] ^= 1
			d.bucket.Put(key, body)
		}
	}
	for name, damage := range map[string]func(*desk){
		"as of earlier releases": func(d *desk) { d.deleteAll(indexDir) },
		"corrupt manifest":       func(d *desk) { flipBit(d, indexDir+"manifests/") },
		"corrupt pack":           func(d *desk) { flipBit(d, indexDir+"packs/") },
		"missing pack":           func(d *desk) { d.deleteAll(indexDir + "packs/") },
		"missing last manifest": func(d *desk) {
			manifests := d.keysBelow(indexDir + "manifests/")
			d.deleteAll(manifests[len(manifests)-1])
		},
	} {
		t.Run(name, func(t *testing.T) {
			withErasures(t, func(d *desk) {
				sound, few := d.history()
				damage(d)
				if got, reads := d.history(); got != sound || reads <= few {
					d.Errorf("%d reads instead of %d have found\n%s\nwant\n%s", reads, few, got, sound)
				}
				d.eraseOffsets(5)
				if got, reads := d.history(); reads != few || !strings.Contains(got, "erased [0, 6), replaced [100, 106)") {
					d.Errorf("after the next request, %d reads instead of %d have found\n%s", reads, few, got)
				}
			})
		})
	}
}

func TestRequestEndsAlthoughTheIndexCannotBeWritten(t *testing.T) {
	withErasures(t, func(d *desk) {
		d.bucket.Fault(func(c storetest.Call) storetest.Fault {
			if c.Op == "create" && strings.HasPrefix(c.Key, indexDir) {
				return storetest.Deny
			}
			return storetest.None
		})
		d.eraseOffsets(7)
		d.bucket.Fault(nil)
		if got, _ := d.history(); !strings.Contains(got, "erased [0, 5) [7, 8),") {
			d.Errorf("the history lacks the request:\n%s", got)
		}
		d.eraseOffsets(9)
		d.deleteAll("s/_forget/erased/") // so that only the index has the offsets
		if got, _ := d.history(); !strings.Contains(got, "erased [0, 5) [7, 8) [9, 10),") {
			d.Errorf("the index lacks a request:\n%s", got)
		}
	})
}

func TestIndexLeavesOutARequestWithACorruptObject(t *testing.T) {
	withErasures(t, func(d *desk) {
		d.deleteAll(indexDir)
		key := d.keysBelow("s/_forget/erased/")[0]
		sound := d.bucket.Get(key)
		d.bucket.Put(key, []byte("{"))
		d.eraseOffsets(5)
		d.bucket.Put(key, sound)
		if got, _ := d.history(); !strings.Contains(got, "erased [0, 6),") {
			d.Errorf("the repaired object does not count:\n%s", got)
		}
	})
}
