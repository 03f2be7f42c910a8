package verdicts

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// warmUp is how long a stream that has started is left to catch up.
	warmUp = 15 * time.Minute
	// defaultTimeShare is divided among the streams of a file.
	defaultTimeShare = 0.05
)

// Schedule decides when a stream is audited.
type Schedule struct {
	Stream  string
	Streams []string // all of its file, which share the time
	Every   time.Duration
	Auto    bool // skip idle sinks, and pause after a slow run

	TimeShare float64 // the part of Every that a run may take; 0 for the stream's part of defaultTimeShare
}

// period is the time between slots. It divides Every, and is at most an hour so that a missed run is soon made up.
func (s *Schedule) period() time.Duration {
	return s.Every / ((s.Every + time.Hour - 1) / time.Hour)
}

func (s *Schedule) streams() time.Duration { return time.Duration(max(len(s.Streams), 1)) }

// slot returns the first time after t at which a run may begin. It is the same on all nodes. The slots of a file's
// streams are evenly spaced, and differ from those of other files.
func (s *Schedule) slot(t time.Time) time.Time {
	period, names := s.period(), slices.Sorted(slices.Values(append([]string{s.Stream}, s.Streams...)))
	sum := sha256.Sum256([]byte(names[0]))
	phase := time.Duration(binary.BigEndian.Uint64(sum[:])%uint64(period)) + period/s.streams()*time.Duration(slices.Index(names, s.Stream))
	return t.Add(-phase).Truncate(period).Add(phase + period)
}

func (s *Schedule) timeShare() float64 {
	return cmp.Or(s.TimeShare, defaultTimeShare/float64(s.streams()))
}

// Budget is the time after which a run compares no further spans. A run may take twice as long before Auto pauses.
func (s *Schedule) Budget() time.Duration {
	return max(time.Duration(float64(s.Every)*s.timeShare()).Round(time.Millisecond), 5*time.Second)
}

// passed reports whether d has passed since a time, to the nearest slot. A time from a wrong clock delays nothing.
func (s *Schedule) passed(d time.Duration, since, now time.Time) bool {
	return now.Sub(since).Abs() >= d-s.period()/2
}

func (s *Schedule) due(st *State, now time.Time) bool {
	pause := s.Every
	if s.Auto {
		seconds := min(st.Seconds/(2*s.timeShare()), day.Seconds())
		pause = max(pause, min(day, time.Duration(seconds*float64(time.Second))+s.period()/2))
	}
	running := st.Ended.Before(st.Attempted) && !s.passed(s.period(), st.Attempted, now) // on a node that shares no leases
	return !running && s.passed(pause, st.Scheduled, now)
}

func (s *Schedule) idle(v Verdict, input string, now time.Time) bool {
	return s.Auto && v.Settled && v.Input == input && !s.passed(day, v.At, now)
}
