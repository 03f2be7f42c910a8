package flow

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

var settings = &Settings{MemoryDegraded: 0.8, MemoryCritical: 0.9, BuffersEmpty: 0.05, BuffersDegraded: 0.7, BuffersCritical: 0.9, FailedWrites: 3,
	StallAfter: 10 * time.Second, ClearAfter: 30 * time.Second, RecoverFor: time.Minute, WarmUpFrom: 0.25, WarmUp: 2 * time.Second, StuckAfter: time.Minute}

// run feeds one sample a second to all decisions.
type run struct {
	Machine
	Watchdog
	Load
	second, total int64
}

// feed repeats s, whose Stored is the progress per second.
func (r *run) feed(seconds int, s Sample) {
	for step := s.Stored; seconds > 0; seconds-- {
		r.second, r.total = r.second+1, r.total+step
		s.At, s.Stored = time.Unix(r.second, 0), r.total
		r.Machine, r.Watchdog = r.Machine.Next(settings, s), r.Watchdog.Next(settings, s)
		r.Load = r.Load.Next(s, r.Machine)
	}
}

func TestSteadyConditions(t *testing.T) {
	for name, c := range map[string]struct {
		Sample
		state      State
		bottleneck string
		pressure   float64
	}{
		"idle":                {Sample{}, Normal, Source, 0},
		"idle at high memory": {Sample{Memory: 0.99}, Normal, Source, 0},
		"below thresholds":    {Sample{Memory: 0.79, Buffers: 0.69, FailedWrites: 2}, Normal, Source, 0.69},
		"healthy backlog":     {Sample{Buffers: 1, Stored: 1, Unread: 1e6, Rate: 1}, Normal, Raw, 1},
		"slow source":         {Sample{Stored: 10, Unread: 150, Rate: 10}, Normal, Source, 0.5},
		"silent source":       {Sample{Memory: 0.5, Unread: 9}, Normal, Source, 0},
		"saturated sink":      {Sample{Memory: 0.99, Unread: 9, SinkBusy: true}, Normal, Sink, 0},
		"empty buffers":       {Sample{Memory: 0.99, Buffers: 0.04, Unread: 9, Stored: 1}, Normal, Source, 0.04},
		"memory 80%":          {Sample{Memory: 0.8, Buffers: 0.05}, Degraded, Memory, 0.05},
		"memory 90%":          {Sample{Memory: 0.9, Buffers: 0.5}, Degraded, Memory, 0.5},
		"memory 91%":          {Sample{Memory: 0.91, Buffers: 0.5, Unread: 9}, Critical, Memory, 0.5},
		"stalled at 70%":      {Sample{Buffers: 0.7}, Degraded, Raw, 0},
		"stalled at 91%":      {Sample{Buffers: 0.91}, Critical, Raw, 0},
		"failing writes":      {Sample{Memory: 0.99, Unread: 9, FailedWrites: 3}, Degraded, Raw, 0},
	} {
		var r run
		r.feed(600, c.Sample)
		at := Bottleneck(settings, r.Machine, r.Load, c.SinkBusy)
		if r.State != c.state || r.Paused != (c.state == Critical) || at != c.bottleneck || math.Abs(r.Pressure-c.pressure) > 1e-6 || r.Alarm != Quiet {
			t.Errorf("%s: %v, paused %v, bottleneck %s, pressure %v, alarm %d", name, r.State, r.Paused, at, r.Pressure, r.Alarm)
		}
	}
}

func TestSharesOverTime(t *testing.T) {
	calm, high, critical := Sample{Assigned: true}, Sample{Memory: 0.85, Buffers: 0.5}, Sample{Memory: 0.95, Buffers: 0.5}
	var r run
	for i, step := range []struct {
		seconds int
		Sample
		budget, queue float64
	}{
		{60, Sample{}, 0.25, 1}, {1, calm, 0.25, 1}, {1, calm, 0.625, 1}, {1, calm, 1, 1}, // warm-up
		{1, critical, 0.25, 0.25}, {29, calm, 0.25, 0.25}, {1, calm, 0.75, 0.75}, {59, calm, 0.75, 0.75}, {1, calm, 1, 1},
		{1, critical, 0.25, 0.25}, {29, high, 0.25, 0.25}, {1, high, 0.5, 0.5}, {30, calm, 0.75, 0.75},
		{1, Sample{FailedWrites: 3}, 0.5, 1}, // relapse
	} {
		r.feed(step.seconds, step.Sample)
		if r.BudgetShare(settings) != step.budget || r.QueueShare() != step.queue || r.Paused != (step.Sample == critical) {
			t.Fatalf("step %d: budget %v, queue %v, paused %v", i, r.BudgetShare(settings), r.QueueShare(), r.Paused)
		}
	}
}

func TestNoiseAtAThresholdDoesNotFlap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, threshold := range []float64{0.8, 0.9} {
		r, changes := run{}, 0
		for range 3600 {
			was := r.State
			if r.feed(1, Sample{Memory: threshold + random.NormFloat64()/50, Buffers: random.Float64(), Stored: 1}); r.State != was {
				changes++
			}
		}
		if changes < 1 || changes > 2 {
			t.Errorf("%d changes in an hour around %v", changes, threshold)
		}
	}
}

func TestWatchdogEscalatesAndClears(t *testing.T) {
	stuck, moving := Sample{Memory: 0.85, Unread: 9}, Sample{Memory: 0.85, Unread: 9, Stored: 1}
	var r run
	for i, step := range []struct {
		seconds int
		Sample
		want Alarm
	}{
		{59, stuck, Quiet}, {1, moving, Quiet}, {59, stuck, Quiet}, {1, stuck, Warn},
		{10, moving, Warn}, {65, stuck, FailLiveness}, // brief progress does not clear it
		{600, Sample{Unread: 9}, FailLiveness}, // nor does free memory
		{29, moving, FailLiveness}, {1, moving, Quiet}, {179, stuck, FailLiveness}, {1, stuck, Exit},
	} {
		if r.feed(step.seconds, step.Sample); r.Alarm != step.want {
			t.Fatalf("step %d: alarm %d, want %d", i, r.Alarm, step.want)
		}
	}
}

func defaults(streams, sinks int) Demand {
	return Demand{Streams: streams, Sinks: sinks, Budgets: int64(streams) * 64 * mib, Quarantines: int64(streams) * 64 * mib, Queues: int64(sinks) * 64 * mib}
}

func TestPlan(t *testing.T) {
	dedup := defaults(1, 1)
	dedup.Dedup = 160 * mib
	for name, c := range map[string]struct {
		Plan
		sizeMiB int64
		short   bool
	}{
		"no limit":     {defaults(100, 200).Fit(0), 64, false},
		"no streams":   {defaults(0, 0).Fit(128 * mib), 64, false},
		"one stream":   {defaults(1, 1).Fit(512 * mib), 64, false},
		"dedup":        {dedup.Fit(512 * mib), 31, false},
		"ten streams":  {defaults(10, 20).Fit(512 * mib), 3, false},
		"far too many": {defaults(100, 200).Fit(512 * mib), 1, true},
	} {
		if got := Scaled(64*mib, c.Scale) / mib; got != c.sizeMiB || c.Short != c.short || (c.Warning() == "") != (got == 64) {
			t.Errorf("%s: 64 MiB becomes %d, short %v, warning %q", name, got, c.Short, c.Warning())
		}
	}
}

func TestUnsetSizesGrowWithTheCoresIntoSpareMemory(t *testing.T) {
	on := func(cores int, change func(*Demand)) Demand {
		d := defaults(1, 1)
		d.Cores, d.UnsetBudgets, d.UnsetQueues = cores, d.Budgets, d.Queues
		change(&d)
		return d
	}
	unchanged := func(*Demand) {}
	for name, c := range map[string]struct {
		Plan
		unsetMiB int64
	}{
		"no limit":          {on(16, unchanged).Fit(0), 64},
		"two cores":         {on(2, unchanged).Fit(8192 * mib), 64},
		"eight cores":       {on(8, unchanged).Fit(8192 * mib), 128},
		"sixteen cores":     {on(16, unchanged).Fit(2048 * mib), 256},
		"little is spare":   {on(16, unchanged).Fit(1024 * mib), 135},
		"nothing is spare":  {on(16, unchanged).Fit(400 * mib), 50},
		"a large set size":  {on(16, func(d *Demand) { d.Queues, d.UnsetQueues = 700*mib, 0 }).Fit(2048 * mib), 109},
		"a reader of files": {on(16, func(d *Demand) { d.ReadsFiles = true }).Fit(2048 * mib), 64},
	} {
		scale := c.Scale * c.Growth
		if got := Sized(64*mib, true, scale) / mib; got != c.unsetMiB {
			t.Errorf("%s: an unset size becomes %d MiB, want %d", name, got, c.unsetMiB)
		}
		if got := Sized(64*mib, false, scale); got != Scaled(64*mib, c.Scale) {
			t.Errorf("%s: a set size becomes %d MiB", name, got/mib)
		}
	}
}
