package iceberg

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// The catalog answers only when it has a request for every table, so a lock that tables share would stop the test.
func TestCoverageOfTablesIsReadConcurrentlyWithOneRequestEach(t *testing.T) {
	const tables, partitions = 8, 3
	l := newLake(t, startFake(t))
	l.config.Table = l.name[0] + ".{topic}"
	partition := func(table, number int) record.Partition {
		p := p0
		p.Topic = fmt.Sprint("topic", table)
		p.Number = int32(number)
		return p
	}
	end := func(table, number int) int64 { return int64(1 + table*partitions + number) }
	var batches []*sinks.Batch
	for table := range tables {
		for number := range partitions {
			batches = append(batches, rows(partition(table, number), 0, end(table, number)))
		}
	}
	must(0, l.try(l.begin(l.sink(), batches...)))

	var loads atomic.Int64
	all := make(chan struct{})
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/tables/") {
			if loads.Add(1) == tables {
				close(all)
			}
			select {
			case <-all:
			case <-r.Context().Done():
			}
		}
		l.relay(w, r)
	}))
	defer gateway.Close()
	l.config.Catalog.URI = gateway.URL
	s := topicTables{l.sink()}
	if n := ability.TablesAtOnce(s); n < tables {
		t.Fatalf("a lane would ask about %d tables at once", n)
	}
	var asking sync.WaitGroup
	for table := range tables {
		asking.Go(func() {
			for number := range partitions {
				got, err := s.Coverage(t.Context(), partition(table, number))
				if want := sinks.Prefix(end(table, number)); err != nil || got.String() != want.String() {
					t.Errorf("table %d, partition %d: the coverage is %v, %v; want %v", table, number, got, err, want)
				}
			}
		})
	}
	asking.Wait()
	if n := loads.Load(); n != tables {
		t.Errorf("%d requests for %d tables", n, tables)
	}
}
