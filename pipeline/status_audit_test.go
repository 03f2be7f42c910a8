package pipeline

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// modelAuditRate is the number of offsets that the audit of a steadyStream compares in a second.
const modelAuditRate = 100_000

// steadyStream models one partition that gets records at a constant rate, and the audits of its sink db.
type steadyStream struct {
	rate      float64 // records per second
	retention time.Duration
	began     time.Time
	verified  record.SpanSet
}

// audit compares the newest unverified offsets within a budget.
func (m *steadyStream) audit(budget time.Duration) audit.Report {
	age := time.Since(m.began)
	retained := record.Span{From: int64(m.rate * max(0, age-m.retention).Seconds()), To: int64(m.rate * age.Seconds())}
	step := proof.Step{Written: record.NewSpanSet(record.Span{To: retained.To}), Retained: retained, Before: m.verified}
	unverified := record.NewSpanSet(retained).Difference(m.verified).Spans()
	for i := len(unverified) - 1; i >= 0; i-- {
		affordable := int64(modelAuditRate*budget.Seconds()) - step.Selected.Len()
		step.Selected.Add(record.Span{From: max(unverified[i].From, unverified[i].To-affordable), To: unverified[i].To})
	}
	step.After = m.verified.Within(retained)
	step.After.Union(step.Selected)
	m.verified = step.After
	time.Sleep(time.Duration(step.Selected.Len()) * (time.Second / modelAuditRate))

	k := audit.SinkVerdict{Name: "db", Verdict: audit.Accounted, Offsets: retained.Len(), Compared: step.Selected.Len()}
	k.Share = float64(m.verified.Len()) / float64(k.Offsets)
	k.Increment.Add(step)
	return audit.Report{Sinks: []audit.SinkVerdict{k}}
}

// run runs two nodes with some audit settings, and returns the hourly status of the one that does not audit.
func (m *steadyStream) run(t *testing.T, options verdicts.Options, settings string, hours int) (hourly []Status) {
	var file struct {
		Audit AuditConfig `yaml:"audit"`
	}
	text := config.Text{Name: "twgd.yaml", Data: []byte("audit: {" + settings + "}")}
	if _, err := (config.Format{File: &file}).Load([]config.Text{text}, nil, &file, func(*config.File) {}); err != nil {
		t.Fatal(err)
	}
	s := &Stream{cfg: &Config{Name: "orders", Raw: RawConfig{To: "mem:raw"}, Audit: file.Audit}}
	options.Schedule, _ = s.cfg.auditSchedule()
	follower := verdicts.New(options)
	options.Input = func(context.Context) (string, error) { return time.Now().String(), nil }
	options.Audit = func(context.Context, []string) (audit.Report, error) { return m.audit(options.Budget()), nil }

	s.opt.Leases = options.Leases
	o := &openStream{audits: follower, findings: findings.NewWatcher(findings.WatcherOptions{})}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go follower.Run(ctx)
	go func() {
		defer close(ended)
		verdicts.New(options).Run(ctx)
	}()
	for range hours {
		time.Sleep(time.Hour)
		st := Status{State: "running", Sinks: []SinkStatus{{Name: "db", Audit: s.auditStatus(o, "db", nil)}}}
		st.Verdict = st.verdict()
		hourly = append(hourly, st)
	}
	stop()
	<-ended
	return hourly
}

func TestTheSettingInTheStatusLetsAuditsKeepUp_Slow(t *testing.T) {
	const day = 24 * time.Hour
	setting := regexp.MustCompile("`audit\\.(\\w+: \\w[^`]*)`")
	for name, c := range map[string]struct {
		stream steadyStream
		says   string
		enough bool
	}{
		"a fast stream":      {steadyStream{rate: 12_000, retention: 30 * day}, "new records; to give them more time, set `audit.time_share: 0.1", true},
		"with retention":     {steadyStream{rate: 12_000, retention: 310 * time.Minute}, "retention deletes records before they are verified; to give them more time", true},
		"near the maximum":   {steadyStream{rate: 70_000, retention: 30 * day}, "set `audit.time_share: 0.8`", true},
		"a short retention":  {steadyStream{rate: 100, retention: 20 * time.Minute}, "to run them more often, set `audit.every: 13m`", true},
		"beyond the maximum": {steadyStream{rate: 90_000, retention: 30 * day}, "even the maximum, `audit.time_share: 0.8`, is not enough", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := slog.New(slog.DiscardHandler)
				options := verdicts.Options{Sinks: []string{"db"}, Bucket: storetest.NewFaultBucket(), Leases: lease.NewLocal(lease.Options{Holder: "all", Log: log}), Log: log}
				go options.Leases.Run(t.Context())
				c.stream.began = time.Now()

				st := c.stream.run(t, options, "", 12)[11]
				a := st.Sinks[0].Audit
				if !a.FallingBehind || !strings.Contains(a.Text, c.says) {
					t.Fatalf("the audit's status is %+v, want %q", a, c.says)
				}
				if st.Verdict.Level != warn || !strings.HasPrefix(st.Verdict.Text, "the background audits of sink db cannot keep up; ") {
					t.Errorf("the verdict is %+v", st.Verdict)
				}

				advice := setting.FindStringSubmatch(a.Text)[1]
				hourly := c.stream.run(t, options, advice, 120)
				last := hourly[len(hourly)-1].Sinks[0].Audit
				if !c.enough {
					if !last.FallingBehind || !strings.Contains(last.Text, c.says) {
						t.Errorf("with %s, the audit's status is %+v", advice, last)
					}
					return
				}
				for hour, st := range hourly {
					if a := st.Sinks[0].Audit; a.FallingBehind || strings.Contains(a.Text+st.Verdict.Text, "cannot keep up") {
						t.Fatalf("%d hours after %s, the audit's status is %+v", hour+1, advice, a)
					}
				}
				if last.Share != 1 {
					t.Errorf("with %s, the backlog remains: %+v", advice, last)
				}
			})
		})
	}
}
