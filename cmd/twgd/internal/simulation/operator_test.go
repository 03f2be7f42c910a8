package simulation

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// operator is the world with a source of random numbers. Each action has its own, so that the order in which
// goroutines run does not change what the others draw.
type operator struct {
	*world
	*rand.Rand
}

func (o *operator) fork() *operator { return &operator{o.world, rand.New(rand.NewPCG(o.Uint64(), 0))} }

func (o *operator) oneIn(n int) bool { return o.IntN(n) == 0 }

func (o *operator) between(least, most time.Duration) time.Duration {
	return least + time.Duration(o.Int64N(int64(most-least)))
}

// linger waits for up to the given time. Short waits are more likely.
func (o *operator) linger(most time.Duration) {
	o.sleep(time.Duration(o.Float64() * o.Float64() * float64(most)))
}

func pick[T any](o *operator, choices []T) T { return choices[o.IntN(len(choices))] }

// anyMachine returns one whose node usually runs.
func (o *operator) anyMachine() *machine { return pick(o, o.machines[:o.Nodes]) }

// anyTable returns one that all machines know.
func (o *operator) anyTable() table { return pick(o, o.revisions[o.applied].Tables()) }

// begin starts an action. It returns at once, unless the action must run alone. Those take long, so a shift has only one.
func (o *operator) begin(a action) {
	if a.alone && o.hadAlone {
		return
	}
	if a.alone {
		o.hadAlone = true
		o.await("the actions to end", func() bool { return o.active == 0 })
		o.awaitHealth()
	}
	if o.claims[a.claim] {
		return
	}
	o.active++
	o.actions++
	wait := o.spawn(func() {
		o.holding(a.claim, func() {
			o.note("--- %s", a.name)
			if !a.calm {
				defer o.disturbing()()
			}
			a.run(o)
		})
		o.active--
	})
	if a.alone {
		wait()
	}
}

// disturbing suspends the check of withdrawn times, until end is called.
func (w *world) disturbing() (end func()) {
	w.disturbances++
	return func() {
		w.disturbances--
		w.calmSince = time.Now()
	}
}

// holding runs f once no other action has the claim. The empty claim excludes nothing.
func (w *world) holding(claim string, f func()) {
	w.await(claim, func() bool { return !w.claims[claim] })
	w.claims[claim] = claim != ""
	defer delete(w.claims, claim)
	f()
}

// disturb calls f with a random node, unless that is stopped or another action is using it.
func (o *operator) disturb(f func(*machine)) {
	m := pick(o, o.members())
	if m.node != nil && !o.claims[m.name] {
		o.holding(m.name, func() { f(m) })
	}
}

// edited returns the current settings with one random edit.
func (o *operator) edited() settings {
	s := o.current()
	for s == o.current() {
		switch o.IntN(5) {
		case 0, 1:
			s.Masked = !s.Masked
		case 2:
			s.Factor = 1 + o.IntN(9)
		case 3:
			s.Skip = pick(o, []int{0, 3, 5})
		case 4:
			if s.Retain == 0 { // see retypeAfterRetention
				s.Type = o.otherType()
			}
		}
	}
	return s
}

func (o *operator) otherType() string {
	return pick(o, slices.DeleteFunc([]string{"bigint", "double", "text"}, func(name string) bool { return name == o.current().Type }))
}

// applyLine returns the command without --yes.
func (w *world) applyLine() string {
	line := "apply"
	if w.current().Retain > 0 {
		line += " --partial"
	}
	return line
}

// apply applies a machine's file, and returns the exit code.
func (w *world) apply(m *machine) int { return w.follow(m, w.launch(m, nil, w.applyLine()+" --yes")) }

// follow waits for an apply that has just been launched, and tells the model its outcome.
func (w *world) follow(m *machine, apply *command) int {
	revision, damaged := m.revision, maps.Clone(w.damaged)
	apply.wait()
	if apply.code != 0 {
		w.unsettled = true
		return apply.code
	}
	if w.revisions[revision].invalid() {
		w.fail(falseSuccess, "revision %d was applied, although its query is invalid", revision)
	}
	w.confirm(revision, time.Now())
	for t := range damaged {
		delete(w.damaged, t)
	}
	w.verify(running)
	return 0
}

// departed returns the last record of a person who sends no more, and whose records twgd has all acknowledged.
// It prefers recent people, whose records nodes may still hold in memory. It returns nil if there is none.
func (o *operator) departed(stream string) *entry {
	o.noteCommits()
	var last []*entry
	acknowledged := map[string]int{}
	for _, e := range o.ledger {
		if e.stream != stream || e.acknowledged.IsZero() || e.erasure != nil {
			continue
		}
		acknowledged[e.Person]++
		if acknowledged[e.Person] == recordsPerPerson {
			last = append(last, e)
		}
	}
	if len(last) == 0 {
		return nil
	}
	if o.oneIn(3) {
		return pick(o, last)
	}
	return pick(o, last[max(0, len(last)-4):])
}

// erase stores a request for the records that have a value as their person or address.
func (o *operator) erase(stream, option, value string) {
	request := &erasure{stream: stream, value: value, where: strings.HasPrefix(option, "--where")}
	o.erasures = append(o.erasures, request)
	for _, e := range o.ledger {
		if e.Person == value || e.Email == value {
			e.erasure = request
		}
	}
	o.insist("an erasure to be stored", func() bool {
		c := o.launch(o.anyMachine(), nil, "forget --yes --no-wait -o json --stream "+stream+" "+option+value)
		c.wait()
		var stored struct{ ID string }
		_, members, _ := strings.Cut(c.output, "{\n") // warnings on stderr may precede the result
		if c.code != 0 || json.Unmarshal([]byte("{"+members), &stored) != nil {
			request.mayFail = true // this attempt may have been stored too, so that the next one matches nothing
			return false
		}
		request.id = stored.ID
		return true
	})
}
