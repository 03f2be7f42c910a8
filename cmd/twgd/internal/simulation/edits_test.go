package simulation

import (
	"io"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// change deploys settings everywhere and applies them. If that fails, the end of the shift tries again.
func (o *operator) change(s settings) {
	o.publish(s)
	if o.oneIn(3) {
		o.twgd(o.anyMachine(), "reload --all")
		o.linger(time.Minute)
	}
	o.apply(o.anyMachine())
}

func edit(o *operator) { o.change(o.edited()) }

func retype(o *operator) {
	s := o.current()
	s.Type = o.otherType()
	o.change(s)
}

// revert returns to the query and the type of an earlier revision.
func revert(o *operator) {
	s, earlier := o.current(), pick(o, o.revisions)
	s.Masked, s.Factor, s.Skip = earlier.Masked, earlier.Factor, earlier.Skip
	s.Type = earlier.Type
	o.change(s)
}

// editSomeNodes is a rollout that gets stuck, and is then finished or rolled back.
func editSomeNodes(o *operator) {
	before := o.current()
	o.revise(o.edited())
	for range 1 + o.IntN(2) {
		m := o.anyMachine()
		o.deploy(m)
		o.twgd(m, "reload")
	}
	o.linger(2 * time.Minute)
	if o.oneIn(2) {
		o.revise(before)
	}
	o.deploy(o.machines...)
	o.apply(o.anyMachine())
}

func mistype(o *operator) {
	before, s := o.current(), o.current()
	s.Mistake = pick(o, []string{badSyntax, badFunction})
	o.change(s)
	o.change(before)
}

func addSink(o *operator) {
	s := o.current()
	s.Spare = true
	o.change(s)
}

// setRetention waits until nothing is pending, because later rewrites cannot reach all rows.
func setRetention(o *operator) {
	s := o.current()
	if s.Retain > 0 || o.applied < o.latest() || len(o.damaged) > 0 {
		return
	}
	s.Retain = 30 * time.Hour
	if o.Hurried {
		s.Retain = 4 * time.Minute
	}
	o.change(s)
}

func interruptApply(o *operator) {
	o.publish(o.edited())
	m := o.anyMachine()
	apply := o.launch(m, nil, o.applyLine()+" --yes")
	interrupt := pick(o, []func(){apply.kill, apply.terminate})
	defer time.AfterFunc(o.between(0, time.Minute), interrupt).Stop()
	o.follow(m, apply)
}

// returnWithOldFile applies an edit while one machine is down, so that it keeps its file.
func returnWithOldFile(o *operator) {
	absent, m := o.machines[1+o.IntN(o.Nodes-1)], o.machines[0]
	pick(o, []func(*machine){o.stop, o.kill})(absent)
	o.revise(o.edited())
	o.deploy(slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool { return m == absent })...)
	o.apply(m)
	o.start(absent)
	o.sleep(80 * time.Second)
	o.deploy(absent)
	o.twgd(absent, "reload")
}

// answerOldPrompt leaves an apply at its prompt until a later edit is applied.
func answerOldPrompt(o *operator) {
	o.publish(o.edited())
	keyboard, typed := io.Pipe()
	old := o.launch(o.anyMachine(), keyboard, o.applyLine())
	o.sleep(time.Minute)
	o.change(o.edited())
	o.note("the first prompt is answered")
	go io.WriteString(typed, "yes\n")
	old.wait()
	check(keyboard.Close())
	o.verify(running)
}

// applyFromLaptop first claims that the nodes are stopped, while they are running with other files. It then gives them the files.
func applyFromLaptop(o *operator) {
	o.revise(o.edited())
	o.deploy(o.laptop)
	o.follow(o.laptop, o.launch(o.laptop, nil, o.applyLine()+" --yes --others-stopped"))
	if o.publishApplicable(o.current()) && o.apply(o.laptop) == exit.Refused {
		o.fail(refused, "an apply from a laptop was refused")
	}
}

// applyWithoutWaiting leaves an apply to the nodes, and may kill one of them.
func applyWithoutWaiting(o *operator) {
	if !o.publishApplicable(o.edited()) {
		return
	}
	o.deploy(o.laptop)
	if o.twgd(o.laptop, o.applyLine()+" --yes --no-wait") != 0 {
		o.fail(refused, "an apply was not stored")
	}
	if o.oneIn(2) {
		o.linger(20 * time.Second)
		killNode(o)
	}
	o.awaitStoredApply()
}

// awaitStoredApply expects the nodes to apply the latest revision without another command.
func (o *operator) awaitStoredApply() {
	o.insist("the nodes to finish an apply", func() bool { return o.twgd(o.anyMachine(), "plan --check") == 0 })
	o.confirm(o.latest(), time.Now())
	o.verify(running)
}

// applyBesideSuspension applies an edit while a node is about to publish a file, and does not answer.
// It lets the nodes finish their own rewrites first, because suspending one of those provokes a known fault.
func applyBesideSuspension(o *operator) {
	o.within(5*time.Minute, func() bool { return !o.store.hasStoredApply() })
	absent := o.machines[1+o.IntN(o.Nodes-1)]
	o.within(time.Minute, absent.node.holdRequests(request.publishesRows).caught.Load)
	o.suspend(absent, func() {
		o.publish(o.edited())
		o.apply(o.machines[0])
	})
	o.sleep(40 * time.Second)
	o.twgd(absent, "reload")
}

// applyTwice expects both commands to succeed, one after the other.
func applyTwice(o *operator) {
	if !o.publishApplicable(o.edited()) {
		return
	}
	var first int
	a, b := o.anyMachine(), o.anyMachine()
	wait := o.spawn(func() { first = o.apply(a) })
	o.linger(10 * time.Second)
	second := o.apply(b)
	wait()
	if first == exit.Refused || second == exit.Refused {
		o.fail(refused, "two applies of one revision have ended with exit codes %d and %d", first, second)
	}
}

// publishApplicable publishes settings, and reports whether the plan says that they can be applied now.
func (o *operator) publishApplicable(s settings) bool {
	o.publish(s)
	return o.twgd(o.anyMachine(), "plan --partial") == 0
}

func postDuringApply(o *operator) {
	before := o.sources.failures
	sender := o.fork()
	stop := o.repeat(func() time.Duration { return 400 * time.Millisecond }, func() { sender.fork().send(sender.newEntry(clicks), 1) })
	edit(o)
	stop()
	if n := o.sources.failures - before; n > 0 {
		o.fail(refused, "%d HTTP requests have failed during an apply", n)
	}
}

// abandonApply kills an apply once it has begun to rewrite a table, and expects the nodes to finish it.
func abandonApply(o *operator) {
	if !o.publishApplicable(o.edited()) {
		return
	}
	apply := o.launch(o.anyMachine(), nil, o.applyLine()+" --yes")
	rewrite := apply.holdRequests(request.publishesRows)
	o.await("a rewrite", func() bool { return rewrite.caught.Load() || apply.ended })
	apply.kill()
	apply.release()
	apply.wait()
	o.awaitStoredApply()
}

// applyBadCast expects the rows to stay, because the command does not permit a loss.
func applyBadCast(o *operator) {
	before, s := o.current(), o.current()
	s.Mistake = badCast
	o.publish(s)
	o.apply(o.anyMachine())
	o.change(before)
}

// retypeAfterRetention expects that rows which are older than raw do not prevent a new type.
func retypeAfterRetention(o *operator) {
	setRetention(o)
	s := o.current()
	if !o.publishApplicable(s) {
		return
	}
	s.Type = o.otherType()
	if !o.publishApplicable(s) {
		o.fail(refused, "a new type cannot be applied")
	}
	o.apply(o.anyMachine())
}
