package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// FlowControl connects a stream to the flow control of its node.
type FlowControl struct {
	Settings flow.Settings
	Memory   func() float64 // fraction of the node's memory limit in use
	Exit     func(error)    // stops the node because the stream is stuck
}

// flowState is what flow control knows about a stream.
type flowState struct {
	machine     flow.Machine
	watchdog    flow.Watchdog
	load        flow.Load
	transitions int64
}

func (f flowState) next(c *flow.Settings, s flow.Sample) flowState {
	m := f.machine.Next(c, s)
	return flowState{m, f.watchdog.Next(c, s), f.load.Next(s, m), f.transitions + int64(btoi(m.State != f.machine.State))}
}

const flowInterval = 500 * time.Millisecond

// regulate samples the stream and throttles it until ctx ends.
func (s *Stream) regulate(ctx context.Context, o *openStream) {
	for retry.Sleep(ctx, flowInterval) == nil {
		sample, ok := o.intake.loop.Sample(ctx)
		if !ok {
			return
		}
		// Sinks matter only to the watchdog, and only at high memory.
		if sample.Memory = s.opt.Flow.Memory(); sample.Memory >= s.opt.Flow.Settings.MemoryDegraded {
			sample.SinkBusy = o.slowestSink() != ""
		}
		was, is := s.observe(sample)
		if was.machine.Paused || is.machine.Paused {
			o.intake.loop.Throttle(ctx, is.machine.Paused)
		}
		s.logTransition(was.machine, is.machine, sample)
		if is.watchdog.Alarm != was.watchdog.Alarm {
			s.raise(is.watchdog)
		}
	}
}

// observe advances the state, and applies the sizes that follow from it.
func (s *Stream) observe(sample flow.Sample) (was, is flowState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.opt.Flow.Settings
	was, s.flow = s.flow, s.flow.next(c, sample)
	if m := s.flow.machine; m.BudgetShare(c) != was.machine.BudgetShare(c) || m.QueueShare() != was.machine.QueueShare() {
		s.applyShare()
	}
	return was, s.flow
}

func (s *Stream) logTransition(was, is flow.Machine, sample flow.Sample) {
	switch {
	case is.State > was.State:
		s.log.Warn("intake throttled", "state", is.State.String(), "reason", string(is.Cause),
			"memory_percent", int(100*sample.Memory), "buffers_percent", int(100*sample.Buffers))
	case is.State < was.State:
		s.log.Info("intake throttling eased", "state", is.State.String(), "event", true)
	}
}

// raise acts on a changed alarm.
func (s *Stream) raise(w flow.Watchdog) {
	switch w.Alarm {
	case flow.Quiet:
		s.log.Info("stream is no longer stuck", "event", true)
	case flow.Warn:
		s.log.Warn("stream is stuck; /live will fail if this continues", "error", s.stuckError(w))
	case flow.FailLiveness:
		s.log.Error("stream is stuck; /live is failing, and the node will exit if this continues", "error", s.stuckError(w))
	case flow.Exit:
		s.opt.Flow.Exit(s.stuckError(w))
	}
}

const stuckReason = "input is pending but nothing is read, and memory use is near the limit"

func (s *Stream) stuckError(w flow.Watchdog) error {
	return fmt.Errorf("stream %s is stuck for %s: %s; raise the memory limit if this recurs", s.cfg.Name, w.Stalled.Round(time.Second), stuckReason)
}

func (s *Stream) flowNow() flowState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flow
}

// SetScale scales the stream's budget and sink queues to fit the node's memory limit. The scale is
// above 0. Above 1, it applies only to the sizes that the configuration file leaves unset. It may be called
// at any time, but row groups and the quarantine keep the size that they were opened with.
func (s *Stream) SetScale(scale float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scale = scale
	s.applyShare()
}

// scaled returns the part of a configured size that fits the node's memory limit.
func (s *Stream) scaled(size config.Size) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return flow.Scaled(int64(size), s.scale)
}

// queueOf returns the queue of a sink, scaled for the node.
func (s *Stream) queueOf(c *SinkConfig) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return flow.Sized(int64(c.Queue), c.queueUnset, s.scale)
}

// allowedBudget returns the budget after all reductions. The caller holds mu.
func (s *Stream) allowedBudget() int64 {
	share := cmp.Or(s.share, 1)
	if s.opt.Flow != nil {
		share *= s.flow.machine.BudgetShare(&s.opt.Flow.Settings)
	}
	return int64(float64(flow.Sized(s.budget, s.budgetUnset, s.scale)) * share)
}

// limitLanes gives the lanes of an open stream their current limits. The caller holds mu.
func (s *Stream) limitLanes() {
	for i, l := range s.open.lanes {
		limits := s.sinks[i].limits()
		limits.Queue = flow.Scaled(flow.Sized(limits.Queue, s.sinks[i].queueUnset, s.scale), s.flow.machine.QueueShare())
		if s.finalAges != nil {
			limits.Roll.Age = min(limits.Roll.Age, s.finalAges[i])
		}
		l.Limit(limits)
	}
}

// SetShare sets the part of its byte budget that the stream may use, above 0 and at most 1. It may
// be called at any time.
func (s *Stream) SetShare(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.share = share
	s.applyShare()
}

// applyShare passes the share to the source and to the intake, if there is one. The caller holds mu.
func (s *Stream) applyShare() {
	budget := s.allowedBudget()
	s.ahead.Store(budget / aheadPart)
	if s.open != nil {
		s.open.intake.Budget(budget)
		s.limitLanes()
	}
}

// aheadPart is the part of the budget that a source may read ahead: one in so many bytes.
const aheadPart = 4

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
	s.budgetUnset = to.budgetUnset
	s.flushAge.Store(int64(to.flush().Age))
	s.open.intake.loop.SetFlush(intake.Flush(to.flush()), s.budget)
	s.applyShare()
	return true
}

// FlowStatus shows whether a stream is throttled, and what limits its throughput.
type FlowStatus struct {
	State      string  `json:"state"`            // normal, recovery, degraded, critical
	Reason     string  `json:"reason,omitempty"` // why it is throttled
	Bottleneck string  `json:"bottleneck"`       // source, sink, dedup, raw, memory
	Sink       string  `json:"sink,omitempty"`   // the sink that is the bottleneck
	Pressure   float64 `json:"pressure"`         // of the intake, from 0 to 1
	Stuck      bool    `json:"stuck,omitempty"`
	Advice     string  `json:"advice,omitempty"` // set if a default size keeps the stream from using the node's cores
}

// flowStatus returns nil if the stream has no flow control.
func (s *Stream) flowStatus(o *openStream) *FlowStatus {
	if s.opt.Flow == nil || o.source == nil {
		return nil
	}
	f, sink := s.flowNow(), o.slowestSink()
	st := &FlowStatus{State: f.machine.State.String(), Pressure: math.Round(1000*f.load.Pressure) / 1000, Stuck: f.watchdog.Alarm != flow.Quiet,
		Bottleneck: flow.Bottleneck(&s.opt.Flow.Settings, f.machine, f.load, sink != "")}
	if f.machine.Active {
		st.Reason = string(f.machine.Cause)
	}
	if st.Stuck {
		st.Bottleneck = flow.Memory
	}
	if o.relay != nil && st.Bottleneck == flow.Raw {
		st.Bottleneck, sink = flow.Sink, o.lanes[0].Name()
	}
	if st.Bottleneck == flow.Sink {
		st.Sink = sink
	}
	if key := s.limitingDefault(o, st, f.machine); key != "" {
		st.Advice = fmt.Sprintf("the default %[1]s is too small for this node's cores; set or raise node.memory_limit so that it can grow, or set %[1]s", key)
	}
	return st
}

// limitingDefault returns the key of an unset size that holds the stream back, and that has not grown as the node's cores
// would need. It returns "" during an outage, in which more memory would not help.
func (s *Stream) limitingDefault(o *openStream, st *FlowStatus, m flow.Machine) string {
	slow := slices.IndexFunc(o.lanes, func(l *lane.Lane) bool { return l.Name() == st.Sink && l.Status().Reason == "" })
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.scale >= flow.WantedGrowth(runtime.GOMAXPROCS(0)) || s.scale < 1:
		return ""
	case st.Bottleneck == flow.Raw && s.budgetUnset && !m.Active && !m.RawSilent:
		return "budget"
	case slow >= 0 && s.sinks[slow].queueUnset:
		return "queue"
	}
	return ""
}

// slowestSink returns the sink that is furthest behind, or "" if all keep up. A sink whose rows are
// still queued has not kept up if they have waited for half of its deadline.
func (o *openStream) slowestSink() (name string) {
	most := int64(-1)
	for _, l := range o.lanes {
		st := l.Status()
		if st.State == "behind" && !st.Behind.Known { // it is opening its tables, and may have no backlog
			continue
		}
		if (st.State != "live" || st.Behind.Age > l.Deadline()/2) && st.Behind.Records > most {
			name, most = st.Name, st.Behind.Records
		}
	}
	return name
}
