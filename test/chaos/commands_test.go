//go:build linux && e2e

package chaos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/fleet"
)

// Exit codes of twgd.
const (
	exitFailed      = 1
	exitPartial     = 3
	exitRefused     = 5
	exitUnconfirmed = 6
)

// ask runs a command on a node's host. Codes other than 0 and the allowed ones are findings.
func (f *fault) ask(n *node, allowed []int, args ...string) (code int) {
	code, printed := n.AskWithin(patience, args...)
	return f.judge(n, allowed, args, code, printed)
}

func (f *fault) judge(n *node, allowed []int, args []string, code int, printed string) int {
	const logged = 8 << 10 // bytes at the end, which have the result or the error, and the progress of a slow command
	f.logf("%s on %s exited with code %d: %q", args, n.Name, code, printed[max(0, len(printed)-logged):])
	if code != 0 && !slices.Contains(allowed, code) {
		f.report(finding{Kind: "command", Where: args[0], Text: fmt.Sprintf("%s on %s exited with code %d: %s", args, n.Name, code, printed)})
	}
	return code
}

// insist repeats a command while it fails, since other faults can interrupt it.
func (f *fault) insist(allowed []int, args ...string) (code int) {
	for {
		if nodes := f.responsiveNodes(); len(nodes) > 0 {
			if code = f.ask(pick(f.dice, nodes), append(allowed, exitFailed), args...); code != exitFailed {
				return code
			}
		}
		if !sleep(f.ctx, 5*time.Second) {
			return exitFailed
		}
	}
}

func (f *fault) pause() {
	st := pick(f.dice, f.streams)
	name := st.Name + "/" + pick(f.dice, st.Sinks).Name
	if f.take(name) {
		f.begin("%s", name)
		f.insist([]int{exitUnconfirmed}, "sink", "pause", name, "--timeout", "3s")
		f.last()
		f.insist([]int{exitUnconfirmed}, "sink", "resume", name, "--timeout", "3s")
	}
}

// reload restarts one stream on a node, and any other whose configuration has changed since its last reload.
func (f *fault) reload() {
	if n := f.takeNode(f.nodes); n != nil {
		st := pick(f.dice, f.streams)
		f.begin("%s on %s", st.Name, n.Name)
		st.reloads.Add(1)
		f.ask(n, []int{exitFailed}, "reload")
	}
}

// changes are the kinds of faults that change the existing rows of a stream. They may overlap each other, but not a copy.
var changes = []string{"apply", "forget", "rebuild"}

func changeOf(st *stream, kind string) string { return maintenance + st.Name + " by " + kind }

func changesOf(st *stream) (resources []string) {
	for _, kind := range changes {
		resources = append(resources, changeOf(st, kind))
	}
	return resources
}

// otherChanges returns those of a stream that are in progress beside this one.
func (f *fault) otherChanges(st *stream) []string {
	return slices.DeleteFunc(slices.Clone(changes), func(kind string) bool {
		return kind == f.kind || !slices.Contains(f.taken(), changeOf(st, kind))
	})
}

// pickChanging prefers a stream that is already being changed in another way.
func (f *fault) pickChanging() *stream {
	busy := slices.DeleteFunc(slices.Clone(f.streams), func(st *stream) bool { return st.Table || len(f.otherChanges(st)) == 0 })
	if len(busy) > 0 && f.dice.IntN(4) > 0 {
		return pick(f.dice, busy)
	}
	return pick(f.dice, f.streams)
}

func (f *fault) countOverlaps(st *stream) {
	for _, other := range f.otherChanges(st) {
		f.finished.add(f.kind + " beside " + other)
	}
}

// rebuild rewrites a sink. That would repair what twgd has got wrong, so the checker looks first, and
// the last third of a run starts no rebuild.
func (f *fault) rebuild() {
	st := f.pickChanging()
	k := pick(f.dice, st.Sinks)
	if st.WithoutRaw || k.Forwards || f.inLastThird() || !f.take(changeOf(st, f.kind)) {
		return
	}
	if result := f.check(check{Stream: st.Name, Sink: k.Name}); result.Error != "" || result.Rows == 0 {
		return
	}
	f.begin("%s/%s", st.Name, k.Name)
	f.countOverlaps(st)
	// Other faults can fail it, an erasure can end it, and a slow
	// one is interrupted. If it could not release its lease, it must be repeated, or erasures would wait.
	args, began := []string{"sink", "rebuild", st.Name + "/" + k.Name}, time.Now()
	for time.Since(began) < time.Minute || f.stored("raw/"+st.Name+"/_rebuild/lease.json") {
		if nodes := f.responsiveNodes(); len(nodes) > 0 {
			n := pick(f.dice, nodes)
			code, printed := n.AskAndInterrupt(fleet.Interrupt{After: 90 * time.Second}, patience, args...)
			if f.judge(n, []int{exitFailed, exitRefused}, args, code, printed) == 0 {
				f.finished.add("rebuilds")
				return
			}
		}
		if !sleep(f.ctx, 10*time.Second) {
			return
		}
	}
}

// apply edits a stream's decoding in a way that changes no value, and repeats `twgd apply` until it has finished.
// The first attempts are interrupted early. An interrupt is a fault too, so none comes once the cluster is healing.
// The checker looks first, as before a rebuild.
func (f *fault) apply() {
	st := f.pickChanging()
	if st.WithoutRaw || st.Table || f.inLastThird() || !f.take(editing) || !f.take(changeOf(st, f.kind)) {
		return
	}
	for _, k := range st.Sinks {
		if result := f.check(check{Stream: st.Name, Sink: k.Name}); result.Error != "" || result.Rows == 0 {
			return
		}
	}
	f.begin("%s", st.Name)
	f.countOverlaps(st)
	st.edits.Add(1)
	for _, n := range f.nodes {
		n.WriteConfig()
	}
	args := []string{"apply", "--yes", "--stream", st.Name}
	healingTime := 2 * *healFlag // before and after the removal of two nodes
	for limit := between(f.dice, 2*time.Second, 20*time.Second); sleep(f.ctx, 3*time.Second); limit = min(4*limit, max(patience, *healFlag)) {
		if nodes := f.responsiveNodes(); len(nodes) > 0 {
			n := pick(f.dice, nodes)
			code, printed := n.AskAndInterrupt(fleet.Interrupt{After: limit, Unless: f.healing.Load}, max(patience, healingTime), args...)
			if f.judge(n, []int{exitFailed, exitRefused}, args, code, printed) == 0 {
				f.finished.add("applies")
				return
			}
		}
	}
}

// beginCopy returns the stream ledger, or nil if its table must not be copied now. A copy repairs
// mistakes as a rebuild does, and brings erased keys back.
func (f *fault) beginCopy() *stream {
	st := f.streams[slices.IndexFunc(f.streams, func(st *stream) bool { return st.Name == ledger })]
	if f.inLastThird() || !f.take(changesOf(st)...) {
		return nil
	}
	for _, k := range st.Sinks {
		if result := f.check(check{Stream: st.Name, Sink: k.Name}); result.Error != "" || result.Rows == 0 {
			return nil
		}
	}
	f.begin("%s", st.Name)
	f.journal.add(entry{Event: "copy", Stream: st.Name})
	return st
}

// endCopy waits until raw has a copy that the source has finished.
func (f *fault) endCopy(st *stream, kind string) {
	if f.awaitSlot(st.Name) {
		f.finished.add(kind)
	}
}

// copies counts the finished copies of a table in the nodes' logs.
func (s *soak) copies(table string) (n int) {
	for _, node := range s.nodes {
		n += strings.Count(node.Log(), `"table":"public.`+table+`","rows"`)
	}
	return n
}

// copyTable has the Postgres source copy its table again, by its name or as one of all tables.
func (f *fault) copyTable() {
	st := f.beginCopy()
	if st == nil {
		return
	}
	before := f.copies(st.Name)
	args := []string{"source", "copy", st.Name}
	if f.dice.IntN(2) == 0 {
		args = append(args, "public."+st.Name)
	}
	if f.insist(nil, args...) != 0 {
		return
	}
	for f.copies(st.Name) == before && sleep(f.ctx, time.Second) {
	}
	f.endCopy(st, "copies")
}

// forget erases a person whose records are all in raw, and waits until the request has ended.
func (f *fault) forget() {
	st := f.pickChanging()
	if st.WithoutRaw || !f.take(changeOf(st, f.kind)) {
		return
	}
	keys := f.check(check{Stream: st.Name, Sink: st.Sinks[0].Name, Erasable: st.people.former()}).Erasable
	if len(keys) == 0 {
		return
	}
	key := pick(f.dice, keys[max(0, len(keys)-8):]) // recent records are still in logs and open files
	f.begin("%s in %s", key, st.Name)
	f.countOverlaps(st)
	f.journal.add(entry{Event: "forget", Stream: st.Name, Key: key})
	selection := "--key=" + key
	if st.Table {
		selection = "--where=_key.person=" + key
	}
	if code := f.insist(nil, "forget", "--stream", st.Name, selection, "--yes", "--no-wait"); code != 0 {
		return
	}
	for sleep(f.ctx, 2*time.Second) {
		if !f.stored("raw/" + st.Name + "/_forget/open/") {
			f.journal.add(entry{Event: "forgotten", Stream: st.Name, Key: key})
			f.finished.add("erasures")
			return
		}
	}
}
