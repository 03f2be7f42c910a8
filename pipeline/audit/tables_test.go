package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta"
	"github.com/stream-arrow/twgd/sinks/raw"
)

const tableLatency = 40 * time.Millisecond

// tableWorld is a stream with a Delta table for each topic. It must be used in a synctest bubble.
type tableWorld struct {
	*world
	stored, lake *storetest.FaultBucket
}

func tableTopic(n int) string { return fmt.Sprintf("t%02d", n) }

// newTableWorld gives each topic two partitions with one record of some size. The tables in altered get another value.
func newTableWorld(t *testing.T, tables, size int, altered map[int]bool) *tableWorld {
	w := &tableWorld{world: &world{T: t}, stored: storetest.NewFaultBucket(), lake: storetest.NewFaultBucket()}
	store, err := raw.Open(t.Context(), raw.Options{Bucket: w.stored, Stream: "orders", Codec: "null", Fold: time.Minute})
	w.check(err)
	sink := w.sink(w.lake, false)
	defer sink.Close()
	w.check(sink.Open(t.Context()))
	writer, err := sink.Begin()
	w.check(err)
	random := rand.NewChaCha8([32]byte{})
	for n := range 2 * tables {
		p := part
		p.Topic = tableTopic(n / 2)
		p.Number = int32(n % 2)
		records := []record.Record{{Value: make([]byte, size)}}
		_, _ = random.Read(records[0].Value) // it never fails
		_, err = store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
		w.check(err)
		_, err = store.Append(t.Context(), p, []*record.Batch{{Partition: p, Next: 1, Records: records}})
		w.check(err)
		ids := record.NewHasher(p).IDs(nil, records)
		if altered[n/2] {
			records = []record.Record{{Value: []byte("altered")}}
		}
		w.check(writer.Add(&sinks.Batch{Partition: p, Span: record.Span{To: 1}, Records: records, IDs: ids}))
	}
	_, err = writer.Commit(t.Context(), nil)
	w.check(err)
	time.Sleep(time.Hour)
	w.check(store.Fold(t.Context()))
	w.check(store.Close())
	return w
}

func (w *tableWorld) sink(lake objstore.Bucket, readOnly bool) sinks.Sink {
	c := delta.Config{To: "s3://lake/{topic}", Create: true, Rows: "bytes", Metadata: "all", MetadataPosition: "last", Compression: "none"}
	ctx := objstore.WithOpener(w.Context(), func(*url.URL) objstore.Bucket { return lake })
	sink, err := c.New(ctx, sinks.Deps{Stream: "orders", Name: "lake", SpoolDir: w.TempDir(), ReadOnly: readOnly})
	w.check(err)
	return sink
}

// audit reads raw and the tables with the latency of a distant store.
func (w *tableWorld) audit(sink sinks.Sink, change func(*Options)) (Report, time.Duration) {
	defer sink.Close()
	w.bucket = &storetest.Distant{Bucket: w.stored, Latency: tableLatency}
	look := w.look()
	defer look.Close()
	o := Options{Stream: "orders", Raw: look, Bucket: w.bucket, SkipSource: true, Sinks: []Sink{{Name: "lake", Deadline: time.Minute, Sink: sink}}}
	change(&o)
	began := time.Now()
	r, err := Run(w.Context(), o)
	w.check(err)
	return r, time.Since(began)
}

func (w *tableWorld) distantSink() sinks.Sink {
	return w.sink(&storetest.Distant{Bucket: w.lake, Latency: tableLatency}, true)
}

func comparesValues(o *Options) { o.Values = true }

func TestAuditWaitsForItsTablesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tables = 16
		one, many := newTableWorld(t, 1, 10, nil), newTableWorld(t, tables, 10, nil)
		for name, change := range map[string]func(*Options){"plain": func(*Options) {}, "rows": rows, "values": comparesValues} {
			_, alone := one.audit(one.distantSink(), change)
			r, together := many.audit(many.distantSink(), change)
			if len(r.Findings)+len(r.Unchecked) > 0 || len(r.Partitions) != 2*tables || name == "values" && r.Values.Rows != 2*tables {
				t.Errorf("%s: the report is %+v", name, r)
			}
			if together > alone*3/2 {
				t.Errorf("%s: %d tables take %v, and one %v", name, tables, together, alone)
			}
		}
	})
}

func TestReportDoesNotDependOnHowManyTablesAreReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTableWorld(t, 8, 10, map[int]bool{2: true, 7: true})
		for _, key := range w.lake.Keys() {
			if strings.HasSuffix(key, ".parquet") && (strings.HasPrefix(key, "t01/") || strings.HasPrefix(key, "t05/")) {
				w.check(w.lake.Delete(t.Context(), key))
			}
		}
		together, _ := w.audit(w.distantSink(), comparesValues)
		inTurn, _ := w.audit(w.distantSink(), func(o *Options) {
			o.Values = true
			o.Budget = time.Hour // as in a node, which compares one table after the other
		})
		got, _ := json.Marshal([][]Finding{together.Findings, together.Unchecked})
		want, _ := json.Marshal([][]Finding{inTurn.Findings, inTurn.Unchecked})
		if string(got) != string(want) {
			t.Errorf("the findings are\n%s\nwant\n%s", got, want)
		}
		rest := string(got)
		for _, text := range []string{"t01: the data file", "t05: the data file"} {
			var found bool
			_, rest, found = strings.Cut(rest, text)
			if !found {
				t.Errorf("%q is missing or out of order in %s", text, got)
			}
		}
		if together.Values.Differences == 0 || !strings.Contains(string(got), "t02") || !strings.Contains(string(got), "t07") {
			t.Errorf("the altered tables are missing in %s", got)
		}
	})
}

// watchedLake is a distant bucket that notes how many data files are read at once, each of which belongs to one table.
type watchedLake struct {
	objstore.Bucket
	mu      sync.Mutex
	reading map[string]int
	most    int
}

func (b *watchedLake) note(key string, change int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reading[key] += change
	if b.reading[key] == 0 {
		delete(b.reading, key)
	}
	b.most = max(b.most, len(b.reading))
}

func (b *watchedLake) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if strings.HasSuffix(key, ".parquet") {
		b.note(key, 1)
		defer b.note(key, -1)
	}
	time.Sleep(tableLatency)
	return b.Bucket.ReadRange(ctx, key, off, n)
}

func TestLargeTablesAreReadOneAtATime_Slow(t *testing.T) {
	for _, c := range []struct {
		tables, size int
		together     bool
	}{{8, 10, true}, {2, 3 << 20, false}} {
		synctest.Test(t, func(t *testing.T) {
			w := newTableWorld(t, c.tables, c.size, nil)
			for name, change := range map[string]func(*Options){"rows": rows, "values": comparesValues} {
				lake := &watchedLake{Bucket: w.lake, reading: map[string]int{}}
				r, _ := w.audit(w.sink(lake, true), change)
				if lake.most == 0 || (lake.most > 1) != c.together || len(r.Findings) > 0 {
					t.Errorf("%s: %d tables with records of %d bytes are read at once; findings: %v", name, lake.most, c.size, r.Findings)
				}
			}
		})
	}
}
