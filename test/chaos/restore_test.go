//go:build linux && e2e

package chaos

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// catchUpWithin limits each wait of the restore test.
const catchUpWithin = 3 * time.Minute

func TestRestoreOfRawLosesAndDoublesNothing(t *testing.T) {
	program, err := harness.Build(t.Context(), harness.Dir(t))
	harness.Must(t, err)
	r := newRestoreRun(t, program)
	defer func() {
		for _, f := range r.findings {
			t.Error(f)
		}
		r.hold()
	}()
	r.backUp()
	killFirst := r.seed%2 == 1
	r.restoreWithReachableSinks(killFirst)
	r.audit()
	r.restoreWithLateSinks(!killFirst)
	r.audit()
	r.rebuild()
	r.audit()
	r.load()
	r.catchUp(anySink)
	each(r, r.nodes, (*node).stop)
	r.verify()
}

// restoreRun restores raw twice from one copy.
type restoreRun struct {
	*soak
	dice    *rand.Rand
	feeds   []*producer
	backup  map[string][]byte             // the objects of raw
	proxies map[string]*servers.TCPFaults // by kind of sink
	// pulsarRoutes disconnect the nodes from Pulsar, which has no proxy.
	pulsarRoutes []func()
}

func newRestoreRun(t *testing.T, program string) *restoreRun {
	s := newRun(t)
	r := &restoreRun{soak: s, dice: rand.New(rand.NewPCG(s.seed, 0)), backup: map[string][]byte{},
		proxies: map[string]*servers.TCPFaults{"postgres": s.bed.database, "iceberg": s.bed.catalog, "kafka": s.bed.kafka.Faults()}}
	s.bed.endpoint = s.bed.s3.Endpoint() // raw gets no faults, and its proxy is slow
	s.streams = s.restoreStreams()
	s.deploy(program, voters, slices.Concat(s.bed.proxies(), s.bed.kafka.Brokers(),
		[]string{s.bed.postgres.Addr(), r.addStoreProxy("parquet"), r.addStoreProxy("delta")}))
	r.feeds = s.newProducers()
	r.connectPulsar()
	t.Cleanup(r.disconnectPulsar)
	return r
}

// addStoreProxy gives the sinks of one kind their own route to the bucket, and returns its address.
func (r *restoreRun) addStoreProxy(kind string) string {
	proxy, err := servers.NewTCPFaults(address(r.bed.endpoint))
	harness.Must(r.t, err)
	closeLater(r.t, proxy, nil)
	r.proxies[kind] = proxy
	for _, k := range r.targets(func(k target) bool { return k.Kind == kind && !isWitness(k) }) {
		k.options["to"] = r.bed.locationAt("http://"+proxy.Addr(), k.Place)
	}
	return proxy.Addr()
}

func (r *restoreRun) backUp() {
	r.step("loading the records of the backup")
	r.start()
	r.awaitSnapshot()
	r.load()
	r.catchUp(anySink)
	each(r, r.nodes, (*node).stop)
	for _, key := range r.listObjects("raw/") {
		r.backup[key] = r.getObject(key)
	}
	r.start()
}

func (r *restoreRun) restoreWithReachableSinks(kill bool) {
	r.step("loading records that the backup lacks")
	r.load()
	r.catchUp(anySink)
	r.restore(kill)
	r.resumeIngestion()
	r.catchUp(anySink)
	r.loadThroughKill()
	r.catchUp(anySink)
}

// restoreWithLateSinks hides the sinks that are furthest ahead until new records have been stored.
func (r *restoreRun) restoreWithLateSinks(kill bool) {
	r.step("loading records that the witnesses lack")
	// Kafka and Pulsar cannot be read back, so a file that only late sinks have would reach them twice.
	behind := func(k target) bool { return isWitness(k) || k.stream == keptFiles && k.Forwards }
	r.sinkCommand("pause", behind) // the restore ends this pause, which is stored in raw
	r.load()
	r.catchUp(func(k target) bool { return !behind(k) })
	r.restore(kill)

	kinds := []string{"parquet", "postgres", "iceberg", "delta", "kafka", "pulsar"}
	r.dice.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	down := kinds[:3]
	paused := func(k target) bool { return !isWitness(k) && !slices.Contains(down, k.Kind) }
	r.step("%v are down, and %v are paused", down, kinds[3:])
	r.sinkCommand("pause", paused)
	var repairs []func()
	for _, kind := range down {
		repairs = append(repairs, r.takeDown(kind))
	}
	r.resumeIngestion()
	r.catchUp(isWitness)
	if r.dice.IntN(2) == 0 {
		r.loadThroughKill()
		r.catchUp(isWitness)
	}

	r.step("the late sinks return")
	for _, repair := range repairs {
		repair()
	}
	r.sinkCommand("resume", paused)
	r.catchUp(anySink)
	r.loadThroughKill()
	r.catchUp(anySink)
}

// restore ends the nodes while records are on their way to the sinks, and replaces raw with the backup.
func (r *restoreRun) restore(kill bool) {
	each(r, r.feeds, func(p *producer) {
		if p.stream.Name != keptFiles { // Kafka or Pulsar could be the only sink with a file
			p.burst()
		}
	})
	sleep(r.ctx, between(r.dice, 0, 4*time.Second))
	how, end := "stopping", (*node).stop
	if kill {
		how, end = "killing", (*node).kill
	}
	r.step("%s all nodes, and restoring raw", how)
	each(r, r.nodes, end)
	for _, k := range r.targets(anySink) {
		// The checker remembers these rows. It cannot read past the open transaction of a killed node, but a topic loses no message.
		if !k.Forwards {
			r.read(k)
		}
	}
	for _, key := range r.listObjects("raw/") {
		r.deleteObject(key)
	}
	for key, body := range r.backup {
		r.putObject(key, body)
	}
	for _, p := range r.feeds {
		if lose := p.stream.source.lose; lose != nil {
			p.note(entry{Event: "gap", IDs: lose(p)})
		}
	}
}

var copyRemedy = regexp.MustCompile("`twgd (source copy [^`]*) -c FILE`")

// resumeIngestion starts the nodes, sends records at once, and runs the command that the Postgres source prints.
func (r *restoreRun) resumeIngestion() {
	each(r, r.nodes, (*node).start)
	r.load()
	var remedy []string
	r.require("the Postgres source to print its remedy", func() (string, bool) {
		o, err := r.nodes[0].overview()
		remedy = copyRemedy.FindStringSubmatch(string(o.body))
		return fmt.Sprint(o.stream(ledger).Verdict, err), remedy != nil
	})
	r.command(strings.Fields(remedy[1]))
	r.awaitSnapshot()
	r.load()
}

// awaitSnapshot waits for a copy of the source table, which replaces the changes before it.
func (r *restoreRun) awaitSnapshot() {
	p := r.feeds[slices.IndexFunc(r.feeds, func(p *producer) bool { return p.stream.Table })]
	p.note(entry{Event: "gap", IDs: p.sentIDs()})
	r.catchUp(func(k target) bool { return k.stream == ledger && isWitness(k) })
}

func (r *restoreRun) start() {
	each(r, r.nodes, (*node).start)
	r.require("the cluster to settle", r.clusterSettled)
}

func (r *restoreRun) load() { each(r, r.feeds, (*producer).burst) }

// burst varies in size, so that new records end before or after the offsets that raw has lost.
func (p *producer) burst() {
	for range 6 + p.dice.IntN(12) {
		p.stream.source.send(p)
		sleep(p.ctx, between(p.dice, 0, 200*time.Millisecond))
	}
}

func (r *restoreRun) loadThroughKill() {
	n, delay := pick(r.dice, r.nodes), between(r.dice, 0, 3*time.Second)
	r.step("killing %s under load", n.Name)
	defer r.injected.Wait()
	r.injected.Go(func() {
		sleep(r.ctx, delay)
		n.kill()
		n.start()
	})
	r.load()
	r.load()
}

// takeDown makes the sinks of one kind unreachable, except for the witnesses.
func (r *restoreRun) takeDown(kind string) (repair func()) {
	if kind == "pulsar" {
		r.disconnectPulsar()
		return r.connectPulsar
	}
	proxy := r.proxies[kind]
	harness.Must(r.t, proxy.Set(pick(r.dice, []servers.TCPMode{servers.TCPReset, servers.TCPHang})))
	return func() { harness.Must(r.t, proxy.Set(servers.TCPPass)) }
}

func (r *restoreRun) connectPulsar() {
	for _, n := range r.nodes {
		stop, err := n.Host().Forward(r.bed.pulsarAddress())
		harness.Must(r.t, err)
		r.pulsarRoutes = append(r.pulsarRoutes, stop)
	}
}

func (r *restoreRun) disconnectPulsar() {
	for _, stop := range r.pulsarRoutes {
		stop()
	}
	r.pulsarRoutes = nil
}

func (r *restoreRun) step(format string, args ...any) {
	r.t.Helper()
	r.t.Logf(format, args...)
	r.journal.logf(format, args...)
}

// each calls do for all items concurrently, and ends the test if the run cannot continue.
func each[T any](r *restoreRun, items []T, do func(T)) {
	var calls sync.WaitGroup
	for _, item := range items {
		calls.Go(func() { do(item) })
	}
	calls.Wait()
	if r.t.Failed() || r.ctx.Err() != nil {
		r.t.FailNow()
	}
}
