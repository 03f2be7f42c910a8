package simulation

import (
	"fmt"
	"slices"
	"time"
)

// kind classifies violations.
type kind string

const (
	lost         kind = "a record is lost"
	doubled      kind = "a row is doubled"
	wrongRow     kind = "a row is wrong"
	unmasked     kind = "a masked value is readable"
	resurrected  kind = "an erased value is readable"
	falseSuccess kind = "a command reports a false success"
	falseAlarm   kind = "a command reports a false alarm"
	overclaimed  kind = "a table is not complete through its time"
	hiddenDamage kind = "a table with known damage is called healthy"
	falseFinding kind = "a sound table is called damaged"
	refused      kind = "a healthy cluster refuses a request"
	stuck        kind = "work does not finish"
	wasteful     kind = "a node makes needless requests or files"
	crashed      kind = "a process has crashed"
)

// violation is a broken promise of twgd.
type violation struct {
	Kind kind
	Text string
}

func (v *violation) String() string { return string(v.Kind) + ": " + v.Text }

// event is the value of a record.
type event struct {
	ID     int    `json:"id"` // its index in the ledger
	Person string `json:"person"`
	Email  string `json:"email"`
	Qty    int    `json:"qty"`
}

// entry is a record in the producers' ledger.
type entry struct {
	event
	stream string
	sent   time.Time
	copies int // how many rows a table may have, since deduplication passes repeats during faults

	topic     string // empty for HTTP
	partition int32  // in Kafka
	offset    int64  // of its last copy in Kafka, or -1

	// arrived is when the broker or a node had confirmed it to the producer, or else zero.
	arrived time.Time
	// acknowledged is when twgd had answered the request with 200 or committed the offset, or else zero.
	acknowledged time.Time
	// oldest is the oldest revision that its rows may still follow.
	oldest  int
	erasure *erasure // nil unless one selects it
}

// erasure is a request to forget a person.
type erasure struct {
	stream string
	value  string // the person or the address
	where  bool   // it selects by address
	id     string // of the request; empty until a command has reported it
	// mayFail is set if twgd has a documented reason to end the request with exit code 3.
	mayFail  bool
	ended    bool
	complete bool // it has ended with exit code 0
}

// row is what a reader finds in a table.
type row struct {
	id, points    int
	person, email string
	qty, qtyType  string
	file          string
}

// model says which rows the tables may and must have. It knows only what producers and operators have done,
// and which of their requests have succeeded.
type model struct {
	ledger    []*entry
	revisions []settings
	applied   int // the latest revision whose apply has succeeded
	erasures  []*erasure

	// damaged has the tables that an operator has damaged, and that no apply has repaired yet.
	damaged map[table]bool
	// destroyed has the rows that such an accident has removed, until a reader finds them again.
	destroyed map[sighting]bool
	// accepted has the destroyed rows whose loss an operator has accepted, so that no finding remains about them.
	accepted map[sighting]bool
	// irreparable has the tables that were damaged under a retention, until the operator has accepted the loss.
	irreparable map[table]bool
	// accepting counts the operators that are accepting such a loss.
	accepting map[table]int

	accidents   int  // so far
	missedApply bool // a node may have been suspended or cut off during one
	unsettled   bool // a command has failed, and may have left work for the next apply
}

func newModel(topics int, replica format) model {
	return model{revisions: []settings{{Factor: 1, Type: "bigint", Topics: topics, Replica: replica}},
		damaged: map[table]bool{}, destroyed: map[sighting]bool{}, accepted: map[sighting]bool{},
		irreparable: map[table]bool{}, accepting: map[table]int{}}
}

func (m *model) latest() int       { return len(m.revisions) - 1 }
func (m *model) current() settings { return m.revisions[m.latest()] }

// mayHaveExpired reports whether raw may have deleted a record. Operators never change a retention once it is set.
func (m *model) mayHaveExpired(e *entry, now time.Time) bool {
	retain := m.current().Retain
	return retain > 0 && now.Sub(e.sent) >= retain
}

func (m *model) noteDestroyed(t table, rows []row) {
	for _, r := range rows {
		m.destroyed[sighting{t, r.id}] = true
		delete(m.accepted, sighting{t, r.id})
	}
}

// noteAccepted records that an operator has accepted the loss of a table's rows that no repair can restore.
func (m *model) noteAccepted(t table) {
	for _, e := range m.ledger {
		if m.beyondRepair(t, e) {
			m.accepted[sighting{t, e.ID}] = true
		}
	}
}

// beyondRepair reports whether a row was destroyed, and raw may no longer have its record.
func (m *model) beyondRepair(t table, e *entry) bool {
	return m.destroyed[sighting{t, e.ID}] && m.mayHaveExpired(e, time.Now())
}

// awaitsAcceptance reports whether a table lacks rows that no repair can restore, while an operator is accepting that loss.
func (m *model) awaitsAcceptance(t table) bool {
	return m.accepting[t] > 0 && slices.ContainsFunc(m.ledger, func(e *entry) bool { return m.beyondRepair(t, e) })
}

// mayHideAddresses reports whether a row may be older than raw and masked, so that no search by address can judge it.
func (m *model) mayHideAddresses(stream string) bool {
	return slices.ContainsFunc(m.ledger, func(e *entry) bool {
		return e.stream == stream && m.mayHaveExpired(e, time.Now()) && slices.ContainsFunc(m.revisions[e.oldest:], func(s settings) bool { return s.Masked })
	})
}

// confirm records that the apply of a revision has succeeded. Rows that are older than raw may stay as they were.
func (m *model) confirm(revision int, now time.Time) {
	m.applied = max(m.applied, revision)
	for _, e := range m.ledger {
		if !m.mayHaveExpired(e, now) {
			e.oldest = m.applied
		}
	}
}

func (s settings) drops(e *entry) bool { return s.Skip > 0 && e.ID%s.Skip == 0 }

// yields reports whether the query turns a record into this row.
func (s settings) yields(e *entry, r row) bool {
	email := e.Email
	if s.Masked {
		email = "***@example.com"
	}
	return !s.drops(e) && r.person == e.Person && r.email == email && r.qty == fmt.Sprint(e.Qty) && r.points == e.ID*s.Factor
}

// judge returns what is wrong with a row, or nil. Until an apply has succeeded, a row may follow
// the query of one revision and the type of another.
func (m *model) judge(t table, r row) *violation {
	found := func(k kind, detail string) *violation {
		return &violation{k, fmt.Sprintf("%v has %+v, but %s", t, r, detail)}
	}
	if r.id < 0 || r.id >= len(m.ledger) || !t.receives(m.ledger[r.id]) {
		return found(wrongRow, "no such record was sent")
	}
	e := m.ledger[r.id]
	allowed := m.revisions[e.oldest:]
	switch {
	case e.erased():
		return found(resurrected, "the erasure of "+e.erasure.value+" is complete")
	case r.email == e.Email && !slices.ContainsFunc(allowed, func(s settings) bool { return !s.Masked }):
		return found(unmasked, fmt.Sprintf("the mask of revision %d is applied", e.oldest))
	case !slices.ContainsFunc(allowed, func(s settings) bool { return s.yields(e, r) }),
		!slices.ContainsFunc(allowed, func(s settings) bool { return s.Type == r.qtyType }):
		return found(wrongRow, fmt.Sprintf("the record is %+v, and revision %d is applied: %+v", e.event, e.oldest, allowed[0]))
	}
	return nil
}

func (e *entry) erased() bool { return e.erasure != nil && e.erasure.complete }

// needsRow reports whether a record has a row under every revision that it may follow.
func (m *model) needsRow(t table, e *entry) bool {
	return e.erasure == nil && !slices.ContainsFunc(m.revisions[e.oldest:], func(s settings) bool {
		return s.drops(e) || t.Sink == spareSink && !s.Spare
	})
}

// compare returns the first difference between a table and the model, or nil. due reports whether a record must have
// reached the table.
func (m *model) compare(t table, rows []row, due func(*entry) bool) *violation {
	last := map[string]*entry{} // by person
	for _, e := range m.ledger {
		if t.receives(e) {
			last[e.Person] = e
		}
	}
	counts, people := map[int]int{}, map[string]bool{}
	for _, r := range rows {
		if v := m.judge(t, r); v != nil {
			return v
		}
		counts[r.id]++
		newest := last[r.person]
		switch {
		case counts[r.id] > m.ledger[r.id].copies, t.Replica && people[r.person]:
			return &violation{doubled, fmt.Sprintf("%v has %+v once too often", t, r)}
		case t.Replica && newest.erased():
			return &violation{resurrected, fmt.Sprintf("%v has %+v, but the person's last record is erased", t, r)}
		case t.Replica && r.id != newest.ID && newest.erasure == nil && due(newest):
			return &violation{lost, fmt.Sprintf("%v has %+v, but the person's last record is %+v", t, r, newest.event)}
		}
		people[r.person] = true
	}
	for _, e := range m.ledger {
		if t.receives(e) && counts[e.ID] == 0 && (!t.Replica || last[e.Person] == e) && m.needsRow(t, e) && due(e) {
			return &violation{lost, fmt.Sprintf("%v lacks %+v, which was sent on %s", t, e.event, stamp(e.sent))}
		}
	}
	return nil
}
