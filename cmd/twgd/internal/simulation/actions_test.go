package simulation

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// action is something that an operator does, or that happens to the cluster. It undoes its faults before it returns.
type action struct {
	name   string
	weight int // how often it is drawn, relative to the others
	run    func(*operator)

	claim     string // it is skipped while another action has this claim
	alone     bool   // it waits for a healthy cluster, and no other action overlaps it
	clustered bool   // it needs several nodes
	calm      bool   // it keeps no node from writing to a table
}

// files is the claim of the actions that edit or apply the configuration.
const files = "the configuration"

var actions = []action{
	{name: "edit", weight: 6, run: edit, claim: files},
	{name: "retype", weight: 1, run: retype, claim: files},
	{name: "revert", weight: 2, run: revert, claim: files},
	{name: "edit some nodes", weight: 2, run: editSomeNodes, claim: files},
	{name: "mistype a query", weight: 1, run: mistype, claim: files},
	{name: "add a sink", weight: 1, run: addSink, claim: files},
	{name: "set a retention", weight: 1, run: setRetention, claim: files},
	{name: "interrupt an apply", weight: 2, run: interruptApply, claim: files},
	{name: "damage a table", weight: 1, run: damage, claim: files, calm: true},
	{name: "interrupt a repair", weight: 1, run: interruptRepair, claim: files},
	{name: "rebuild", weight: 3, run: rebuild},
	{name: "stall a rebuild", weight: 1, run: stallRebuild},
	{name: "overtake a rebuild", weight: 1, run: overtakeRebuild, claim: files},
	{name: "forget", weight: 4, run: forgetKey},
	{name: "forget during an upload", weight: 1, run: forgetDuringUpload, claim: "a long suspension", clustered: true},
	{name: "pause", weight: 2, run: pauseSink, claim: "pauses"},
	{name: "audit", weight: 2, run: func(o *operator) { o.audit() }, calm: true},
	{name: "schedule a job", weight: 3, run: scheduleJob, calm: true},

	{name: "kill", weight: 3, run: killNode},
	{name: "restart", weight: 2, run: restartNode},
	{name: "suspend", weight: 2, run: suspendNode},
	{name: "partition", weight: 2, run: partitionNode, clustered: true},
	{name: "scale", weight: 2, run: scale, claim: "scaling", clustered: true},
	{name: "replace a voter", weight: 1, run: replaceVoter, claim: "scaling", clustered: true},
	{name: "fail a committer", weight: 2, run: failCommitter, clustered: true},
	{name: "lose replies", weight: 2, run: loseReplies, claim: "the store"},
	{name: "break a table", weight: 3, run: breakTable},
	{name: "reset connections", weight: 1, run: resetConnections},

	{name: "return with an old file", weight: 1, run: returnWithOldFile, alone: true, clustered: true},
	{name: "answer an old prompt", weight: 1, run: answerOldPrompt, alone: true},
	{name: "apply from a laptop", weight: 1, run: applyFromLaptop, alone: true},
	{name: "apply without waiting", weight: 1, run: applyWithoutWaiting, alone: true},
	{name: "apply beside a suspension", weight: 1, run: applyBesideSuspension, alone: true, clustered: true},
	{name: "read after a late rewrite", weight: 1, run: readAfterLateRewrite, alone: true, clustered: true},
	{name: "forget behind a rebuild", weight: 1, run: forgetBehindRebuild, alone: true},
	{name: "apply twice at once", weight: 1, run: applyTwice, alone: true},
	{name: "post during an apply", weight: 1, run: postDuringApply, alone: true},
	{name: "abandon an apply", weight: 1, run: abandonApply, alone: true},
	{name: "apply a bad cast", weight: 1, run: applyBadCast, alone: true},
	{name: "retype after a retention", weight: 1, run: retypeAfterRetention, alone: true},
	{name: "forget an address", weight: 2, run: forgetAddress},

	// These have their own tests and are never drawn, because what other actions leave behind may break their time limits.
	{name: "forget without a node", run: forgetWithoutNode, alone: true, clustered: true},
	{name: "await the repair of a late rewrite", run: awaitRepairOfLateRewrite, alone: true, clustered: true},
	{name: "miss an apply while opening", run: missApplyWhileOpening, alone: true, clustered: true},
	{name: "commit before a swap", run: commitBeforeSwap, alone: true},
	{name: "erase an upload", run: eraseUpload, alone: true, clustered: true},
	{name: "drop an uncounted table", run: dropUncountedTable, alone: true},
	{name: "interrupt a waiting apply", run: interruptWaitingApply, alone: true, clustered: true},
	{name: "fail every way", run: failEveryWay, alone: true, clustered: true},
}

func actionNamed(name string) action {
	i := slices.IndexFunc(actions, func(a action) bool { return a.name == name })
	if i < 0 {
		panic("there is no action " + name)
	}
	return actions[i]
}

func rebuild(o *operator) { o.followRebuild(o.launchRebuild()) }

// stallRebuild suspends a rebuild while it reads raw, so that other commands overtake it.
func stallRebuild(o *operator) {
	c := o.launchRebuild()
	o.linger(5 * time.Second)
	read := c.holdRequests(func(r request) bool { return !r.writes() && strings.HasSuffix(r.key, ".avro") })
	o.within(time.Minute, func() bool { return read.caught.Load() || c.ended })
	c.holdRequests(func(request) bool { return true })
	o.sleep(o.between(20*time.Second, 150*time.Second))
	c.release()
	o.followRebuild(c)
}

// overtakeRebuild applies an edit while a rebuild is suspended just before it checks its lease for a commit.
func overtakeRebuild(o *operator) {
	c := o.launchRebuild()
	var rewriting atomic.Bool
	check := c.holdRequests(func(r request) bool {
		if strings.Contains(r.key, "/_misfits/") { // a rewrite begins with these
			rewriting.Store(true)
		}
		return rewriting.Load() && strings.HasSuffix(r.key, "/lease.json")
	})
	o.within(time.Minute, func() bool { return check.caught.Load() || c.ended })
	c.holdRequests(func(request) bool { return true })
	edit(o)
	c.release()
	o.followRebuild(c)
	o.verify(running)
}

// launchRebuild rebuilds a sink, or one of its tables.
func (o *operator) launchRebuild() *command {
	t := o.anyTable()
	line := "sink rebuild --partial " + t.sinkName()
	if t.Topic != "" && o.oneIn(2) {
		line += " --topic " + t.Topic
	}
	return o.launch(o.anyMachine(), nil, line)
}

func (o *operator) followRebuild(c *command) {
	c.wait()
	if c.code != 0 {
		o.unsettled = true
	}
}

func forgetKey(o *operator) {
	if e := o.departed(pick(o, streams)); e != nil {
		o.erase(e.stream, "--key ", e.Person)
	}
}

// forgetBehindRebuild erases a person while a suspended rebuild is uploading a file with their row. The upload then ends.
func forgetBehindRebuild(o *operator) {
	if !o.reviewErasures() { // one that ended meanwhile could not remove the rows of the upload
		return
	}
	o.sleep(30 * time.Second) // so that there are files
	var uploads sync.Map
	stalled := o.launch(o.anyMachine(), nil, "sink rebuild orders/lake")
	upload := stalled.holdRequests(func(r request) bool {
		if r.publishesRows() {
			uploads.Store(r.key, true)
		}
		return r.publishesRows()
	})
	o.within(time.Minute, func() bool { return upload.caught.Load() || stalled.ended })
	stalled.holdRequests(func(request) bool { return true })
	o.followRebuild(o.launch(o.anyMachine(), nil, "sink rebuild orders/lake")) // it takes the lease over, and releases it
	uploading := func(e *entry) bool {
		synctest.Wait()
		return slices.ContainsFunc(must(o.reader.rows(table{Stream: orders, Sink: "lake", Format: parquet})), func(r row) bool {
			_, held := uploads.Load(r.file)
			return held && r.person == e.Person
		})
	}
	for range 50 {
		if e := o.departed(orders); e != nil && uploading(e) {
			o.erase(orders, "--key ", e.Person)
			o.within(2*time.Minute, func() bool { return !uploading(e) })
			break
		}
	}
	stalled.release()
	if o.Hurried { // it dies before it can report its late upload, which leaves that to the erasure's last step
		stalled.holdRequests(func(r request) bool { return !r.publishesRows() })
		// Until that step, the table has erased rows, and a background audit that reports them is right.
		returned := &accident{table: lateTable, from: time.Now(), to: time.Now().Add(patience)}
		o.log.periods = append(o.log.periods, returned)
		o.sleep(time.Second)
		stalled.kill()
		stalled.release()
		o.insist("the erasure to end", o.reviewErasures)
		returned.to = time.Now()
		o.verify(running)
	}
	o.followRebuild(stalled)
}

// forgetAddress erases a person's later records, but not those with their earlier address.
func forgetAddress(o *operator) {
	if e := o.departed(orders); e != nil {
		o.erase(e.stream, "--where email=", e.Email)
	}
}

func pauseSink(o *operator) {
	sink := o.anyTable().sinkName()
	o.twgd(o.anyMachine(), "sink pause "+sink)
	o.linger(3 * time.Minute)
	o.insist("a sink to resume", func() bool {
		code := o.twgd(o.anyMachine(), "sink resume "+sink)
		return code == 0 || code == exit.Incomplete // stored, but not confirmed
	})
}

func damage(o *operator) {
	if o.damageTable(o.anyTable()) {
		o.audit()
		o.sleep(o.between(0, 2*learningTime)) // so that the nodes must report it amid other faults
		defer o.disturbing()()
		o.apply(o.anyMachine())
		o.acceptLosses()
	}
}

// acceptLosses follows the manual for the destroyed rows that a retention may have made irreparable. Until then, no audit
// may pass without them.
func (o *operator) acceptLosses() {
	for t := range o.irreparable {
		o.audit()
		delete(o.irreparable, t)
		o.accepting[t]++
		o.insist("a loss to be accepted", func() bool {
			code := o.twgd(o.anyMachine(), "sink rebuild --partial --allow-loss "+t.sinkName())
			return code == 0 || code == exit.Audit // it has left the other rows that are older than raw
		})
		o.acceptGaps(t)
		o.noteAccepted(t)
		o.accepting[t]--
	}
}

// interruptRepair kills an apply soon after it has begun to rewrite a damaged table. The other tables must keep their rows.
func interruptRepair(o *operator) {
	if !o.damageTable(o.anyTable()) {
		return
	}
	o.audit()
	m := o.anyMachine()
	apply := o.launch(m, nil, o.applyLine()+" --yes")
	rewrite := apply.holdRequests(request.publishesRows)
	o.await("a rewrite", func() bool { return rewrite.caught.Load() || apply.ended })
	apply.release()
	o.linger(time.Second)
	apply.kill()
	o.follow(m, apply)
	o.verify(running)
	o.acceptLosses()
}

// damageTable deletes a Delta or Iceberg table, or a Parquet file. It returns false if the table has no files.
func (o *operator) damageTable(t table) bool {
	keys := o.reader.parquetFiles(t)
	if len(keys) == 0 {
		return false
	}
	prefix := t.Folder()
	if t.Format == parquet {
		prefix = pick(o, keys)
	}
	o.note("%s is deleted by mistake", prefix)
	for _, key := range keys {
		if strings.HasPrefix(key, prefix) {
			o.noteDestroyed(t, o.reader.read(key).rows)
		}
	}
	o.store.destroy(prefix)
	o.catalog.tables.Drop(t.String())
	delete(o.reader.logs, t)
	o.noteDamage(t)
	return true
}
