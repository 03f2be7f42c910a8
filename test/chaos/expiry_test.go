//go:build linux && e2e

package chaos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// Compactions, inspections and audits read files that the expiry of snapshots, rows and raw deletes at the same time.
func TestMaintenanceBesideExpiryRaisesNoFinding(t *testing.T) {
	program, err := harness.Build(t.Context(), harness.Dir(t))
	harness.Must(t, err)
	s := newRun(t)
	s.faults, s.only = 6, []string{"suspend"} // a node that continues may need files that have expired meanwhile
	s.streams = []*stream{s.expiringStream()}
	s.deploy(program, voters, s.bed.proxies())
	s.raceWithExpiry()
	s.t.Logf("seed %d: faults: %s; finished: %s", s.seed, counts(s.tally.byKind()), counts(s.finished.byKind()))
	s.hold()
	for _, f := range s.findings {
		t.Error(f)
	}
}

// expiringStream commits every second, and has about the shortest periods that twgd accepts.
func (s *soak) expiringStream() *stream {
	brief := func(k sink) sink { return k.with("retain", "40s").with("roll", object{"age": "1s"}) }
	return &stream{Name: "brief", source: s.kafkaSource("brief", kafkaOptions{}), audited: true, rawRetention: "30s", Sinks: []sink{
		brief(s.iceberg("ice", "brief")).with("snapshots", object{"keep": 1}),
		brief(s.delta("delta", "brief")).with("vacuum", "1m"),
		brief(s.parquet("lake")),
		s.postgres("db", "brief").with("retain", "40s"),
	}}
}

func (s *soak) raceWithExpiry() {
	var background sync.WaitGroup
	loading, stopLoading := context.WithCancel(s.ctx)
	defer func() {
		s.abort()
		stopLoading()
		s.injected.Wait()
		background.Wait()
	}()
	for _, n := range s.nodes {
		s.injected.Go(n.start)
	}
	s.injected.Wait()
	if s.t.Failed() || !s.await("the cluster to form", time.Now().Add(patience), s.clusterSettled) {
		return
	}
	st, p := s.streams[0], s.newProducers()[0]
	background.Go(func() {
		for sleep(loading, 100*time.Millisecond) {
			st.source.send(p)
		}
	})
	checks := map[string][]string{"audit": {"audit", "--values"}}
	for _, k := range st.Sinks {
		checks["wait for "+k.Name] = []string{"wait", st.Name + "/" + k.Name, "--through", "2000-01-01", "--timeout", "1m"}
	}
	for name, args := range checks {
		background.Go(func() { s.repeatCheck(loading, name, args) })
	}
	s.awaitExpiry(st)
	before := s.finished.byKind()
	s.inject()
	s.injected.Wait()
	s.await("each check to finish beside expiry", time.Now().Add(*healFlag), func() (string, bool) {
		now := s.finished.byKind()
		return counts(now), !slices.ContainsFunc(slices.Collect(maps.Keys(checks)), func(name string) bool { return now[name] == before[name] })
	})
	stopLoading()
	background.Wait()
	if s.ctx.Err() == nil {
		s.checkFindings()
	}
}

// repeatCheck runs a command that looks for damage, and reads the status, until ctx ends. A backlog may fail the command.
// Any damage that it reports is in the log.
func (s *soak) repeatCheck(ctx context.Context, name string, args []string) {
	for round := 0; sleep(ctx, 2*time.Second); round++ {
		nodes := s.responsiveNodes()
		if len(nodes) == 0 {
			continue
		}
		n := nodes[round%len(nodes)]
		code, printed := n.AskWithin(patience, args...)
		s.journal.logf("%s exited with code %d:\n%s", args, code, printed)
		if code == 0 || args[0] == "audit" && code == exitPartial { // it has compared the rows, even if some are overdue
			s.finished.add(name)
		}
		if o, err := n.overview(); err == nil {
			s.checkReportedFindings(n, o)
		}
	}
}

// awaitExpiry waits until rows and files have been deleted, so that the run shows something.
func (s *soak) awaitExpiry(st *stream) {
	s.await("rows to expire, and Delta's files to be merged and deleted", time.Now().Add(*healFlag), func() (string, bool) {
		for _, sink := range []string{"ice", "delta", "db"} {
			if !s.stored("raw/" + st.Name + "/_expiry/" + sink + "/") {
				return "no row of " + sink + " has expired", false
			}
		}
		var log strings.Builder
		for _, key := range s.listObjects("delta/" + st.Name + "/_delta_log/") {
			if strings.HasSuffix(key, ".json") {
				log.Write(s.getObject(key))
			}
		}
		lacking := slices.DeleteFunc([]string{`"DELETE"`, `"OPTIMIZE"`, `"VACUUM START"`}, func(operation string) bool {
			return strings.Contains(log.String(), operation)
		})
		return fmt.Sprint("Delta's log lacks ", lacking), len(lacking) == 0
	})
}
