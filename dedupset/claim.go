package dedupset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

var errNoTurn = errors.New("timed out waiting for a request slot")

// claim sends the parts concurrently. The first failure cancels the others, because the answer for
// only some of the parts is useless.
func (f *Filter) claim(ctx context.Context, key *[32]byte, parts [][][24]byte) ([]Held, *Unavailable) {
	if len(parts) == 1 {
		return f.send(ctx, key, parts[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make([][]Held, len(parts))
	var first struct {
		sync.Once
		un *Unavailable
	}
	var all sync.WaitGroup
	for i, part := range parts {
		all.Go(func() {
			held, un := f.send(ctx, key, part)
			if un != nil {
				first.Do(func() { first.un = un })
				cancel()
			}
			answers[i] = held
		})
	}
	all.Wait()
	if first.un != nil {
		return nil, first.un
	}
	return join(parts, answers), nil
}

// join joins the answers of the parts.
func join(parts [][][24]byte, answers [][]Held) (out []Held) {
	before := 0
	for i, held := range answers {
		for _, h := range held {
			out = append(out, Held{Row: before + h.Row, By: h.By})
		}
		before += len(parts[i])
	}
	return out
}

// send claims one part when a slot is free. If the set is not declared, or was declared with
// another key, send declares it and tries once more.
func (f *Filter) send(ctx context.Context, key *[32]byte, rows [][24]byte) ([]Held, *Unavailable) {
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	case <-ctx.Done():
		return nil, &Unavailable{Reason: ReasonTimeout, Err: errNoTurn, silent: true}
	}
	check := checkOf(key)
	cmd, err := Claim(f.o.Stream, check, rows)
	if err != nil {
		return nil, &Unavailable{Reason: ReasonRefused, Err: err}
	}
	for again := false; ; again = true {
		round, un := f.declare(ctx, key, check)
		if un != nil {
			return nil, un
		}
		held, code, un := f.ask(ctx, cmd, len(rows))
		switch {
		case un != nil:
			return nil, un
		case code == OK:
			return held, nil
		case code != Undeclared || again:
			return nil, &Unavailable{Reason: ReasonRefused, Err: fmt.Errorf("the dedup set returned %v", code)}
		}
		f.undeclared(round)
	}
}

// ask sends a claim.
func (f *Filter) ask(ctx context.Context, cmd []byte, rows int) ([]Held, Code, *Unavailable) {
	sent := time.Now()
	reply, un := f.propose(ctx, cmd)
	if un != nil {
		return nil, 0, un
	}
	held, code, err := ParseReply(reply, rows)
	if err != nil {
		return nil, 0, &Unavailable{Reason: ReasonRefused, Err: err}
	}
	if len(held) > 0 {
		un = f.confirm(ctx, sent)
	}
	return held, code, un
}

// propose sends a command. If the slot came late in the call, a timeout does not count as a failure
// of the cluster.
func (f *Filter) propose(ctx context.Context, cmd []byte) ([]byte, *Unavailable) {
	end, limited := ctx.Deadline()
	late := limited && time.Until(end) < f.o.Timeout/2
	reply, err := f.o.Proposer.Propose(ctx, cmd)
	if err != nil {
		un := unavailable(ctx, err)
		un.silent = un.Reason == ReasonTimeout && late
		return nil, un
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.answered = time.Now()
	return reply, nil
}

// unavailable maps an error of the Proposer to its reason.
func unavailable(ctx context.Context, err error) *Unavailable {
	switch {
	case errors.Is(err, ErrNoLeader):
		return &Unavailable{Reason: ReasonNoLeader, Err: err}
	case ctx.Err() != nil:
		return &Unavailable{Reason: ReasonTimeout, Err: err}
	}
	return &Unavailable{Reason: ReasonRefused, Err: err}
}

// declare declares the set with the key, unless this process has done so already, and returns the
// number of the declaration. It first fetches the key again. A node that was away may have the key
// of a former cluster, and must not take the set from the nodes with the right key.
func (f *Filter) declare(ctx context.Context, key *[32]byte, check [8]byte) (round uint64, un *Unavailable) {
	if round, ok := f.isDeclared(check); ok {
		return round, nil
	}
	select {
	case f.declaring <- struct{}{}:
		defer func() { <-f.declaring }()
	case <-ctx.Done():
		return 0, &Unavailable{Reason: ReasonTimeout, Err: errNoTurn, silent: true}
	}
	if round, ok := f.isDeclared(check); ok {
		return round, nil
	}
	now, un := f.fetch(ctx)
	if un != nil {
		return 0, un
	}
	if now != *key {
		return 0, &Unavailable{Reason: ReasonKey, Err: errors.New("the content hash key differs from the cluster's"), silent: true}
	}
	return f.proposeSet(ctx, check)
}

func (f *Filter) isDeclared(check [8]byte) (round uint64, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.round, f.mu.declared != nil && *f.mu.declared == check
}

// undeclared records that the set was missing, after the declaration with that number.
func (f *Filter) undeclared(round uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.round == round {
		f.mu.declared = nil
	}
}

// fetch fetches the key and caches it.
func (f *Filter) fetch(ctx context.Context) ([32]byte, *Unavailable) {
	key, err := f.o.Key(ctx)
	if err != nil {
		return key, &Unavailable{Reason: ReasonKey, Err: err}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.key = &key
	return key, nil
}

// proposeSet sends the declaration of the set.
func (f *Filter) proposeSet(ctx context.Context, check [8]byte) (round uint64, un *Unavailable) {
	reply, un := f.propose(ctx, Declare(f.o.Stream, check, f.o.Window, f.o.Entries))
	if un != nil {
		return 0, un
	}
	now, before, code, err := ParseDeclared(reply)
	if err == nil && code != OK {
		err = fmt.Errorf("cannot create the dedup set for %s: %v", f.o.Stream, code)
	}
	if err != nil {
		return 0, &Unavailable{Reason: ReasonRefused, Err: err}
	}
	f.compare(now, before)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.declared = &check
	f.mu.round++
	return f.mu.round, nil
}

// compare logs once that another node had declared the set with other terms. The last declaration
// applies.
func (f *Filter) compare(now, before Terms) {
	f.mu.Lock()
	say := !f.mu.warned && before != (Terms{}) && before != now
	f.mu.warned = f.mu.warned || say
	f.mu.Unlock()
	if say {
		f.o.Log.Info("dedup window or max_entries changed; if nodes are configured differently, the last one to start wins",
			"window", now.Window, "max_entries", now.Entries, "window_before", before.Window, "max_entries_before", before.Entries)
	}
}

// sifted holds the rows of one call with each content only once. Equal contents in one call need no
// answer from the cluster, and if they were sent in two commands, these could arrive in the wrong
// order.
type sifted struct {
	rows   [][24]byte // first row of each content, in order
	of     []int32    // for each row of the call, the index of its content in rows
	copies int        // number of rows that repeat a content
	table  []int32    // index in rows plus one; 0 means free
}

var siftedPool = sync.Pool{New: func() any { return new(sifted) }}

// dedupeRows finds equal contents with a hash table with linear probing. Content hashes are keyed,
// so records cannot be crafted to collide. The result is from siftedPool.
func dedupeRows(rows [][24]byte) *sifted {
	size := 64
	for size < 2*len(rows) {
		size *= 2
	}
	s := siftedPool.Get().(*sifted)
	at := slices.Grow(s.table[:0], size)[:size]
	clear(at)
	*s = sifted{rows: slices.Grow(s.rows[:0], len(rows)), of: slices.Grow(s.of[:0], len(rows))[:len(rows)], table: at}
	for i := range rows {
		h := int(binary.LittleEndian.Uint64(rows[i][:8])) & (size - 1)
		for at[h] != 0 && [16]byte(s.rows[at[h]-1][:16]) != [16]byte(rows[i][:16]) {
			h = (h + 1) & (size - 1)
		}
		if at[h] == 0 {
			s.rows = append(s.rows, rows[i])
			at[h] = int32(len(s.rows))
		} else {
			s.copies++
		}
		s.of[i] = at[h] - 1
	}
	return s
}

// parts splits the contents into as few parts as possible, of about equal size and at most most
// each.
func (s *sifted) parts(most int) (out [][][24]byte) {
	pieces := (len(s.rows) + most - 1) / most
	for i := range pieces {
		out = append(out, s.rows[i*len(s.rows)/pieces:(i+1)*len(s.rows)/pieces])
	}
	return out
}

// verdict converts the set's answer about contents into one about rows, in ascending order. held is
// ordered by index in rows.
//
// If another record holds a content, all rows with it are duplicates, except a row of that record
// itself. If the content was free, its first row holds it, and the others are duplicates of that
// row unless they are the same record.
func (s *sifted) verdict(rows [][24]byte, held []Held) []Held {
	if s.copies == 0 {
		return held // indexes and rows are the same
	}
	by := make([]*Held, len(s.rows))
	for i := range held {
		by[held[i].Row] = &held[i]
	}
	var out []Held
	for i := range rows {
		place, tail := s.of[i], [8]byte(rows[i][16:])
		holder := [8]byte(s.rows[place][16:])
		if by[place] != nil {
			holder = by[place].By
		}
		if tail != holder {
			out = append(out, Held{Row: i, By: holder})
		}
	}
	return out
}
