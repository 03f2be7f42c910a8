package forget_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

var orders = record.Partition{Cluster: "c", Topic: "orders"}

// desk is a node with a raw store and a sink.
type desk struct {
	*testing.T
	bucket *storetest.FaultBucket
	store  *raw.Store
	worker *forget.Worker
	sinks  []forget.Sink
	covers bool
	away   error
	erased map[int64]int // by the sink

	rows       map[int64]record.Record // of the sink
	rejects    []quarantine.Row
	bare       bool // the sink has no keys
	beforeRead func()
	oldest     time.Time
}

func newDesk(t *testing.T, b *storetest.FaultBucket) *desk {
	d := &desk{T: t, bucket: b, covers: true, erased: map[int64]int{}, rows: map[int64]record.Record{}}
	var err error
	if d.store, err = raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "s", Codec: "null", Fold: time.Hour}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.store.Begin(t.Context(), orders, func(context.Context) (int64, error) { return 0, nil }); err != nil {
		t.Fatal(err)
	}
	d.sinks = []forget.Sink{{Name: "lake", Eraser: d, Covers: func(record.Partition, record.SpanSet) bool { return d.covers }}}
	d.work()
	return d
}

// work makes a worker with the sinks.
func (d *desk) work() {
	d.worker = forget.NewWorker(forget.Options{Stream: "s", Bucket: d.bucket, Raw: watchedRaw{d.store, d}, Batch: 2, Sinks: d.sinks,
		Oldest: func(created time.Time) { d.oldest = created }, Owns: d.store.Owns,
		Owned: func(ctx context.Context) map[record.Partition]record.Span {
			head, _ := d.store.Head(ctx, orders)
			return map[record.Partition]record.Span{orders: {From: head.Genesis, To: head.Next}}
		},
		Quarantine: func(_ context.Context, gone func(*quarantine.Row) bool) error {
			d.rejects = slices.DeleteFunc(d.rejects, func(r quarantine.Row) bool { return gone(&r) })
			return nil
		}})
}

func (d *desk) Erase(_ context.Context, _ record.Partition, records []sinks.Erased) (out sinks.EraseResult, err error) {
	if d.away != nil {
		return out, d.away
	}
	for _, r := range records {
		d.erased[r.Offset]++
		delete(d.rows, r.Offset)
		out.Rows++
	}
	return out, nil
}

func (d *desk) Search(_ context.Context, _ record.Partition, q sinks.Query) (out sinks.EraseResult, err error) {
	if d.bare {
		return sinks.EraseResult{Unsearched: record.Span{To: q.Below}}, nil
	}
	maps.DeleteFunc(d.rows, func(o int64, r record.Record) bool { return q.Erase && o < q.Below && q.Matches(&r) })
	return out, nil
}

// watchedRaw lets a test act just before the worker reads.
type watchedRaw struct {
	*raw.Store
	d *desk
}

func (w watchedRaw) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	if w.d.beforeRead != nil {
		w.d.beforeRead()
	}
	return w.Store.Read(ctx, p, s, f)
}

// put stores records whose keys are their offsets modulo 5, in raw, sink and quarantine.
func (d *desk) put(from, to int64) {
	d.Helper()
	b := &record.Batch{Partition: orders, First: from, Next: to}
	for o := from; o < to; o++ {
		b.Records = append(b.Records, record.Record{Offset: o, Timestamp: o, Key: fmt.Append(nil, o%5), Value: []byte{1}})
	}
	for _, r := range b.Records {
		d.rows[r.Offset] = r
		d.rejects = append(d.rejects, quarantine.Row{Partition: orders, Record: r, ID: record.NewHasher(orders).ID(&r)})
	}
	if _, err := d.store.Append(d.Context(), orders, []*record.Batch{b.Weigh(nil)}); err != nil {
		d.Fatal(err)
	}
}

func (d *desk) keys() (out string) {
	d.Helper()
	if err := d.store.Read(d.Context(), orders, record.Span{To: 1 << 40}, func(b *record.Batch) error {
		for i := range b.Records {
			out += string(b.Records[i].Key)
		}
		return nil
	}); err != nil {
		d.Fatal(err)
	}
	return out
}

func (d *desk) step(r forget.Request, want forget.Step) forget.Progress {
	d.Helper()
	is, err := forget.ProgressOf(d.Context(), d.bucket, "s", r.ID, orders)
	if err != nil || is.Step != want {
		d.Fatalf("it is at step %q, %v, want %q", is.Step, err, want)
	}
	return is
}

// The work waits for what is not ready, and another process goes on with it. The keys are gone from the
// request when it has ended.
func TestWorkerGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := storetest.NewFaultBucket()
		d := newDesk(t, b)
		d.put(0, 10)
		time.Sleep(time.Second)
		r, err := forget.Add(t.Context(), b, "s", "request 1", forget.Selection{Keys: [][]byte{[]byte("3"), []byte("x")}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		d.put(10, 15) // after the request
		d.covers = false
		if err := d.worker.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		d.step(r, forget.Raw)
		if got := d.keys(); got != "01240124"+"01234" || len(d.erased) > 0 {
			t.Errorf("raw has the keys %s; the sink has removed %v while it may still write", got, d.erased)
		}
		next := newDesk(t, b)
		next.away, next.rejects = errors.New("away"), d.rejects
		if err := next.worker.Work(t.Context()); !errors.Is(err, next.away) {
			t.Errorf("the sink is away: %v", err)
		}
		next.away = nil
		if err := next.worker.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		is := next.step(r, forget.Sinks)
		if is.Records != 2 || is.Rows["lake"] != 2 || next.erased[3] != 1 || next.erased[8] != 1 || len(next.rejects) != 13 {
			t.Errorf("%+v, %v, %d rejects", is, next.erased, len(next.rejects))
		}
		for o := int64(15); o < 21; o++ { // logs are folded and deleted
			next.put(o, o+1)
			time.Sleep(time.Hour)
			if err := next.store.Fold(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := next.worker.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		next.step(r, forget.Done)
		all, err := forget.List(t.Context(), b, "s")
		if err != nil || len(all) != 1 || all[0].Select != nil || all[0].Ended.IsZero() || all[0].Reason != "request 1" {
			t.Errorf("%+v, %v", all, err)
		}
	})
}

func TestFormerOwnerKeepsTheProgressOfTheNewOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := storetest.NewFaultBucket()
		d := newDesk(t, b)
		d.put(0, 10)
		time.Sleep(time.Second)
		r, err := forget.Add(t.Context(), b, "s", "request 1", forget.Selection{Keys: [][]byte{[]byte("3")}})
		if err != nil {
			t.Fatal(err)
		}
		var moved forget.Progress
		d.beforeRead = func() { // another node takes the partition during the search
			d.beforeRead = nil
			next := newDesk(t, b)
			if err := next.worker.Work(t.Context()); err != nil {
				t.Error(err)
			}
			moved, _ = forget.ProgressOf(t.Context(), b, "s", r.ID, orders)
		}
		if err := d.worker.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		if is := d.step(r, forget.Sinks); is.Rows["lake"] != 2 || !reflect.DeepEqual(is, moved) {
			t.Errorf("the progress is %+v, and the new owner stored %+v", is, moved)
		}
	})
}

// replica is a sink that keeps the latest row of each key.
type replica struct {
	*desk
	unreachable bool
}

func (replica) KeepsLatest() bool { return true }

func (r replica) TableID(ctx context.Context, _ string) (string, error) {
	if r.unreachable {
		<-ctx.Done()
		return "1", ctx.Err()
	}
	return "1", nil
}

// eraseKey lets the worker erase the records of a key, and returns what it has noted of them.
func eraseKey(t *testing.T, d *desk, key string) forget.Erased {
	t.Helper()
	d.work()
	time.Sleep(time.Second)
	r, err := forget.Add(t.Context(), d.bucket, "s", "", forget.Selection{Keys: [][]byte{[]byte(key)}})
	if err == nil {
		err = d.worker.Work(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	erased, err := forget.ErasedIn(t.Context(), d.bucket, "s", []forget.Request{r}, orders)
	if err != nil {
		t.Fatal(err)
	}
	return erased
}

func TestOnlyReplicasThatHadTheRecordsCountAsKnowingTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, storetest.NewFaultBucket())
		d.put(0, 20)
		for name, end := range map[string]int64{"current": 20, "behind": 15, "down": 20} {
			covers := func(_ record.Partition, offsets record.SpanSet) bool {
				return offsets.Within(record.Span{To: end}).Len() == offsets.Len()
			}
			d.sinks = append(d.sinks, forget.Sink{Name: name, Eraser: replica{d, name == "down"}, Covers: covers})
		}
		erased := eraseKey(t, d, "3")
		for sinks, want := range map[string]int64{"": 4, "lake": 4, "behind/1": 2, "current/1": 0, "behind/1 current/1": 0, "current/2": 4, "down/1": 4} { // in batches of two
			if got := erased.UnknownTo(strings.Fields(sinks)...); got != want {
				t.Errorf("%d records are unknown to %q, want %d", got, sinks, want)
			}
		}
	})
}

func TestAnErasureWaitsBrieflyForTheCoverageOfReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, storetest.NewFaultBucket())
		d.put(0, 20)
		started := time.Now()
		for name, delay := range map[string]time.Duration{"starting": 5 * time.Second, "silent": time.Hour} {
			asking := func(record.Partition) bool { return time.Since(started) < delay }
			covers := func(p record.Partition, _ record.SpanSet) bool { return !asking(p) }
			d.sinks = append(d.sinks, forget.Sink{Name: name, Eraser: replica{d, false}, Covers: covers, Asking: asking})
		}
		erased := eraseKey(t, d, "3")
		if starting, silent := erased.UnknownTo("starting/1"), erased.UnknownTo("silent/1"); starting != 0 || silent != 2 {
			t.Errorf("%d records of the first batch are unknown to the starting replica and %d to the silent one, want 0 and 2", starting, silent)
		}
	})
}

func TestSelection(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	r := &record.Record{Key: []byte("k"), Timestamp: 5000}
	for _, c := range []struct {
		s    forget.Selection
		want bool
	}{
		{forget.Selection{Keys: [][]byte{[]byte("k")}}, true},
		{forget.Selection{Keys: [][]byte{[]byte("kk"), {}}}, false},
		{forget.Selection{Keys: [][]byte{[]byte("k")}, Topic: "bills"}, false},
		{forget.Selection{From: at(5), To: at(6)}, true},
		{forget.Selection{To: at(5)}, false},
		{forget.Selection{From: at(6)}, false},
		{forget.Selection{From: at(5).Add(time.Microsecond)}, false},
		{forget.Selection{To: at(5).Add(time.Microsecond)}, true},
	} {
		if got := c.s.Includes(orders) && c.s.Filter().Matches(r); got != c.want {
			t.Errorf("%+v matches: %v", c.s, got)
		}
	}
	if (&forget.Selection{Keys: [][]byte{{}}}).Filter().Matches(&record.Record{}) {
		t.Error("an empty key matches a record without one")
	}
}

// A sink that is away does not keep the others from losing the rows. The same request again does not end
// before the first one, although raw has nothing for it any more.
func TestOneSinkIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := storetest.NewFaultBucket()
		d, db := newDesk(t, b), newDesk(t, storetest.NewFaultBucket())
		d.sinks = append([]forget.Sink{{Name: "db", Eraser: db, Covers: func(record.Partition, record.SpanSet) bool { return true }}}, d.sinks...)
		d.work()
		db.away = errors.New("away")
		d.put(0, 10)
		time.Sleep(time.Second)
		var requests [2]forget.Request
		for i := range requests {
			var err error
			if requests[i], err = forget.Add(t.Context(), b, "s", "", forget.Selection{Keys: [][]byte{[]byte("3")}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if err := d.worker.Work(t.Context()); !errors.Is(err, db.away) {
				t.Errorf("a sink is away: %v", err)
			}
		}
		if is := d.step(requests[0], forget.Raw); is.Rows["lake"] != 2 || d.erased[3] != 1 {
			t.Errorf("%+v, %v", is, d.erased)
		}
		d.step(requests[1], forget.Done)
		if !d.oldest.Equal(requests[0].Created) {
			t.Errorf("the oldest open request is of %v", d.oldest)
		}
		if all, err := forget.List(t.Context(), b, "s"); err != nil || !all[1].Ended.IsZero() {
			t.Errorf("the second request has ended: %v, %v", all, err)
		}
		db.away = nil
		if err := d.worker.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		if is := d.step(requests[0], forget.Sinks); is.Rows["db"] != 2 || d.erased[3] != 1 {
			t.Errorf("%+v, %v", is, d.erased)
		}
	})
}

func (d *desk) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// fold lets an hour pass.
func (d *desk) fold() {
	d.Helper()
	time.Sleep(time.Hour)
	d.must(d.store.Fold(d.Context()))
}

// drop does what retention does.
func (d *desk) drop(first int64) {
	d.Helper()
	_, err := d.store.Drop(d.Context(), orders, first)
	d.must(err)
}

// request stores segments that begin at 0, 10, 20 and 30, a request for the key 3, and then the
// offsets from 32 to 34.
func (d *desk) request(topic string) forget.Request {
	d.Helper()
	for o := int64(0); o < 32; o += 10 {
		d.put(o, min(o+10, 32))
		d.fold()
		d.fold()
	}
	r, err := forget.Add(d.Context(), d.bucket, "s", "", forget.Selection{Topic: topic, Keys: [][]byte{[]byte("3")}})
	d.must(err)
	time.Sleep(time.Second)
	d.put(32, 35)
	return r
}

// expireLogs lets enough time pass that the present objects of logs are deleted.
func (d *desk) expireLogs() {
	d.Helper()
	for o := int64(35); o < 38; o++ {
		d.put(o, o+1)
		d.fold()
		d.fold()
	}
}

// ends expects that the request ends now, and the offsets of the key 3 in sink and quarantine.
func (d *desk) ends(r forget.Request, want string) forget.Request {
	d.Helper()
	d.must(d.worker.Work(d.Context()))
	r, err := forget.Get(d.Context(), d.bucket, "s", r.ID)
	if err != nil || r.Ended.IsZero() {
		d.Fatalf("the request has not ended: %v", err)
	}
	var rows, rejects []int64
	for o := range int64(38) {
		_, row := d.rows[o]
		reject := slices.ContainsFunc(d.rejects, func(r quarantine.Row) bool { return r.Record.Offset == o })
		if o%5 != 3 {
			if !row || !reject {
				d.Errorf("offset %d has another key and is gone", o)
			}
			continue
		}
		if row {
			rows = append(rows, o)
		}
		if reject {
			rejects = append(rejects, o)
		}
	}
	if got := fmt.Sprint(rows, rejects); got != want {
		d.Errorf("sink and quarantine have the key at %s, want %s", got, want)
	}
	return r
}

// Rows are removed whenever retention deletes their records, and again if they are written late.
// Offset 33 is newer than the request and stays.
func TestRowsOlderThanRaw(t *testing.T) {
	for _, c := range []struct {
		name, topic      string
		read             int   // raw drops before this read
		first            int64 // and then begins here
		bare             bool
		left, unsearched string
	}{
		{"before the search", "", 1, 10, false, "[33] [33]", "[]"},
		{"between batches", "", 2, 20, false, "[33] [33]", "[]"},
		{"raw has no match", "", 1, 30, false, "[33] [33]", "[]"},
		{"no keys", "", 1, 10, true, "[3 8 33] [33]", "[{lake orders/0 [0, 10)}]"},
		{"no keys, found before", "", 2, 10, true, "[33] [33]", "[]"},
		{"no keys, three batches", "", 0, 0, true, "[33] [33]", "[]"},
		{"another topic", "bills", 1, 10, false, "[3 8 13 18 23 28 33] [3 8 13 18 23 28 33]", "[]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDesk(t, storetest.NewFaultBucket())
				r := d.request(c.topic)
				d.bare, d.beforeRead = c.bare, func() {
					if c.read--; c.read == 0 {
						d.drop(c.first)
					}
				}
				rows, rejects := maps.Clone(d.rows), slices.Clone(d.rejects)
				for range 2 {
					d.must(d.worker.Work(t.Context()))
					time.Sleep(time.Minute)
				}
				if c.topic == "" {
					d.step(r, forget.Sinks) // logs may still have records
					if n := len(rows) - len(d.rows); n != 6 && !c.bare {
						t.Errorf("%d rows are removed before the late pass", n)
					}
					d.rows, d.rejects = rows, rejects // a late writer
				}
				d.expireLogs()
				if got := fmt.Sprint(d.ends(r, c.left).Totals.Unsearched); got != c.unsearched {
					t.Errorf("unsearched: %s, want %s", got, c.unsearched)
				}
			})
		})
	}
}

// A request ends although any one write fails, the process is replaced, and retention deletes the
// records meanwhile. Afterwards neither a worker nor Status reads anything of it.
func TestRequestEndsAfterACrash(t *testing.T) {
	for n, failed := int64(1), true; failed && !t.Failed(); n++ {
		synctest.Test(t, func(t *testing.T) {
			b := storetest.NewFaultBucket()
			d := newDesk(t, b)
			r := d.request("")
			var writes, reads atomic.Int64
			b.Fault(func(c storetest.Call) (none storetest.Fault) {
				switch {
				case !strings.Contains(c.Key, "/_forget/"):
				case c.Op == "read" || c.Op == "list":
					reads.Add(1)
				case writes.Add(1) == n:
					return storetest.Vanish
				}
				return none
			})
			failed = false
			work := func() {
				if d.worker.Work(t.Context()) != nil {
					failed = true
					d.drop(20)
					d.work()
					d.must(d.worker.Work(t.Context()))
				}
			}
			work()
			d.expireLogs()
			work()
			r = d.ends(r, "[33] [33]")
			for _, key := range b.Keys() {
				if strings.Contains(key, "/_forget/open/") || strings.Contains(key, "/_forget/found/") {
					t.Errorf("write %d failed: %s is left", n, key)
				}
			}
			reads.Store(0)
			d.must(d.worker.Work(t.Context()))
			if !d.oldest.IsZero() {
				t.Errorf("a request of %v counts as open", d.oldest)
			}
			sum, _, err := r.Status(t.Context(), b, "s", []record.Partition{orders})
			if err != nil || reads.Load() != 1 || !failed && sum.Records != 6 {
				t.Errorf("%+v, %v, after %d calls; want one listing", sum, err, reads.Load())
			}
		})
	}
}
