// Package control coordinates a change with the nodes of a stream through objects beside raw, so that it needs
// neither a quorum nor a connection to them.
//
// A State says who is changing the stream, what was applied, and which runs of the stream may still write. Each node
// follows it in a Session, and answers with its Presence. docs/internals/formats/control.md describes the objects.
package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/entries"
	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
)

const version = 1

// State is one entry of a stream's control log.
type State struct {
	Version int   `json:"version"`
	Number  int64 `json:"-"` // from 1 on; 0 if there is no entry yet

	Holder    *Holder  `json:"holder,omitempty"`
	Request   *Request `json:"request,omitempty"`   // nil unless a confirmed apply is unfinished
	Confirmed string   `json:"confirmed,omitempty"` // the digest of the files of the last confirmed apply

	Restart int64 `json:"restart,omitempty"` // a run that opened before this entry must restart
	Fence   int64 `json:"fence,omitempty"`   // a run that opened before this entry must not commit

	Sinks map[string]Revisions `json:"sinks,omitempty"`
}

// Request is a confirmed apply. It has no steps, because its executor plans again.
type Request struct {
	Range       period.Range `json:"range,omitzero"`
	NewRowsOnly bool         `json:"new_rows_only,omitempty"`
	Partial     bool         `json:"partial,omitempty"`
	AllowLoss   bool         `json:"allow_loss,omitempty"`
	Losses      []string     `json:"losses,omitempty"` // a digest of each that was accepted
	// Repair is set if no user has made the request. Any node then rewrites these sinks, and applies no edit.
	Repair []string `json:"repair,omitempty"`

	Reload   bool      `json:"reload,omitempty"`   // nodes are to load the confirmed files
	Again    bool      `json:"again,omitempty"`    // rows were committed late, so it must be planned once more
	Attempts int       `json:"attempts,omitempty"` // of nodes
	RetryAt  time.Time `json:"retry_at,omitzero"`  // of the next one
	Stopped  bool      `json:"stopped,omitempty"`  // only a user can continue it
}

// Store has the objects of one stream.
type Store struct {
	Bucket objstore.Bucket
	Stream string
}

func (s Store) logFolder() string { return s.Stream + "/_rebuild/control/" }

func (s Store) log() entries.Log { return entries.Log{Bucket: s.Bucket, Folder: s.logFolder()} }

func (s Store) entryKey(number int64) string { return s.log().Key(number) }

// Load returns the newest state. A corrupt entry changes nothing of the one before it.
func (s Store) Load(ctx context.Context) (State, error) {
	newest, err := s.log().Newest(ctx)
	for number := newest; err == nil && number > 0; number-- {
		var state State
		state, err = read[State](ctx, s, s.entryKey(number))
		if state.Version == version {
			state.Number = newest
			return state, nil
		}
	}
	return State{Number: newest}, err
}

// Refresh is Load for a caller that knows an earlier state. If nothing has changed, it takes one read.
func (s Store) Refresh(ctx context.Context, known State) (State, error) {
	grown, err := s.log().Has(ctx, known.Number+1)
	if !grown || err != nil {
		return known, err
	}
	return s.Load(ctx)
}

// Update adds an entry, unless edit fails or changes nothing. edit gets the newest state with the next number. It is
// called again if another writer was faster, and may then see its own result.
func (s Store) Update(ctx context.Context, edit func(*State) error) (State, error) {
	for {
		state, err := s.Load(ctx)
		if err != nil {
			return state, err
		}
		state.Version = version
		before := encode(state)
		state.Number++
		if err := edit(&state); err != nil || bytes.Equal(before, encode(state)) {
			state.Number--
			return state, err
		}
		err = s.Bucket.Create(ctx, s.entryKey(state.Number), encode(state))
		if !errors.Is(err, objstore.ErrExists) {
			return state, err
		}
	}
}

// ReportLate records that a sink may have got outdated rows after an apply, and asks the nodes to rewrite it.
func (s Store) ReportLate(ctx context.Context, sink string) error {
	finding := change.Finding{Kind: "value", Sink: sink, Depth: change.Values, Detector: change.AnApply, At: time.Now().UTC()}
	log := standing.Store{Bucket: s.Bucket, Stream: s.Stream, Sinks: []string{sink}}
	if _, err := log.Record(ctx, standing.Check{Found: []change.Finding{finding}}); err != nil {
		return err
	}
	_, err := s.Update(ctx, func(state *State) error {
		q := cmp.Or(state.Request, &Request{Repair: []string{sink}})
		if q.Repair != nil && !slices.Contains(q.Repair, sink) {
			q.Repair = append(q.Repair, sink)
		}
		q.Again = true
		state.Request = q
		return nil
	})
	return err
}

type object interface{ State | Presence | Heartbeat }

func encode[T object](o T) []byte {
	body, _ := json.Marshal(o) // these types cannot fail
	return append(body, '\n')
}

// read returns the zero value for an object that is missing or corrupt.
func read[T object](ctx context.Context, s Store, key string) (none T, _ error) {
	body, err := s.Bucket.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	var header struct{ Version int }
	if json.Unmarshal(body, &header) == nil && header.Version > version {
		return none, fmt.Errorf("%s needs a newer version of twgd", key)
	}
	var o T
	if json.Unmarshal(body, &o) != nil {
		return none, nil
	}
	return o, nil
}
