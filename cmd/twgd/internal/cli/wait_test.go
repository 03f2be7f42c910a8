package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

func TestWaitForAFutureTimeDoesNotJudgeTheSink_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.inferring("select * from orders")
	l.produce(`{"n":1}`)
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	out := l.wants(exit.Audit, []string{"2999-01-01T00:00:00Z; that time has not come yet"}, "wait", "-c", file, "orders/lake", "--through", "2999-01-01", "--timeout", "0s")
	if strings.Contains(out, "not known to be complete") {
		t.Errorf("the output is\n%s", out)
	}
}

func TestWaitCountsTheOpenRejectsOfItsTopic_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	for range 2 {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Value: []byte("no JSON")}).FirstErr())
	}
	l.load()
	line := waitLine(hit, l.through)
	l.run(exit.Done, line, "is complete through", "warning: it lacks 2 rejected records; `twgd quarantine causes -c "+l.file)
	l.run(exit.Done, line+" -o json --max-rejects 2", `"rejected": 2`)
	l.run(exit.Audit, line+" --max-rejects 1", "--max-rejects 1: it lacks 2 rejected records")
	l.run(exit.Done, waitLine(spared, l.through)+" -o json --max-rejects 0", `"rejected": 0`)
	l.run(exit.Done, "quarantine causes --stream s")

	l.start(l.file)
	l.until("the node listens", func() bool { return l.node.Address() != "" })
	remote := append(strings.Fields(line), "--timeout", "2m", "--max-rejects", "1", "--url", "http://"+l.node.Address())
	l.wants(exit.Audit, []string{"it lacks 2 rejected records"}, remote...)
}

func TestWaitAndPlanReportDamageWithoutWriteAccess_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	m.loseFiles("a")
	for _, bucket := range []*storetest.FaultBucket{m.raw, m.lake} {
		bucket.Fault(func(c storetest.Call) storetest.Fault {
			if c.Op == "create" || c.Op == "replace" || c.Op == "delete" {
				return storetest.Deny
			}
			return storetest.None
		})
	}
	m.run(exit.Audit, "wait s/lake --topic a --through now --timeout 7s", "is damaged")
	m.run(exit.Done, "wait s/lake --topic b --through now")
	m.run(exit.Audit, "plan --check", "is missing or corrupt")
}

func TestWaitDoesNotPassATableThatLacksAFileDuringAnErasure_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	m.loseFiles("a")
	through := " --timeout 0s --through " + time.Now().UTC().Format(time.RFC3339)
	_, err := forget.Add(m.Context(), m.raw, "s", "", forget.Selection{Keys: [][]byte{[]byte("nobody")}})
	m.must(err)
	m.run(exit.Audit, "wait s/lake --topic a"+through, "is damaged")
	m.run(exit.Done, "wait s/lake --topic b"+through)
}

func TestWaitPassesAnUninspectedTableOnlyIfThatIsNotPermitted_Slow(t *testing.T) {
	m := newManyTables(t, "a")
	line := "wait s/lake --timeout 0s --through " + time.Now().UTC().Format(time.RFC3339)
	failData := func(fault storetest.Fault) {
		m.lake.Fault(func(c storetest.Call) storetest.Fault {
			if strings.Contains(c.Key, "_delta_log") {
				return storetest.None
			}
			return fault
		})
	}
	failData(storetest.Deny)
	m.run(exit.Done, line, "not checked: whether rows or files are missing")
	failData(storetest.Refuse)
	m.run(exit.Audit, line, "could not be inspected")
}

func TestWaitDoesNotPassARolledBackTableUntilItIsRefilled_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	line := waitLine(hit, l.through)
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/db/"+hit, objstore.Options{})
	l.must(err)
	defer bucket.Close()
	rollBack, err := deltaSavepoint(l.Context(), bucket)
	l.must(err)
	l.load()
	l.must(rollBack())
	l.run(exit.Audit, line, "rolled back, and lacks 2 offsets", "`twgd apply -c "+l.file+"`")
	l.run(exit.Done, "apply --yes")
	l.run(exit.Done, line)
}

func TestAuditSaysThatItHasNotWithdrawnTheTimeOfAPausedSink_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	l.run(exit.Done, "sink pause s/db")
	deleteFile(l)
	l.run(exit.Audit, "audit", "a damaged table still shows a time through which it is complete", "it is paused")
}

func TestWaitForOneTopicCostsNoMoreAmongTenTimesTheTables_Slow(t *testing.T) {
	t.Parallel()
	requests := map[int]*atomic.Int64{2: {}, 20: {}}
	t.Cleanup(func() {
		if few, many := requests[2].Load(), requests[20].Load(); few == 0 || many > few+few/4 {
			t.Errorf("the wait has made %d requests among 2 tables, and %d among 20", few, many)
		}
	})
	for tables, count := range requests {
		t.Run(fmt.Sprint(tables), func(t *testing.T) {
			var topics []string
			for i := range tables {
				topics = append(topics, fmt.Sprint("t", i))
			}
			m := newManyTables(t, topics...)
			through := time.Now().UTC().Format(time.RFC3339)
			for _, bucket := range []*storetest.FaultBucket{m.raw, m.lake} {
				bucket.Fault(func(storetest.Call) storetest.Fault {
					count.Add(1)
					return storetest.None
				})
			}
			m.run(exit.Done, "wait s/lake --topic t0 --through "+through)
		})
	}
}

func TestRemoteWaitSaysThatAnEarlierReleaseCannotInspect_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	l.start(l.file)
	l.until("the node listens", func() bool { return l.node.Address() != "" })
	earlier := http.NewServeMux() // has no route for reviews
	earlier.Handle("/overview", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: l.node.Address()}))
	server := httptest.NewServer(earlier)
	defer server.Close()
	line := append(strings.Fields(waitLine(hit, l.through)), "--timeout", "2m", "--url", server.URL)
	l.wants(exit.Done, []string{"not checked: whether rows or files are missing"}, line...)
	l.wants(exit.Audit, []string{"could not be counted"}, append(line, "--max-rejects", "0")...)
}

func TestRemoteWaitDoesNotBelieveATimeFromBeforeARollback_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/db/"+hit, objstore.Options{})
	l.must(err)
	defer bucket.Close()
	rollBack, err := deltaSavepoint(l.Context(), bucket)
	l.must(err)
	l.load()
	l.start(l.file)
	l.until("the node knows a time", func() bool { return !l.status().Sinks[0].Through.IsZero() })
	l.run(exit.Done, "sink pause s/db") // so that its lane does not refill the table
	l.until("the sink is paused", func() bool { return l.status().Sinks[0].State == "paused" })
	l.must(rollBack())
	l.wants(exit.Audit, []string{"rolled back, and lacks 2 offsets"}, append(strings.Fields(waitLine(hit, l.through)), "--url", "http://"+l.node.Address())...)
}
