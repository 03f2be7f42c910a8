//go:build linux && e2e

package chaos

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
)

var (
	faultsFlag  = flag.Int("faults", 200, "number of faults")
	seedFlag    = flag.Uint64("seed", 0, "seed of the faults and records; 0 chooses one")
	onlyFlag    = flag.String("only", "", "kinds of faults to apply, separated by commas; empty means all")
	latencyFlag = flag.Float64("latency", 0.5, "latency of the object store, relative to a bucket in the same cloud region; 0 adds none")
	healFlag    = flag.Duration("heal", 5*time.Minute, "how long the cluster may take to finish its work after the last fault")
	holdFlag    = flag.Duration("hold", 0, "how long the nodes and servers of a failed run stay up for inspection")
)

func TestChaos(t *testing.T) {
	program, err := harness.Build(t.Context(), harness.Dir(t))
	harness.Must(t, err)
	s := newSoak(t, program, *faultsFlag)
	for name := range strings.FieldsFuncSeq(*onlyFlag, func(r rune) bool { return r == ',' }) {
		if !slices.ContainsFunc(faultKinds, func(k faultKind) bool { return k.name == name }) {
			t.Fatalf("-only names %q, which is not in faultKinds", name)
		}
		s.only = append(s.only, name)
	}
	for _, f := range s.run() {
		t.Error(f)
	}
}

const nodeCount, voters = 5, 3

// soak is one run.
type soak struct {
	t      *testing.T
	seed   uint64
	faults int
	dir    string             // of the journal and the logs
	only   []string           // kinds of faults to apply; nil means all
	stopAt func(finding) bool // ends the run early; may be nil
	ctx    context.Context    // ends when the run is aborted
	abort  context.CancelFunc

	bed     *bed
	fleet   *fleet.Fleet
	nodes   []*node
	streams []*stream
	shop    shop
	journal *journal
	checker *checker

	producers sync.WaitGroup
	injected  sync.WaitGroup
	busy      sync.Map             // resources that faults have taken
	wiped     []string             // server ids of the lost disks
	leaving   atomic.Pointer[node] // about to be removed permanently; producers give it work
	healing   atomic.Bool          // the last fault has begun
	hidden    hidden
	tally     tally // faults by kind
	finished  tally // erasures, rebuilds and copies
	claims    tally // checked claims by sink

	// suspensions is shared by the faults that suspend a node. A restart of the database excludes them, because
	// PostgreSQL waits for a client that cannot react.
	suspensions sync.RWMutex

	mu       sync.Mutex
	findings []finding
}

// finding is something that twgd must not do.
type finding struct{ Kind, Where, Text string }

func (f finding) String() string { return f.Kind + ": " + f.Where + ": " + f.Text }

// report records a finding. The result of a run has the first of each kind and place, and faults.log has all.
func (s *soak) report(f finding) {
	s.journal.logf("FINDING %v", f)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.findings, func(g finding) bool { return g.Kind == f.Kind && g.Where == f.Where }) {
		s.findings = append(s.findings, f)
	}
	if s.stopAt != nil && s.stopAt(f) {
		s.abort()
	}
}

func newSoak(t *testing.T, program string, faults int) *soak {
	s := newRun(t)
	s.faults, s.streams = faults, s.streamTable()
	for _, st := range s.streams {
		st.audited = true
	}
	s.deploy(program, nodeCount, append(s.bed.proxies(), s.bed.pulsarAddress()))
	s.fleet.Backup = object{"to": s.bed.location("backups"), "every": "1m"}
	return s
}

// newRun starts the servers of a run that has no streams or nodes yet.
func newRun(t *testing.T) *soak {
	s := &soak{t: t, seed: *seedFlag}
	for s.seed == 0 {
		s.seed = uint64(rand.Uint32())
	}
	s.ctx, s.abort = context.WithCancel(t.Context())
	s.makeDir()
	s.journal, s.bed = newJournal(t, s.dir), newBed(t)
	return s
}

// deploy prepares nodes that run the streams and can reach the given addresses, and starts the checker.
func (s *soak) deploy(program string, nodes int, reachable []string) {
	o := fleet.Options{Program: program, Nodes: nodes, Size: voters, ReplaceAfter: 10 * time.Second, Grace: 10 * time.Second,
		Forward: reachable, Env: []string{"GOMAXPROCS=2"}}
	for _, st := range s.streams {
		st.bed = s.bed
		o.Streams = append(o.Streams, st)
	}
	s.fleet = fleet.New(s.t, o)
	for _, n := range s.fleet.Nodes {
		n.LogFile = filepath.Join(s.dir, n.Name+".log")
		s.nodes = append(s.nodes, &node{Node: n, soak: s})
	}
	s.checker = s.startChecker()
}

// makeDir creates the directory of the run, which is kept if the run fails or TWGD_E2E_LOGS is set.
func (s *soak) makeDir() {
	parent := os.Getenv(fleet.EnvLogs)
	if parent != "" {
		harness.Must(s.t, os.MkdirAll(parent, 0o755))
	}
	var err error
	s.dir, err = os.MkdirTemp(parent, fmt.Sprintf("twgd-chaos-%d-", s.seed))
	harness.Must(s.t, err)
	s.t.Logf("seed %d; faults.log, the journal and the nodes' logs are in %s", s.seed, s.dir)
	s.t.Cleanup(func() {
		if parent == "" && !s.t.Failed() {
			harness.Must(s.t, os.RemoveAll(s.dir))
		}
	})
}

// run does the soak and returns its findings.
func (s *soak) run() []finding {
	began := time.Now()
	s.exercise()
	s.t.Logf("seed %d: %d faults in %v: %s", s.seed, s.tally.total(), time.Since(began).Round(time.Second), counts(s.tally.byKind()))
	s.t.Logf("finished: %s", counts(s.finished.byKind()))
	s.t.Logf("%d claims to have caught up were checked: %s", s.claims.total(), counts(s.claims.byKind()))
	s.hold()
	return s.findings
}

// hold keeps the nodes and servers of a failed run up, if -hold asks for that.
func (s *soak) hold() {
	if len(s.findings) > 0 && *holdFlag > 0 {
		s.t.Logf("%v\nholding for %v; the configuration of n1 is in %s", s.findings, *holdFlag, filepath.Dir(s.nodes[0].Data))
		time.Sleep(*holdFlag)
	}
}

// newProducers returns a producer for each stream, and seeds the sources.
func (s *soak) newProducers() (producers []*producer) {
	for i, st := range s.streams {
		p := &producer{soak: s, stream: st, dice: rand.New(rand.NewPCG(s.seed, 1<<63+uint64(i)))}
		producers = append(producers, p)
		if st.source.seed != nil {
			st.source.seed(p)
		}
	}
	return producers
}

func (s *soak) exercise() {
	var sampler sync.WaitGroup
	defer func() {
		s.abort()
		s.injected.Wait()
		s.producers.Wait()
		sampler.Wait()
	}()
	producers := s.newProducers()
	for _, n := range s.nodes {
		s.injected.Go(n.start)
	}
	if s.injected.Wait(); s.t.Failed() || !s.await("the cluster to form", time.Now().Add(patience), s.clusterSettled) {
		return
	}
	for _, st := range s.streams {
		if st.source.ready != nil && !s.eventually("the source of "+st.Name, st.source.ready) {
			return
		}
	}
	producing, stopProducing := context.WithCancel(s.ctx)
	defer stopProducing()
	for _, p := range producers {
		s.producers.Go(func() { p.run(producing) })
	}
	sampler.Go(func() { s.sample(s.ctx) })
	s.inject()
	s.healing.Store(true)
	healed := s.heal(stopProducing)
	stopProducing() // even if healing has failed, because records that are still on their way would count as lost
	if s.ctx.Err() == nil {
		healedAt := time.Now()
		s.compare(healed)
		s.audit()
		s.checkBackgroundAudits(healedAt)
		s.checkFindings()
	}
}

// heal lets the faults end, removes two nodes permanently, and waits until the other three have
// finished all work without a command.
func (s *soak) heal(stopProducing func()) (healed bool) {
	deadline := time.Now().Add(*healFlag)
	// Erasures, rebuilds and applies go on while the nodes are removed.
	if !s.await("the faults to end", deadline, func() (string, bool) {
		busy := slices.DeleteFunc(s.taken(), func(name string) bool { return strings.HasPrefix(name, maintenance) })
		return fmt.Sprintf("still busy: %q", busy), len(busy) == 0
	}) {
		return false
	}
	order := rand.New(rand.NewPCG(s.seed, 1<<61)).Perm(nodeCount)
	for i, remove := range []func(*node){(*node).stop, (*node).kill} {
		if !s.await("the cluster to settle", deadline, s.clusterSettled) {
			return false
		}
		n := s.nodes[order[i]]
		s.leaving.Store(n)
		sleep(s.ctx, 4*time.Second)
		s.journal.logf("%s is removed permanently", n.Name)
		remove(n)
	}
	stopProducing()
	deadline = time.Now().Add(*healFlag)
	produced := make(chan struct{})
	go func() { s.producers.Wait(); close(produced) }()
	return s.await("the last requests to be acknowledged", deadline, func() (string, bool) {
		select {
		case <-produced:
			return "", true
		default:
			return "no node accepts them", false
		}
	}) && s.await("the cluster to settle", deadline, s.clusterSettled) &&
		s.await("erasures, rebuilds, applies and copies to end", deadline, func() (string, bool) {
			busy := s.taken()
			return fmt.Sprintf("still busy: %q", busy), len(busy) == 0
		}) &&
		s.await("every node to say that all streams have caught up", deadline, s.caughtUp)
}

// await reports a finding if look has not succeeded by the deadline.
func (s *soak) await(what string, deadline time.Time, look func() (seen string, ok bool)) bool {
	s.journal.logf("waiting for %s", what)
	for s.ctx.Err() == nil {
		seen, ok := look()
		if ok {
			return true
		}
		if time.Now().After(deadline) {
			s.report(finding{Kind: "not healed", Where: "waiting for " + what, Text: seen})
			break
		}
		sleep(s.ctx, time.Second)
	}
	return false
}

// clusterSettled reports whether all running nodes follow one leader, with three running voters.
func (s *soak) clusterSettled() (seen string, ok bool) {
	leader, ok := s.leaderView()
	if !ok {
		return "no node leads", false
	}
	voting := 0
	for _, n := range s.responsiveNodes() {
		v, err := n.View()
		if err != nil || v.ClusterID != leader.ClusterID || v.Leader != leader.Leader || v.State != "ok" || leader.Member(n.Name).State != "active" {
			return fmt.Sprintf("%s: %v %v", n.Name, v, err), false
		}
		if slices.Contains(leader.VoterIDs(), v.ServerID) {
			voting++
		}
	}
	return leader.String(), voting == voters && len(leader.VoterIDs()) == voters
}

func (s *soak) caughtUp() (seen string, ok bool) {
	for _, n := range s.responsiveNodes() {
		o, err := n.overview()
		for _, st := range s.streams {
			if status := o.stream(st.Name); !status.saysCaughtUp() {
				return fmt.Sprintf("%s says of %s: %q %v", n.Name, st.Name, status.Verdict.Text, err), false
			}
		}
	}
	return "", true
}

// compare checks raw and every sink against the whole journal.
func (s *soak) compare(healed bool) {
	s.journal.logf("comparing all records; healed: %v", healed)
	records := 0
	for _, st := range s.streams {
		var names []string
		if !st.WithoutRaw {
			names = append(names, "raw")
		}
		for _, k := range st.Sinks {
			names = append(names, k.Name)
		}
		var r result
		for _, name := range names {
			where := st.Name + "/" + name
			r = s.check(check{Stream: st.Name, Sink: name, Due: unix(time.Now()), Final: true})
			s.t.Logf("%s: %d rows of %d records; %d erased; %d of %d repeats are in it", where, r.Rows, r.Records, r.Erased, r.Copies, r.Repeats)
			switch {
			case r.Error != "":
				s.report(finding{Kind: "unreadable", Where: where, Text: r.Error})
			case r.Rows == 0:
				s.report(finding{Kind: "empty", Where: where, Text: "the run has shown nothing about this sink"})
			case st.Dedup && name != "raw" && r.Repeats >= 20 && r.Copies == r.Repeats:
				s.report(finding{Kind: "no deduplication", Where: where, Text: "the sink has every repeat"})
			}
		}
		records += r.Records
	}
	s.t.Logf("%d acknowledged records were compared", records)
}

// audit has twgd compare the sinks of keep: latest with their sources.
func (s *soak) audit() {
	for _, st := range s.streams {
		if !st.Latest {
			continue
		}
		code, printed := s.responsiveNodes()[0].AskWithin(patience, "audit", "--stream", st.Name, "--end-to-end")
		s.journal.logf("the audit of %s exited with code %d:\n%s", st.Name, code, printed)
		s.t.Logf("%s: audit --end-to-end exited with code %d", st.Name, code)
		if code != 0 && !s.lacksOnlyErasedKeys(st.Name) {
			s.report(finding{Kind: "audit", Where: st.Name, Text: printed})
		}
	}
}

// lacksOnlyErasedKeys reports whether an audit is incomplete for no other reason than that all replicas were behind
// during an erasure, so that none remembers its key. The checker has compared their rows with the journal.
func (s *soak) lacksOnlyErasedKeys(stream string) bool {
	code, printed := s.responsiveNodes()[0].AskWithin(patience, "audit", "--stream", stream, "--end-to-end", "-o", "json")
	var reports []audit.Report
	start := strings.Index(printed, "[\n")
	if code != 6 || start < 0 || json.NewDecoder(strings.NewReader(printed[start:])).Decode(&reports) != nil || len(reports) != 1 {
		return false
	}
	return len(reports[0].Unchecked) > 0 && !slices.ContainsFunc(reports[0].Unchecked, func(f audit.Finding) bool {
		return !strings.Contains(f.Text, "cannot be told from those that `twgd forget` has erased")
	})
}

func counts(byName map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, byName[name]))
	}
	return strings.Join(parts, ", ")
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func between(dice *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(dice.Int64N(int64(most-least)))
}

func pick[T any](dice *rand.Rand, from []T) T { return from[dice.IntN(len(from))] }
