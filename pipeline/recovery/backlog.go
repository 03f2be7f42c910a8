package recovery

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/record"
)

// Backlog is what recovery has left to do for a sink.
type Backlog struct {
	Windows, Records int64
	Bytes            int64         // compressed, in raw; an estimate
	Oldest           time.Duration // age of the oldest segment that is missing
	Working          string        // the earliest window in flight, and the number of the others
	LastError        string
	Lost             int64 // offsets that the table has lost, in partitions that this node does not fill
}

// Backlog returns the backlog as of the last search.
func (a *Agent) Backlog() Backlog {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.backlog
}

// Found reports whether the agent has searched for gaps. Before that, the backlog is unknown.
func (a *Agent) Found() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.found
}

// Idle reports whether the agent's last search was recent and complete, and found nothing for any node to do.
func (a *Agent) Idle() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.idleAt) < trustedFor
}

func (a *Agent) noteIdle(idle bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.idleAt = time.Time{}
	if idle {
		a.idleAt = time.Now()
	}
}

// Coverage returns what the sink has of p, as it has said itself and as the owner of p has noted. ok is
// false until the sink has answered.
func (a *Agent) Coverage(p record.Partition) (set record.SpanSet, ok bool) {
	set, ok = a.opt.Lane.Coverage(p)
	a.mu.Lock()
	defer a.mu.Unlock()
	set.Union(a.noted[p])
	return set, ok
}

// ReportBacklog lets the metrics show this agent's backlog until ctx ends. If recovery is shared,
// every agent knows the whole backlog, but only one may report it, so that a sum over nodes is
// correct.
func (a *Agent) ReportBacklog(ctx context.Context) {
	a.reportBacklog(true)
	<-ctx.Done()
	a.reportBacklog(false)
}

func (a *Agent) reportBacklog(on bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reporting = on
	if !on {
		a.opt.Metrics.hideBacklog(a.opt.Stream, a.opt.Lane.Name())
		return
	}
	a.publish()
}

// publish updates the metrics. The caller holds mu.
func (a *Agent) publish() {
	if a.reporting && a.found {
		a.opt.Metrics.backlog(a.opt.Stream, a.opt.Lane.Name(), a.backlog)
	}
}

// show publishes the result of a search.
func (a *Agent) show(ctx context.Context, f found) {
	all := append(append([]window(nil), f.due...), f.supposed...)
	b := Backlog{Windows: int64(len(all)), Oldest: a.oldest(all), Bytes: a.weigh(ctx, all), Lost: f.lost}
	for _, w := range all {
		b.Records += w.s.Len()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	b.Working, b.LastError = a.backlog.Working, a.backlog.LastError
	a.backlog, a.found = b, true
	a.publish()
}

// filled removes one window from the backlog. The age stays until the next search. The backlog may lack the window,
// because the result of a search is shown only if it is whole.
func (a *Agent) filled(w window) {
	a.mu.Lock()
	defer a.mu.Unlock()
	records := min(w.s.Len(), a.backlog.Records)
	if records > 0 {
		a.backlog.Bytes -= int64(float64(a.backlog.Bytes) * float64(records) / float64(a.backlog.Records))
	}
	a.backlog.Windows = max(a.backlog.Windows-1, 0)
	a.backlog.Records -= records
	a.publish()
}

// lookups limits the requests per search that only find an age or a size.
const lookups = 8

// oldest returns the age of the oldest window, as far as it is known. It reads only the first
// window of each partition, and each of them once.
func (a *Agent) oldest(all []window) (age time.Duration) {
	ages, asked := map[window]time.Time{}, 0
	for _, w := range firsts(all) {
		at, known := a.ages[w]
		if !known && asked < lookups {
			asked++
			var err error
			at, known, err = a.opt.Raw.Written(a.dating, w.p, w.s.From)
			known = known && err == nil
		}
		if known {
			ages[w] = at
			age = max(age, time.Since(at))
		}
	}
	a.ages = ages
	return age
}

// firsts returns the first window of each partition.
func firsts(all []window) (out []window) {
	first := map[record.Partition]int{}
	for _, w := range all {
		i, seen := first[w.p]
		switch {
		case !seen:
			first[w.p] = len(out)
			out = append(out, w)
		case w.s.From < out[i].s.From:
			out[i] = w
		}
	}
	return out
}

// mean is the number of compressed bytes per offset of a partition in raw, measured at the start of
// its backlog.
type mean struct {
	bytes float64
	at    time.Time
}

// meansLast is how long a mean is used.
const meansLast = time.Minute

// weigh estimates the compressed bytes of windows in raw from the sizes of segments. It lists some
// segments at the start of each partition's backlog, and uses their mean for the rest. Partitions
// that were not measured yet count with the mean of the others.
func (a *Agent) weigh(ctx context.Context, all []window) int64 {
	if a.opt.Weigh == nil || len(all) == 0 {
		return 0
	}
	spans := map[record.Partition]record.Span{}
	missing := map[record.Partition]int64{}
	for _, w := range all {
		s, seen := spans[w.p]
		if !seen {
			s = w.s
		}
		spans[w.p] = record.Span{From: min(s.From, w.s.From), To: max(s.To, w.s.To)}
		missing[w.p] += w.s.Len()
	}
	a.learnMeans(ctx, spans)
	var bytes, of, rest float64
	for p, n := range missing {
		if m, known := a.means[p]; known {
			bytes += m.bytes * float64(n)
			of += float64(n)
		} else {
			rest += float64(n)
		}
	}
	if of == 0 {
		return 0
	}
	return int64(bytes + bytes/of*rest)
}

func (a *Agent) learnMeans(ctx context.Context, spans map[record.Partition]record.Span) {
	asked, now := 0, time.Now()
	for p, s := range spans {
		m, known := a.means[p]
		if known && now.Sub(m.at) < meansLast || asked == lookups {
			continue
		}
		asked++
		if n, err := a.opt.Weigh(ctx, p, s); err == nil {
			a.means[p] = mean{float64(n) / float64(s.Len()), now}
		}
	}
	for p := range a.means {
		if _, missing := spans[p]; !missing {
			delete(a.means, p)
		}
	}
}

// Metrics of recovery; a nil *Metrics counts nothing.
type Metrics struct {
	windows, records, bytes, oldest *prometheus.GaugeVec
	ended                           *prometheus.CounterVec
}

// Results of a window.
const (
	done    = "done"    // filled, and the lease was held until the end
	stale   = "stale"   // filled, but the lease had expired
	covered = "covered" // another node had filled it, so nothing was read
	lost    = "lost"    // abandoned, because the lease was lost
	failed  = "failed"
)

// NewMetrics registers them.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	labels := []string{"stream", "sink"}
	gauge := func(name, help string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_recovery_backlog_" + name, Help: help}, labels)
	}
	m := &Metrics{
		windows: gauge("windows", "Windows in the sink's recovery backlog. In a cluster, only one elected node reports the backlog."),
		records: gauge("records", "Offsets in the recovery backlog."),
		bytes:   gauge("bytes", "Estimated compressed size of the recovery backlog in raw."),
		oldest:  gauge("oldest_seconds", "Age of the oldest window in the recovery backlog."),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_recovery_windows_total",
			Help: "Recovery windows by result: done, stale (finished after the lease expired), covered (written by another node), lost (lease lost before completion), failed."},
			append(labels, "reason")),
	}
	reg.MustRegister(m.windows, m.records, m.bytes, m.oldest, m.ended)
	return m
}

func (m *Metrics) window(stream, sink, how string) {
	if m != nil {
		m.ended.WithLabelValues(stream, sink, how).Inc()
	}
}

func (m *Metrics) gauges() []*prometheus.GaugeVec {
	return []*prometheus.GaugeVec{m.windows, m.records, m.bytes, m.oldest}
}

func (m *Metrics) backlog(stream, sink string, b Backlog) {
	if m == nil {
		return
	}
	for i, v := range []float64{float64(b.Windows), float64(b.Records), float64(b.Bytes), b.Oldest.Seconds()} {
		m.gauges()[i].WithLabelValues(stream, sink).Set(v)
	}
}

// ReportEmpty shows an empty backlog until ctx ends. It is for a sink that recovery cannot write: an autoscaler
// would take a missing series for an unknown backlog, and keep its nodes.
func (m *Metrics) ReportEmpty(ctx context.Context, stream, sink string) {
	m.backlog(stream, sink, Backlog{})
	<-ctx.Done()
	m.hideBacklog(stream, sink)
}

// hideBacklog removes the series, because another node reports them.
func (m *Metrics) hideBacklog(stream, sink string) {
	if m == nil {
		return
	}
	for _, g := range m.gauges() {
		g.DeleteLabelValues(stream, sink)
	}
}
