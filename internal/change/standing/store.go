package standing

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/entries"
	"github.com/stream-arrow/twgd/internal/objstore"
)

const version = 1

// Store has the log of one stream. Entries are created and never replaced or deleted, because buckets cannot replace
// an object conditionally, and a suspended writer would reuse the number of a deleted one.
type Store struct {
	Bucket objstore.Bucket
	Stream string
	Sinks  []string // the ids of the configured ones
}

// Folder returns the folder of the entries, which is also the topic of notices about them.
func (s Store) Folder() string { return s.Stream + "/_standing/" }

func (s Store) log() entries.Log { return entries.Log{Bucket: s.Bucket, Folder: s.Folder()} }

// copies returns the objects from which releases before 0.7.0 read findings.
func (s Store) copies() change.Store { return change.Store{Bucket: s.Bucket, Stream: s.Stream} }

// Load returns the newest state, together with the findings that earlier releases have stored.
func (s Store) Load(ctx context.Context) (State, error) {
	state, err := s.loadLog(ctx)
	if err != nil {
		return State{}, fmt.Errorf("reading the findings: %w", err)
	}
	logged := map[change.Subject]bool{}
	for _, f := range state.Findings {
		logged[f.Subject()] = true
	}
	for _, sink := range s.Sinks {
		stored, err := s.copies().Findings(ctx, sink)
		if err != nil {
			return State{}, fmt.Errorf("reading the findings: %w", err)
		}
		for _, f := range stored {
			if f.Entry == 0 && !logged[f.Subject()] { // the others are copies, which may be outdated
				state.Findings = append(state.Findings, f)
			}
		}
	}
	return state, nil
}

// loadLog returns the newest entry. If that is corrupt, it returns the one before with a finding for each sink.
func (s Store) loadLog(ctx context.Context) (state State, _ error) {
	newest, err := s.log().Newest(ctx)
	if err != nil {
		return state, err
	}
	number := newest
	for ; number > 0; number-- {
		state, err = s.read(ctx, number)
		if err != nil || state.Version == version {
			break
		}
	}
	if number < newest {
		var found []change.Finding
		for _, sink := range s.Sinks {
			found = append(found, change.Finding{Kind: change.LogCorrupt, Sink: sink, Depth: change.Values})
		}
		state = state.After(Check{Found: found})
	}
	state.Number = newest
	return state, err
}

// read returns the zero value for an entry that is missing or corrupt.
func (s Store) read(ctx context.Context, number int64) (State, error) {
	key := s.log().Key(number)
	body, err := s.Bucket.Read(ctx, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return State{}, err
	}
	var header struct{ Version int }
	if json.Unmarshal(body, &header) == nil && header.Version > version {
		return State{}, fmt.Errorf("%s needs a newer version of twgd", key)
	}
	var state State
	if header.Version != version || json.Unmarshal(body, &state) != nil {
		return State{}, nil
	}
	return state, nil
}

// Refresh is Load for a caller that knows an earlier state. If the log has not grown, it takes one read.
func (s Store) Refresh(ctx context.Context, known State) (State, error) {
	grown, err := s.log().Has(ctx, known.Number+1)
	if err != nil {
		return known, fmt.Errorf("reading the findings: %w", err)
	}
	// An earlier release ends its own findings without an entry.
	if !grown && !slices.ContainsFunc(known.Findings, func(f change.Finding) bool { return f.Entry == 0 }) {
		return known, nil
	}
	return s.Load(ctx)
}

// Record stores the result of a check, and returns the new state. It writes nothing if nothing changes.
func (s Store) Record(ctx context.Context, c Check) (State, error) {
	return s.update(ctx, func(state State) State { return state.After(c) })
}

// Accept ends the effect of the selected open findings, and returns them.
func (s Store) Accept(ctx context.Context, selected func(change.Finding) bool) (accepted []change.Finding, _ error) {
	_, err := s.update(ctx, func(state State) (next State) {
		next, accepted = state.accepting(selected, time.Now())
		return next
	})
	return accepted, err
}

// update adds an entry with the result of edit, which is called again if another writer was faster. Findings of earlier
// releases thereby enter the log.
func (s Store) update(ctx context.Context, edit func(State) State) (State, error) {
	for {
		state, err := s.Load(ctx)
		if err != nil {
			return state, err
		}
		next := edit(state)
		next.Version, state.Version = version, version
		isNew := func(f change.Finding) bool { return f.Entry == 0 }
		if bytes.Equal(encode(state), encode(next)) && !slices.ContainsFunc(next.Findings, isNew) {
			return state, nil
		}
		next.Number++
		for i, f := range next.Findings {
			if isNew(f) {
				next.Findings[i].Entry = next.Number
			}
		}
		err = s.Bucket.Create(ctx, s.log().Key(next.Number), encode(next))
		if errors.Is(err, objstore.ErrExists) {
			continue
		}
		if err != nil {
			return state, fmt.Errorf("storing the findings: %w", err)
		}
		return next, s.copyForEarlierReleases(ctx, state, next)
	}
}

// copyForEarlierReleases gives each sink's findings.json the open findings that a rewrite repairs.
func (s Store) copyForEarlierReleases(ctx context.Context, before, after State) (failures error) {
	known := map[change.Subject]bool{}
	for _, f := range before.Findings {
		known[f.Subject()] = true
	}
	outdated := func(f change.Finding) bool { return f.Entry > 0 || known[f.Subject()] }
	for _, sink := range s.Sinks {
		was, now := before.Repairable(sink), after.Repairable(sink)
		if !slices.EqualFunc(was, now, func(a, b change.Finding) bool { return reportOf(a) == reportOf(b) }) {
			failures = errors.Join(failures, s.copies().UpdateFindings(ctx, sink, outdated, now))
		}
	}
	return failures
}

func encode(s State) []byte {
	body, _ := json.Marshal(s) // this type cannot fail
	return append(body, '\n')
}
