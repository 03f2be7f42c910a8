//go:build linux && e2e

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/netlab"
	"github.com/stream-arrow/twgd/test/servers"
)

type faultKind struct {
	name   string
	weight int
	apply  func(*fault)
}

// faultKinds lists the faults with their relative frequencies. A function applies one fault, and
// returns when it has ended. It returns without calling begin if the fault is not possible now.
var faultKinds = []faultKind{
	{"kill", 9, (*fault).kill},
	{"restart", 6, (*fault).restart},
	{"scale", 3, (*fault).scale},
	{"suspend", 6, (*fault).suspend},
	{"wipe", 4, (*fault).wipe},
	{"partition", 6, (*fault).partition},
	{"one-way partition", 4, (*fault).oneWay},
	{"packet loss", 2, (*fault).packetLoss},
	{"clock jump", 7, (*fault).clockJump},
	{"store errors", 6, (*fault).storeErrors},
	{"lost store replies", 8, (*fault).lostStoreReplies},
	{"database outage", 6, func(f *fault) { f.outage(database, f.bed.database) }},
	{"database crash", 2, (*fault).databaseCrash},
	{"catalog outage", 4, func(f *fault) { f.outage(catalog, f.bed.catalog) }},
	{"lost catalog replies", 4, (*fault).lostCatalogReplies},
	{"broker outage", 2, func(f *fault) { f.outage(broker, f.bed.kafka.Faults()) }},
	{"pause", 4, (*fault).pause},
	{"reload", 5, (*fault).reload},
	{"rebuild", 8, (*fault).rebuild},
	{"apply", 12, (*fault).apply},
	{"forget", 8, (*fault).forget},
	{"table copy", 3, (*fault).copyTable},
	{"migration", 4, (*fault).migrate},
	{"table rename", 6, (*fault).renameTable},
	{"table drop", 4, (*fault).dropTable},
	{"partition expiry", 5, (*fault).expirePartition},
	{"table lock", 3, (*fault).lockTable},
	{"database restart", 8, (*fault).databaseRestart},
}

// Resources that only one fault at a time may disturb. Nodes, clocks, streams and sinks are others.
const (
	network  = "network"
	store    = "store"
	database = "database"
	catalog  = "catalog"
	broker   = "broker"

	maintenance = "maintenance of " // a stream, by an erasure, a rebuild, an apply or a copy; or a table of the source
	editing     = maintenance + "the configuration"
)

// fault is one draw from faultKinds. Its dice depend only on the seed and the number of the draw.
type fault struct {
	*soak
	kind    string
	dice    *rand.Rand
	number  int // among the faults that have begun; 0 before begin
	held    []string
	decided func() // lets the next draw follow
}

// Faults come in waves. In the lull after each, only the longest go on, so twgd must catch up beside
// them, and its status makes claims that can be checked.
const (
	waveSize = 25
	lull     = 28 * time.Second
)

// inject draws faults until enough have begun, and waits until they have ended.
func (s *soak) inject() {
	var total int
	for _, k := range faultKinds {
		total += k.weight
	}
	for draw := uint64(0); s.ctx.Err() == nil && s.tally.total() < s.faults; draw++ {
		dice := rand.New(rand.NewPCG(s.seed, draw))
		pause := between(dice, 0, 1500*time.Millisecond)
		kind := 0
		for n := dice.IntN(total); n >= faultKinds[kind].weight; kind++ {
			n -= faultKinds[kind].weight
		}
		if s.only != nil && !slices.Contains(s.only, faultKinds[kind].name) {
			continue
		}
		before, decided := s.tally.total(), make(chan struct{})
		f := &fault{soak: s, kind: faultKinds[kind].name, dice: dice, decided: sync.OnceFunc(func() { close(decided) })}
		s.injected.Go(func() {
			defer f.end()
			faultKinds[kind].apply(f)
		})
		if <-decided; s.tally.total() == before {
			pause = 50 * time.Millisecond
		} else if s.tally.total()%waveSize == 0 {
			pause = lull
		}
		sleep(s.ctx, pause)
	}
}

// inLastThird reports whether two thirds of the faults have begun.
func (s *soak) inLastThird() bool { return 3*s.tally.total() > 2*s.faults }

// take reserves resources until the fault ends. It returns false if another fault has one.
func (f *fault) take(resources ...string) bool {
	for _, name := range resources {
		if _, busy := f.busy.LoadOrStore(name, true); busy {
			return false
		}
		f.held = append(f.held, name)
	}
	return true
}

// release frees a resource before the fault ends.
func (f *fault) release(resource string) {
	f.held = slices.DeleteFunc(f.held, func(name string) bool { return name == resource })
	f.busy.Delete(resource)
}

// taken lists the resources that faults have reserved.
func (s *soak) taken() (resources []string) {
	for name := range s.busy.Range {
		resources = append(resources, name.(string))
	}
	return resources
}

// begin counts the fault.
func (f *fault) begin(format string, args ...any) {
	f.number = f.tally.add(f.kind)
	f.logf("%s", fmt.Sprintf(format, args...))
	f.decided()
}

func (f *fault) logf(format string, args ...any) {
	f.journal.logf("#%d %s: %s", f.number, f.kind, fmt.Sprintf(format, args...))
}

func (f *fault) end() {
	if f.number > 0 {
		f.logf("ended")
	}
	for _, name := range f.held {
		f.busy.Delete(name)
	}
	f.decided()
	if f.t.Failed() {
		f.abort()
	}
}

// last waits for the duration of a fault. Most are shorter than twgd's timeouts, and some are longer.
func (f *fault) last() {
	if f.dice.IntN(6) == 0 {
		sleep(f.ctx, between(f.dice, 7*time.Second, 30*time.Second))
	} else {
		sleep(f.ctx, between(f.dice, 0, 7*time.Second))
	}
}

// takeNode reserves a random node, or returns nil.
func (f *fault) takeNode(from []*node) *node {
	if n := pick(f.dice, from); f.take(n.Name) && n.responsive() {
		return n
	}
	return nil
}

func (f *fault) kill() {
	if n := f.takeNode(f.nodes); n != nil {
		f.begin("%s", n.Name)
		n.kill()
		f.last()
		n.start()
	}
}

func (f *fault) restart() {
	if n := f.takeNode(f.nodes); n != nil {
		f.begin("%s", n.Name)
		n.stop()
		sleep(f.ctx, between(f.dice, 0, 3*time.Second))
		n.start()
	}
}

// scale removes a node beyond the first three for longer than any timeout.
func (f *fault) scale() {
	if n := f.takeNode(f.nodes[voters:]); n != nil {
		f.begin("%s", n.Name)
		n.stop()
		sleep(f.ctx, between(f.dice, 20*time.Second, time.Minute))
		n.start()
	}
}

func (f *fault) suspend() {
	if n := f.takeNode(f.nodes); n != nil && f.suspensions.TryRLock() {
		defer f.suspensions.RUnlock()
		f.begin("%s", n.Name)
		defer f.hidden.begin(anyServer)()
		n.suspend(true)
		f.last()
		n.suspend(false)
	}
}

// wipe counts as a kill if the cluster could not bear the loss of the disk.
func (f *fault) wipe() {
	n := f.takeNode(f.nodes)
	if n == nil || !f.take("disks") {
		return
	}
	v, err := n.View()
	if err != nil || v.ServerID == "" {
		return
	}
	f.begin("%s", n.Name)
	n.kill()
	sleep(f.ctx, between(f.dice, 4*time.Second, 8*time.Second))
	for deadline := time.Now().Add(lull); !f.soak.wipe(n, v.ServerID); {
		if time.Now().After(deadline) || !sleep(f.ctx, time.Second) {
			f.tally.move(f.kind, "kill")
			f.logf("keeps its disk, because the cluster needs it")
			break
		}
	}
	n.start()
}

func (f *fault) partition() {
	if !f.take(network) {
		return
	}
	group := f.dice.Perm(len(f.nodes))[:1+f.dice.IntN(2)]
	for i := range group {
		group[i]++
	}
	f.begin("nodes %v from the others", group)
	f.fleet.Lab.Partition(group)
	f.last()
	f.fleet.Lab.Heal()
}

func (f *fault) oneWay() {
	if !f.take(network) {
		return
	}
	n, deaf := pick(f.dice, f.nodes), f.dice.IntN(2) == 0
	f.begin("%s %s nothing", n.Name, map[bool]string{true: "receives", false: "delivers"}[deaf])
	for _, other := range f.nodes {
		if deaf {
			f.fleet.Lab.Cut(other.Number, n.Number)
		} else {
			f.fleet.Lab.Cut(n.Number, other.Number)
		}
	}
	f.last()
	f.fleet.Lab.Heal()
}

func (f *fault) packetLoss() {
	if f.take(network) {
		f.begin("between all nodes")
		f.fleet.Lab.SetAll(netlab.Path{Loss: 0.15, Duplicate: 0.05, Delay: 20 * time.Millisecond, Jitter: 100 * time.Millisecond})
		f.last()
		f.fleet.Lab.Heal()
	}
}

// clockJump sets a wall clock wrong and right again. Clocks differ by less than five minutes, as the
// lease of a rebuild requires.
func (f *fault) clockJump() {
	n := pick(f.dice, f.nodes)
	if !f.take("clock of " + n.Name) {
		return
	}
	offset := time.Duration((5+f.dice.IntN(136))*pick(f.dice, []int{-1, 1})) * time.Second
	f.begin("%s by %v", n.Name, offset)
	n.setClock(offset)
	f.last()
	n.setClock(0)
}

func (f *fault) storeErrors() {
	f.storeFault(pick(f.dice, []string{"", "PutObject", "GetObject", "ListObjectsV2", "DeleteObject"}), "fail", servers.Unavailable(), 0)
}

func (f *fault) lostStoreReplies() {
	op := pick(f.dice, []string{"", "PutObject", "PutObject"})
	if f.dice.IntN(4) == 0 {
		const delay = 20 * time.Second
		f.storeFault(op, "are answered after "+delay.String(), servers.DelayAnswer(delay), delay)
	} else {
		f.storeFault(op, "are not answered", servers.DropAnswer(), 0)
	}
}

// storeFault applies an action to requests. The action holds each reply for delay, which may be after the fault has ended.
func (f *fault) storeFault(op, what string, action servers.S3Action, delay time.Duration) {
	if !f.take(store) {
		return
	}
	times := pick(f.dice, []int{-1, 5, 20})
	f.begin("%d requests %q %s", times, op, what)
	if op != "DeleteObject" {
		defer time.AfterFunc(delay, f.hidden.begin(store))
	}
	f.bed.store.Add(servers.S3Fault{S3Match: servers.S3Match{Op: op}, Times: times, Do: action})
	f.last()
	f.bed.store.Clear()
}

// outage resets or stalls the connections to a server.
func (f *fault) outage(server string, proxy *servers.TCPFaults) {
	if !f.take(server) {
		return
	}
	stalls := f.dice.IntN(2) == 0
	f.begin("connections %s", map[bool]string{true: "hang", false: "are reset"}[stalls])
	defer f.hidden.begin(server)()
	if stalls {
		harness.Must(f.t, proxy.Set(servers.TCPHang))
	} else {
		// The delay lets requests arrive whose replies the reset then discards.
		proxy.SetLatency(300 * time.Millisecond)
		sleep(f.ctx, time.Second)
		harness.Must(f.t, proxy.Set(servers.TCPReset))
		proxy.SetLatency(0)
	}
	f.last()
	harness.Must(f.t, proxy.Set(servers.TCPPass))
}

func (f *fault) databaseCrash() {
	if f.take(database) {
		f.begin("immediate shutdown")
		defer f.hidden.begin(database)()
		harness.Must(f.t, f.bed.postgres.Crash())
		sleep(f.ctx, between(f.dice, 0, 3*time.Second))
		harness.Must(f.t, f.bed.postgres.Start(f.t.Context()))
	}
}

// lostCatalogReplies lets commits succeed, at once or late, while the client sees a failure.
func (f *fault) lostCatalogReplies() {
	if !f.take(catalog) {
		return
	}
	delay := pick(f.dice, []time.Duration{0, 0, 2 * time.Second, 8 * time.Second})
	f.begin("requests are applied after %v", delay)
	waiting, met := context.WithCancel(f.ctx)
	defer met()
	f.bed.gateway.Intercept(func(p *servers.CatalogPost) servers.GatewayReply {
		defer met()
		if delay == 0 {
			p.Apply()
			return servers.CutConnection
		}
		p.ApplyAfter(func() { sleep(f.ctx, delay) })
		return servers.GatewayTimeout
	})
	sleep(waiting, lull) // commits are rare, so the fault's time counts from the first
	f.last()
	f.bed.gateway.Intercept(nil)
}

// tally counts events by kind.
type tally struct {
	mu    sync.Mutex
	kinds []string
}

func (t *tally) add(kind string) (number int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kinds = append(t.kinds, kind)
	return len(t.kinds)
}

// move counts a fault of one kind as another.
func (t *tally) move(from, to string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kinds[slices.Index(t.kinds, from)] = to
}

func (t *tally) total() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.kinds)
}

func (t *tally) byKind() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := map[string]int{}
	for _, kind := range t.kinds {
		counts[kind]++
	}
	return counts
}
