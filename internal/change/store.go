package change

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Store has the objects of one stream beside raw.
type Store struct {
	Bucket objstore.Bucket
	Stream string
}

// State is what is stored about one sink.
type State struct {
	Written  []Settings // all with which it may have rows
	Begun    *Edit      // of an apply that has not finished
	Kept     bool       // an apply has left rows as they were
	Remains  Remains
	Findings []Finding
	Retain   time.Duration // the accepted period of the option retain, or 0
	Corrupt  []string      // the keys of objects that cannot be read
}

// object is the form of all stored objects. Each has one of the fields after Version.
type object struct {
	Version  int       `json:"version"`
	Settings Settings  `json:"settings,omitzero"`
	Edit     *Edit     `json:"edit,omitempty"`
	Kept     bool      `json:"kept,omitempty"`
	Remains  *Remains  `json:"remains,omitempty"`
	Cohorts  *Cohorts  `json:"cohorts,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
	Place    string    `json:"place,omitempty"`
	Retain   int64     `json:"retain_ms,omitempty"`
}

const (
	version = 1

	stepName     = "step.json"
	keptName     = "kept.json"
	remainsName  = "remains.json"
	findingsName = "findings.json"
)

// folder returns that of a sink, or that of raw for "".
func (s Store) folder(sink string) string {
	if sink == WholeStream {
		return s.Stream + "/_changes/" + WholeStream + "/"
	}
	if sink == "" {
		return s.Stream + "/_changes/raw/"
	}
	return s.Stream + "/_changes/sinks/" + sink + "/"
}

func (s Store) settingsKey(sink string, settings Settings) string {
	return s.folder(sink) + settings.Digest() + ".json"
}

// Load returns the state of the sinks in configured, and that of raw under "". If nothing was edited, it takes one request.
func (s Store) Load(ctx context.Context, configured map[string]Settings) (map[string]State, error) {
	entries, err := s.Bucket.List(ctx, s.Stream+"/_changes/", "", 0)
	if err != nil {
		return nil, fmt.Errorf("listing the settings of the sinks: %w", err)
	}
	states := map[string]State{}
	for _, e := range entries {
		sink := path.Base(path.Dir(e.Key))
		if strings.HasPrefix(e.Key, s.folder("")) {
			sink = ""
		} else if name, ok := strings.CutPrefix(e.Key, s.retainFolder()); ok {
			sink = strings.TrimSuffix(name, ".json")
		} else if configured[sink] == nil || path.Base(e.Key) == cohortsName { // only rewrites and erasures need the cohorts
			continue
		}
		state := states[sink]
		switch e.Key {
		case s.settingsKey(sink, configured[sink]):
			state.Written = append(state.Written, configured[sink])
		case s.retainKey(sink):
			state.Retain, err = s.AcceptedRetention(ctx, sink)
		default:
			err = s.read(ctx, e.Key, &state)
		}
		if err != nil {
			return nil, err
		}
		states[sink] = state
	}
	return states, nil
}

// read adds an object to a state, if it exists.
func (s Store) read(ctx context.Context, key string, into *State) error {
	body, err := s.Bucket.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var o object
	switch err := json.Unmarshal(body, &o); {
	case o.Version > version:
		return fmt.Errorf("%s needs a newer version of twgd", key)
	case err != nil || o.Version != version:
		into.Corrupt = append(into.Corrupt, key)
	case o.Settings != nil:
		into.Written = append(into.Written, o.Settings)
	case o.Remains != nil:
		into.Remains = *o.Remains
	case o.Retain > 0:
		into.Retain = time.Duration(o.Retain) * time.Millisecond
	case o.Edit != nil:
		into.Begun = o.Edit
	default:
		into.Kept, into.Findings = into.Kept || o.Kept, append(into.Findings, o.Findings...)
	}
	return nil
}

func (s Store) write(ctx context.Context, key string, o object) error {
	o.Version = version
	body, err := json.Marshal(o)
	if err == nil {
		err = s.Bucket.Replace(ctx, key, append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("storing %s: %w", key, err)
	}
	return nil
}

// Record notes that a sink is about to get rows with these settings.
func (s Store) Record(ctx context.Context, sink string, settings Settings) error {
	return s.write(ctx, s.settingsKey(sink, settings), object{Settings: settings})
}

// Begin stores an edit before any part of it is applied.
func (s Store) Begin(ctx context.Context, sink string, e Edit) error {
	return s.write(ctx, s.folder(sink)+stepName, object{Edit: &e})
}

// SetRemains stores what applies have left in the rows of a sink.
func (s Store) SetRemains(ctx context.Context, sink string, r Remains) error {
	key := s.folder(sink) + remainsName
	if len(r.Edits)+len(r.Columns) == 0 {
		return s.Bucket.Delete(ctx, key)
	}
	return s.write(ctx, key, object{Remains: &r})
}

// Settle records that no edit of a sink is pending. kept says that some rows were left as they are.
func (s Store) Settle(ctx context.Context, sink string, settings Settings, kept bool) error {
	folder := s.folder(sink)
	stay := []string{s.settingsKey(sink, settings), folder + findingsName, folder + remainsName, folder + cohortsName}
	err := s.Record(ctx, sink, settings)
	if err == nil && kept {
		stay = append(stay, folder+keptName)
		err = s.write(ctx, folder+keptName, object{Kept: true})
	}
	if err != nil {
		return err
	}
	entries, err := s.Bucket.List(ctx, folder, "", 0)
	for i := 0; err == nil && i < len(entries); i++ { // the step is the last one
		if !slices.Contains(stay, entries[i].Key) {
			err = s.Bucket.Delete(ctx, entries[i].Key)
		}
	}
	return err
}

// Findings returns those that are stored for the plans of a sink. A corrupt object has none.
func (s Store) Findings(ctx context.Context, sink string) ([]Finding, error) {
	var state State
	err := s.read(ctx, s.folder(sink)+findingsName, &state)
	return state.Findings, err
}

// UpdateFindings removes the outdated findings of a sink, or of raw for "", and adds others. It writes nothing if
// nothing changes.
func (s Store) UpdateFindings(ctx context.Context, sink string, outdated func(Finding) bool, add []Finding) error {
	var old State
	key := s.folder(sink) + findingsName
	if err := s.read(ctx, key, &old); err != nil {
		return err
	}
	rest := slices.DeleteFunc(slices.Clone(old.Findings), func(f Finding) bool { return outdated(f) || slices.ContainsFunc(add, f.repeats) })
	switch {
	case len(add)+len(old.Corrupt) == 0 && len(rest) == len(old.Findings):
		return nil
	case len(add)+len(rest) == 0:
		return s.Bucket.Delete(ctx, key)
	}
	return s.write(ctx, key, object{Findings: append(rest, add...)})
}
