// Package verdicts schedules the background audit of a stream, and stores its results beside raw.
//
// Every node runs a Worker for each stream. The one that gets the lease audits, and the others read its verdicts.
// `twgd audit` adds its own with Record.
// docs/internals/formats/verdicts.md describes the stored objects.
package verdicts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// The states of a verdict.
const (
	Verified   = "verified"
	Unverified = "unverified"
	Failed     = "failed"
)

// Raw stands for raw and the source in place of a sink's id.
const Raw = ""

// Verdict is the last result for one sink.
type Verdict struct {
	State      string    `json:"state"`
	At         time.Time `json:"at"` // when the audit began
	Share      float64   `json:"share"`
	Findings   int       `json:"findings,omitempty"`
	Foreign    int64     `json:"foreign,omitempty"` // rows and files that twgd did not write
	Reason     string    `json:"reason,omitempty"`  // the first finding, or why the sink is unverified
	Repairable bool      `json:"repairable,omitempty"`
	Obstacle   string    `json:"obstacle,omitempty"` // why nodes do not repair it

	// Entry is the number of an entry of the log of findings that reflects the audit. It is nil if that was not stored.
	Entry *int64 `json:"logged,omitempty"`
	// Faults counts the findings of kinds that the log does not have.
	Faults int `json:"faults,omitempty"`

	CompletePass time.Time `json:"complete_pass,omitzero"` // as in audit.SinkVerdict

	Suspect bool   `json:"suspect,omitempty"` // it has failed, and has not been verified since
	Input   string `json:"input,omitempty"`   // a digest of the ends of raw, or see Command
	Settled bool   `json:"settled,omitempty"` // another audit of the same input would verify nothing new

	Pace Pace `json:"pace,omitzero"` // zero unless the last background audit has passed
}

// State is what the nodes share about the audits of a stream.
type State struct {
	Version   int                `json:"version"`
	Attempted time.Time          `json:"attempted"` // when the last run began
	Ended     time.Time          `json:"ended"`     // before Attempted if that run has not ended
	Scheduled time.Time          `json:"scheduled"` // when the last scheduled run that has ended began
	Seconds   float64            `json:"seconds"`   // how long that took
	Sinks     map[string]Verdict `json:"sinks"`
}

// mayHaveCrashed reports whether the last run may have ended the predecessor of a process, for example by exhausting its
// memory. A run that began after the process had started was only interrupted, such as by a reload or an apply.
func (st *State) mayHaveCrashed(processStart time.Time) bool {
	return st.Ended.Before(st.Attempted) && !st.Attempted.After(processStart)
}

const version = 1

func stateKey(stream string) string { return stream + "/_audit/verdicts.json" }

// verdictOf returns what a report says about a sink or Raw.
func verdictOf(r *audit.Report, sink string) Verdict {
	v := Verdict{State: Unverified, Reason: "the sink is paused"} // no other is left out of a report
	for _, k := range r.Sinks {
		if k.Name != sink {
			continue
		}
		v.Share, v.Foreign, v.Reason = k.Share, k.ForeignRows+k.ForeignFiles, k.Reason
		v.CompletePass = k.CompletePass
		switch {
		case k.Verdict != audit.Accounted:
		case k.Share == 0 && k.Offsets == 0:
			v.Reason = "the sink has not written any of raw's records"
		case k.Share == 0:
			v.Reason = "no row was compared"
		default:
			v.State = Verified
		}
	}
	if sink == Raw {
		v = Verdict{State: Verified}
		for _, f := range r.Unchecked {
			if f.Sink == Raw {
				v = Verdict{State: Unverified, Reason: f.Text}
			}
		}
	}
	for _, f := range r.Findings {
		if f.Sink != sink {
			continue
		}
		if v.Findings == 0 {
			v.State, v.Reason = Failed, f.Text
		}
		v.Findings++
		if isFault(f) {
			v.Faults++
		}
		v.Repairable = v.Repairable || f.Remedy != ""
	}
	return v
}

// then returns the verdict after another audit. One that has compared nothing cannot withdraw a failure.
func (v Verdict) then(next Verdict, compared bool) Verdict {
	if v.State == Failed && next.State == Unverified && !compared && !(v.OnlyLogged() && next.Entry != nil) {
		v.Settled = false
		return v
	}
	next.Suspect = next.State == Failed || v.Suspect && next.State == Unverified
	if next.State == Unverified {
		next.Obstacle = v.Obstacle
	}
	next.Settled = next.State == Verified && next.Share == 1 || next.Input == v.Input && next.State == v.State && next.Share <= v.Share
	return next
}

// isFault reports whether only the verdict has a finding.
func isFault(f audit.Finding) bool { return !change.IsLogged(f.Kind) && f.Kind != change.Unrepaired }

// HasUnloggedDamage reports whether the audit has found rows that need a repair, of which the log of findings may not know.
func (v Verdict) HasUnloggedDamage() bool { return v.State == Failed && v.Repairable && v.Entry == nil }

// OnlyLogged reports whether the audit has failed only because of findings that are in the log. The failure ends with them.
func (v Verdict) OnlyLogged() bool { return v.State == Failed && v.Entry != nil && v.Faults == 0 }

// Last returns the stored verdict of a sink, or the zero value.
func Last(ctx context.Context, b objstore.Bucket, stream, sink string) (Verdict, error) {
	st, err := read[State](ctx, b, stateKey(stream))
	return st.Sinks[sink], err
}

// read returns the zero value for a missing or corrupt object, which the next audit replaces.
func read[T any](ctx context.Context, b objstore.Bucket, key string) (zero T, _ error) {
	body, err := b.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return zero, nil
	} else if err != nil {
		return zero, err
	}
	var head struct{ Version int }
	if json.Unmarshal(body, &head) == nil && head.Version > version {
		return zero, fmt.Errorf("%s needs a newer version of twgd", key)
	}
	var value T
	if head.Version != version || json.Unmarshal(body, &value) != nil {
		return zero, nil
	}
	return value, nil
}

func write(ctx context.Context, b objstore.Bucket, key string, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return b.Replace(ctx, key, append(body, '\n'))
}
