package pipeline

import (
	"time"

	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// Tune applies new limits while the stream runs: its budget, when commits are made to raw, and how
// much and for how long each lane holds, and when it commits. All else of the configuration must be
// as before. It returns false, and has changed nothing, if the stream is not open.
func (s *Stream) Tune(to *Config) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil || s.ended.reason != "" {
		return false
	}
	s.budget, s.sinks = int64(to.Budget), to.Sinks
	s.open.intake.loop.SetFlush(intake.Flush(to.flush()), s.budget)
	s.applyShare()
	return true
}

// flush returns when a commit to raw is made.
func (c *Config) flush() Flush {
	f := c.Raw.Flush
	if c.Sole() { // the lane gathers the rows
		return Flush{Bytes: 1 << 20, Records: f.Records}
	}
	if c.perRecord() { // records that arrive during a commit share the next one
		f.Age = 0
	}
	return Flush{Bytes: int64(f.Bytes), Records: f.Records, Age: time.Duration(f.Age)}
}

// limits returns those of the sink's lane.
func (c *SinkConfig) limits() lane.Limits {
	return lane.Limits{Roll: c.Options.CommitAt(), Queue: int64(c.Queue), MaxRecord: int64(c.MaxRecord), Deadline: time.Duration(c.Deadline)}
}
