package lane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// learnCoverage asks the sink what it holds of partitions that are new here, and of others if the
// sink may have lost rows.
func (l *Lane) learnCoverage(ctx context.Context, now time.Time) {
	if l.loading || l.opt.Ranges == nil && (!l.opened || now.Before(l.retryAt)) || !l.asking.over(now) {
		return // raw knows what a file sink has
	}
	if !l.look(now) {
		return
	}
	if l.opt.Ranges == nil && !l.opt.WriteOnly {
		l.looked.again = now.Add(lookIdle)
	}
	unknown := l.unknown()
	if len(unknown) == 0 {
		return
	}
	l.loading = true
	o := &askedOutcome{coverageOutcome{errFault}}
	l.beside(ctx, o, func() {
		if o.err = l.askCoverage(ctx, unknown); o.err != nil {
			l.recall(ctx)
		}
	})
}

// askedOutcome is a coverageOutcome that keeps a fault which only recovery has met. An answer about
// coverage does not show that recovery can write.
type askedOutcome struct{ coverageOutcome }

func (r askedOutcome) apply(l *Lane, now time.Time) {
	l.mu.Lock()
	carried := l.mu.health.carried
	l.mu.Unlock()
	if r.err != nil || !carried {
		r.coverageOutcome.apply(l, now)
		return
	}
	l.loading, l.looked, l.asking = false, looked{}, newPause()
}

// looked is when the lane last went through its partitions for some to ask about.
type looked struct {
	at    time.Time
	links int64     // connections of the sink at that time
	again time.Time // when to do it next; zero if only an event gives a reason
}

// lookEvery is the least time between two looks if nothing was assigned and the sink has not been
// connected to anew. Otherwise each event would cost more, the more partitions there are.
const lookEvery = time.Second

// lookIdle is the longest time between two looks of a table's lane.
const lookIdle = 15 * time.Second

// look reports whether to go through the partitions now.
func (l *Lane) look(now time.Time) bool {
	links := l.links()
	l.mu.Lock()
	assigned := l.mu.assigned
	l.mu.assigned = false
	l.mu.Unlock()
	if next := l.looked.at.Add(lookEvery); !assigned && links == l.looked.links && now.Before(next) {
		l.looked.again = next
		return false
	}
	l.looked = looked{at: now, links: links}
	return true
}

// manyAgain bounds the partitions that are asked about again in one go: one that is new need not
// wait longer.
const manyAgain = 100

// unknown lists the partitions to ask about. Those to ask about again are chosen by topic, so that one
// reading of a table serves all its partitions.
func (l *Lane) unknown() (out []record.Partition) {
	links, now := l.links(), time.Now()
	again := map[string][]record.Partition{} // by topic
	l.mu.Lock()
	defer l.mu.Unlock()
	trusted := now.Add(-askAgain)
	if l.opt.NotDurable {
		trusted = now.Add(-askAgainIfNotDurable)
	}
	if l.mu.lossSeen.After(trusted) {
		trusted = l.mu.lossSeen
	}
	for p, c := range l.mu.coverage {
		switch g := l.mu.progress[p]; {
		case !c.known && c.live:
			out = append(out, p)
		case !c.live:
		case g != nil && c.set.Len() == 0 && c.links == links && g.raw.Empty(): // nothing can be missing
		case c.doubtful(links, trusted), g != nil && c.othersFill(record.Span{From: g.raw.From, To: g.from}, now):
			again[p.Topic] = append(again[p.Topic], p)
		}
	}
	if len(out) > 0 {
		return out
	}
	for _, partitions := range again {
		out = append(out, partitions...)
		if len(out) >= manyAgain {
			return out[:manyAgain]
		}
	}
	return out
}

// askCoverage asks the sink about partitions. A worker stops after a fault that the other partitions would
// probably have too. An outage thus costs one request for each worker, and one failing table does not delay the
// others.
func (l *Lane) askCoverage(ctx context.Context, partitions []record.Partition) error {
	groups, workers := l.askedTogether(partitions)
	queue := make(chan []record.Partition, len(groups))
	for _, group := range groups {
		queue <- group
	}
	close(queue)
	faults := make([]error, min(workers, len(groups)))
	var asking sync.WaitGroup
	for i := range faults {
		guard.Go(ctx, &asking, func() { faults[i] = l.askInTurn(ctx, queue) })
	}
	asking.Wait()
	return errors.Join(faults...)
}

// askedTogether divides partitions into groups, and returns how many groups may be asked about at once.
// The partitions of a table form a group, because Iceberg and Delta answer consecutive questions about a table
// with one reading of its metadata. A file sink has separate files for each partition.
func (l *Lane) askedTogether(partitions []record.Partition) (groups [][]record.Partition, atOnce int) {
	if l.opt.Ranges != nil {
		return slices.Collect(slices.Chunk(partitions, 1)), guard.Requests
	}
	tables := map[string][]record.Partition{}
	for _, p := range partitions {
		name := ability.TableName(l.opt.Sink, p.Topic)
		tables[name] = append(tables[name], p)
	}
	return slices.Collect(maps.Values(tables)), ability.TablesAtOnce(l.opt.Sink)
}

// askInTurn asks about the partitions of one group after the other, and returns the last fault.
func (l *Lane) askInTurn(ctx context.Context, groups <-chan []record.Partition) (fault error) {
	for group := range groups {
		for _, p := range group {
			err := l.Ask(ctx, p)
			if err == nil {
				continue
			}
			fault = err
			if sinks.KindOf(err) != sinks.Blocked { // else perhaps of this partition alone
				return fault
			}
		}
	}
	return fault
}

// askOne finds out what the sink has of one partition. A table is asked. Files are known beside raw.
// admitted says that the last answer was empty and accepted, so an empty one needs no new check.
func (l *Lane) askOne(ctx context.Context, p record.Partition, admitted bool) (record.SpanSet, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if _, fills := l.Filled(p); fills {
		if err := l.reconcile(ctx, p, record.Span{}); err != nil {
			return record.SpanSet{}, err
		}
	}
	if l.opt.WriteOnly {
		return l.opt.Noted(ctx, p)
	}
	if l.opt.Ranges == nil {
		set, err := l.opt.Sink.Coverage(ctx, p)
		if err == nil && set.Len() == 0 && !admitted {
			err = l.admit(ctx, p)
		}
		return set, err
	}
	state, err := l.opt.Ranges.State(ctx, p)
	if err == nil && state.Reserved == (record.Span{}) {
		if err = l.unused(ctx, p); err == nil {
			err = l.admit(ctx, p)
		}
	}
	return state.Covered, ofRanges(err)
}

func (l *Lane) reconcile(ctx context.Context, p record.Partition, s record.Span) error {
	if l.opt.Reconcile == nil {
		return nil
	}
	return ofRanges(l.opt.Reconcile(ctx, p, s))
}

func (l *Lane) admit(ctx context.Context, p record.Partition) error {
	if l.opt.Admit == nil {
		return nil
	}
	return l.opt.Admit(ctx, p)
}

// unused refuses to begin in a place that has files. They were written by a sink of another name, or
// for another raw, and their rows would be doubled.
func (l *Lane) unused(ctx context.Context, p record.Partition) error {
	first, err := l.spot().First(ctx, p)
	if err != nil || first.Empty() {
		return err
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("%s contains files of %v for offsets %v that this sink did not write, "+
		"so rows would be duplicated: use another location, or restore the sink's previous name and raw location", l.opt.Sink.Traits().Target, p, first)}
}

// spot is the sink of a lane that writes files.
func (l *Lane) spot() sinks.Spot { return ability.Of(l.opt.Sink).Spot }

// Ask asks the sink anew what it holds of a partition: where others write it too, what the lane knows is never all. It is for
// partitions that are assigned or adopted, and waits for the answer.
func (l *Lane) Ask(ctx context.Context, p record.Partition) error {
	links := l.links()
	l.mu.Lock()
	c := l.of(p)
	q, admitted := c.ask(links, time.Now()), c.known && c.set.Len() == 0
	var first int64 // of raw, from before the answer
	if g := l.mu.progress[p]; g != nil {
		first = g.raw.From
	}
	l.mu.Unlock()
	set, err := l.askOne(ctx, p, admitted)
	if err == nil && l.opt.Missed != nil { // before the next commit, with which an ordered sink covers a hole
		err = ofRanges(l.opt.Missed(ctx, p, set, first))
	}
	l.mu.Lock()
	if err == nil {
		l.takeAnswer(c, q, &set)
		l.review(p)
	} else {
		c.answer(q, nil)
	}
	l.mu.Unlock()
	if err == nil {
		l.tell(p)
	}
	return err
}

// takeAnswer applies an answer. If it shows that the table has lost rows, the other partitions are
// asked about at once, unless an earlier answer about the same loss has caused that. The mutex is
// held.
func (l *Lane) takeAnswer(c *coverage, q *question, set *record.SpanSet) {
	asked := c.asked
	if c.answer(q, set) && !asked.Before(l.mu.lossSeen) {
		l.mu.lossSeen = q.begun
		l.opt.Log.Warn("the sink has lost committed rows, as after a restore; writing them again from "+l.origin(), "sink", l.opt.Name)
		poke(l.wake)
	}
}

// Lost returns the offsets that a table has covered and no longer does, whether or not this lane
// fills p. Raw may have deleted some of them.
func (l *Lane) Lost(p record.Partition) record.SpanSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		return c.lost.Difference(c.set)
	}
	return record.SpanSet{}
}

// tell reports what the sink covers of a partition, once it has said that.
func (l *Lane) tell(p record.Partition) {
	if set, known := l.Coverage(p); known {
		l.opt.Covered(p, set)
	}
	if l.opt.Moved != nil {
		l.opt.Moved()
	}
}

// Holds reports whether the sink has all of s by now, and finds out unless the lane knows that it has.
// For a file sink s is a reserved file or cell.
func (l *Lane) Holds(ctx context.Context, p record.Partition, s record.Span) (bool, error) {
	if set, _ := l.Coverage(p); set.Covers(s) {
		return true, nil
	}
	if l.opt.Ranges == nil {
		err := l.Ask(ctx, p)
		set, _ := l.Coverage(p)
		return set.Covers(s), err
	}
	if err := l.reconcile(ctx, p, record.Span{}); err != nil {
		return false, err
	}
	state, err := l.opt.Ranges.State(ctx, p)
	if err != nil {
		return false, ofRanges(err)
	}
	if !state.Covered.Covers(s) {
		there, err := l.spot().Holds(ctx, p, s)
		if err == nil && there { // its writer has ended before it could note that
			err = l.opt.Ranges.Written(ctx, p, s)
			state.Covered.Add(s)
		}
		if err != nil {
			return false, err
		}
	}
	l.noteCovered(p, state.Covered)
	return state.Covered.Covers(s), nil
}

// noteCovered adds to what the lane knows to be in the sink.
func (l *Lane) noteCovered(p record.Partition, set record.SpanSet) {
	l.mu.Lock()
	if c := l.mu.coverage[p]; c != nil {
		c.wrote(set)
		l.review(p)
	}
	l.mu.Unlock()
	l.tell(p)
}

// coverage is what a lane knows of one partition in its sink. A database that failed over may have
// lost rows that it had acknowledged, so that each answer of a table replaces what was known
// before. Answers of a file sink only add: if a file is missing, an audit reports it and an
// operator decides.
type coverage struct {
	set   record.SpanSet
	lost  record.SpanSet // was in set before an answer; some may have been written again since
	known bool           // the sink has been asked; before that, set holds only what was written since
	live  bool           // the lane or recovery needs to know it
	files bool           // answers add
	asked time.Time      // when the last question that was answered began
	links int64          // connections that the sink had made by then; behind a later one may be another server
	count int64          // answers so far
	open  []*question    // on their way
}

// question is one request for the coverage of a partition. A commit is one too, if its receipt has
// the coverage.
type question struct {
	since     record.SpanSet // what was written while it was on its way, and may be missing in the answer
	overtaken bool           // a question that ran beside it has been answered: nothing tells which answer is the younger one
	begun     time.Time
	links     int64
}

// askAgain is how long the coverage of a table is believed while no new connection to it is made.
// With lookIdle, every partition is checked once a minute.
const askAgain = 45 * time.Second

// askAgainIfNotDurable applies where any crash of the destination can lose rows. An idle sink opens no
// new connection, so nothing else would reveal that.
const askAgainIfNotDurable = 30 * time.Second

// doubtful reports whether a table has to be asked again. If rows are written, their receipts
// answer. Answers to questions that began before trusted are too old.
func (c *coverage) doubtful(links int64, trusted time.Time) bool {
	return c.known && !c.files && (c.links != links || c.asked.Before(trusted))
}

// othersEvery is how often a lane asks about what other nodes write for it.
const othersEvery = time.Minute

// othersFill reports whether to ask again for what was left to recovery: the files may be there.
func (c *coverage) othersFill(left record.Span, now time.Time) bool {
	return c.known && now.Sub(c.asked) >= othersEvery && !c.set.Covers(left)
}

// ask notes a question before it is asked.
func (c *coverage) ask(links int64, now time.Time) *question {
	q := &question{links: links, begun: now}
	c.open = append(c.open, q)
	return q
}

// wrote adds what is in the sink for certain.
func (c *coverage) wrote(set record.SpanSet) {
	c.set.Union(set)
	for _, q := range c.open {
		q.since.Union(set)
	}
}

// answer takes the answer to q, nil where there is none. It keeps nothing of set, and reports
// whether the answer lacks rows that were covered.
func (c *coverage) answer(q *question, set *record.SpanSet) (shrank bool) {
	c.open = slices.DeleteFunc(c.open, func(o *question) bool { return o == q })
	if set == nil {
		return false
	}
	if c.files {
		c.set.Union(*set)
	}
	if q.overtaken {
		if !c.files && c.set.Difference(*set).Difference(q.since).Len() > 0 {
			c.asked = time.Time{} // this answer may be the younger one, so the table is asked again
		}
		return false
	}
	if !c.files {
		before := c.set
		c.set = set.Clone()
		c.set.Union(q.since)
		gone := before.Difference(c.set)
		shrank = gone.Len() > 0
		c.lost = c.lost.Difference(c.set)
		c.lost.Union(gone)
		c.overtake()
	}
	c.known, c.links, c.asked = true, q.links, q.begun
	c.count++
	return shrank
}

// overtake marks requests that are under way as outdated.
func (c *coverage) overtake() {
	for _, q := range c.open {
		q.overtaken = true
	}
}

// of is what the lane knows of p. The mutex is held.
func (l *Lane) of(p record.Partition) *coverage {
	c := l.mu.coverage[p]
	if c == nil {
		c = &coverage{files: l.opt.Ranges != nil || l.opt.WriteOnly}
		l.mu.coverage[p] = c
	}
	return c
}

// links counts the connections that the sink has made, where it works over connections.
func (l *Lane) links() int64 {
	if s := ability.Of(l.opt.Sink).Linked; s != nil {
		return s.Connections()
	}
	return 0
}

// askAll notes that a load is about to be committed, which asks about all of its partitions.
func (l *Lane) askAll(ld sinks.Writer) map[record.Partition]*question {
	links, now, asked := l.links(), time.Now(), map[record.Partition]*question{}
	spans := ld.Spans()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range spans {
		asked[p] = l.of(p).ask(links, now)
	}
	return asked
}

// answered applies the receipt of a commit; a failed commit has the zero receipt. Written rows are
// added first: they are in the sink whatever requests say that were under way.
func (l *Lane) answered(asked map[record.Partition]*question, r sinks.Receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, set := range r.Spans {
		l.of(p).wrote(set)
	}
	for p, q := range asked {
		var all *record.SpanSet
		if set, told := r.Holds[p]; told && (l.of(p).known || l.opt.Reconcile == nil) { // the first answer must follow Reconcile
			all = &set
		}
		l.takeAnswer(l.of(p), q, all)
		l.review(p)
	}
}

// Answers counts the answers of the sink about a partition, receipts included. Notes of coverage
// that are older than the last answer do not count.
func (l *Lane) Answers(p record.Partition) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		return c.count
	}
	return 0
}
