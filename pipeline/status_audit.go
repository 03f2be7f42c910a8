package pipeline

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// AuditStatus is the result of the last audit, whether a node or `twgd audit` ran it.
type AuditStatus struct {
	State    string    `json:"state"`          // verified, unverified, failed
	At       time.Time `json:"at,omitzero"`    // when it began; zero before the first one
	Share    float64   `json:"verified_share"` // of raw's offsets whose rows have been compared, from 0 to 1; 0 for raw itself
	Findings int       `json:"findings"`
	Foreign  int64     `json:"foreign"` // rows and files that twgd did not write
	Text     string    `json:"text"`    // all of that in a sentence, with the cause and the next step

	// CompletePass is when the last comparison of all rows of a replica began. It is zero for other sinks.
	CompletePass time.Time `json:"complete_pass,omitzero"`

	// FallingBehind is true if background audits cannot keep up with the stream. Text then names the setting to change.
	FallingBehind bool `json:"falling_behind,omitempty"`
}

// verdict returns that of a sink or of verdicts.Raw. If background audits are off, only one of `twgd audit` is shown.
func (s *Stream) verdict(o *openStream, sink string) (v verdicts.Verdict, shown bool) {
	if !s.showsVerdicts() {
		return v, false
	}
	v = o.findings.Standing().Correct(sink, o.audits.Verdict(sink))
	_, on := s.cfg.auditSchedule()
	_, byCommand := v.Command()
	return v, on || byCommand
}

// auditStatus returns that of a sink or of verdicts.Raw, or nil if there is no verdict to show. open has the
// findings of the sink.
func (s *Stream) auditStatus(o *openStream, sink string, open []Finding) *AuditStatus {
	v, shown := s.verdict(o, sink)
	if !shown {
		return nil
	}
	text := v.State + " " + plural.Span(time.Since(v.At).Seconds()) + " ago"
	switch {
	case v.At.IsZero():
		text = v.Reason
	case v.State == verdicts.Failed:
		text = "audit " + join(text, v.Reason) + "; " + s.auditRemedy(&v, open)
	case v.State == verdicts.Unverified:
		text = join(text, v.Reason)
	case sink != verdicts.Raw:
		text += fmt.Sprintf(" (%v%% of %s)", math.Floor(1000*v.Share)/10, s.cfg.auditedPart(sink, &v))
		if !v.CompletePass.IsZero() && v.CompletePass.Before(v.At) {
			text += "; last complete pass " + plural.Span(time.Since(v.CompletePass).Seconds()) + " ago"
		}
	}
	if v.Foreign > 0 {
		text += "; rows or files of other writers: " + grouped(v.Foreign)
	}
	shortage := s.cfg.auditShortage(v.Pace)
	if shortage != "" {
		text += "; " + shortage
	}
	return &AuditStatus{v.State, v.At, v.Share, v.Findings, v.Foreign, text, v.CompletePass, shortage != ""}
}

// auditShortage says why background audits cannot keep up and which setting helps, or returns "".
func (s *Config) auditShortage(p verdicts.Pace) string {
	schedule, on := s.auditSchedule()
	remedy, short := schedule.Remedy(p)
	if !on || !short {
		return ""
	}
	text := "background audits cannot keep up: "
	if p.Expiring {
		text += "retention deletes records before they are verified; "
	} else {
		text += fmt.Sprintf("the last one had time for %s of %s new records; ", grouped(p.Gained), grouped(p.Arrived))
	}
	switch {
	case remedy.Every > 0:
		return text + fmt.Sprintf("to run them more often, set `audit.every: %v`", config.Duration(remedy.Every))
	case remedy.Insufficient:
		return text + fmt.Sprintf("even the maximum, `audit.time_share: %v`, is not enough, so schedule `twgd audit --since last -c FILE`, which uses all cores", remedy.TimeShare)
	}
	return text + fmt.Sprintf("to give them more time, set `audit.time_share: %v`", remedy.TimeShare)
}

// auditedPart names the whole of which the verified share of a sink is a part.
func (s *Config) auditedPart(sink string, v *verdicts.Verdict) string {
	if _, byCommand := v.Command(); s.Audit.MaxAge > 0 && !byCommand {
		return "raw within audit.max_age"
	}
	if slices.ContainsFunc(s.Sinks, func(c SinkConfig) bool { return c.Name == sink && c.ExpectRowsFor > 0 }) {
		return "raw within expect_rows_for"
	}
	return "raw"
}

func (s *Stream) auditRemedy(v *verdicts.Verdict, open []Finding) string {
	_, on := s.cfg.auditSchedule()
	extent, byCommand := v.Command()
	awaitsCommand := byCommand && (!on || extent.Reach > change.ReachOfNodes)
	command := findings.AuditCommand(extent.Depth, extent.Reach)
	switch {
	case v.Faults == 0 && !v.HasUnloggedDamage() && v.Obstacle == "" && !(v.Repairable && s.cfg.Audit.Repair) && len(open) > 0:
		return open[0].Remedy
	case awaitsCommand && v.Repairable:
		return "to repair it, run `twgd apply -c FILE`, and then `" + command + "`"
	case awaitsCommand:
		return "for details, run `" + command + "`; the failure is shown until that passes"
	case !v.Repairable && s.cfg.Audit.EndToEnd:
		return "for details, run `twgd audit --end-to-end -c FILE`"
	case !v.Repairable:
		return "for details, run `twgd audit --values -c FILE`"
	case v.Obstacle != "":
		return "not repaired automatically (" + v.Obstacle + "); run `twgd apply -c FILE`"
	case s.cfg.Audit.Repair:
		return "a node will repair it"
	case v.Faults > 0: // such as a backlog, which may have ended since
		return "to repair it, run `twgd apply -c FILE`; if that has nothing to do, run `twgd audit --values -c FILE`"
	}
	return "to repair it, run `twgd apply -c FILE`"
}

func (a *AuditStatus) failed() bool { return a != nil && a.State == verdicts.Failed }

// auditFailure names the first failure, or returns "".
func (st *Status) auditFailure() string {
	if st.Audit.failed() {
		return "the audit of the stream has failed"
	}
	for _, k := range st.Sinks {
		if k.Audit.failed() {
			return "the audit of sink " + k.Name + " has failed"
		}
	}
	return ""
}

// auditsFallingBehind names the first sink whose background audits cannot keep up, or returns "".
func (st *Status) auditsFallingBehind() string {
	for _, k := range st.Sinks {
		if k.Audit != nil && k.Audit.FallingBehind {
			return "the background audits of sink " + k.Name + " cannot keep up"
		}
	}
	return ""
}

// mergeAudits returns a failure, or else the later result. Nodes differ briefly, or if each has its own raw store.
func mergeAudits(a, b *AuditStatus) *AuditStatus {
	if a == nil || b != nil && cmp.Or(btoi(a.failed())-btoi(b.failed()), a.At.Compare(b.At)) < 0 {
		return b
	}
	return a
}

var (
	descAuditState   = describe("audit_state", "Result of the last audit, by a node or by twgd audit: 0 verified, 1 unverified or not audited yet, 2 failed. An empty sink means raw and the source.", "sink")
	descAuditTime    = describe("audit_timestamp_seconds", "Start of the last audit. Absent before the first one.", "sink")
	descAuditShare   = describe("audit_verified_ratio", "Share of the offsets in raw whose rows have been compared with it, from 0 to 1.", "sink")
	descAuditForeign = describe("audit_foreign", "Rows and files in a sink that twgd did not write, as of the last audit.", "sink")
)

func (s *Stream) collectAudits(o *openStream, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for _, sink := range append(s.cfg.SinkNames(), verdicts.Raw) {
		v, shown := s.verdict(o, sink)
		if !shown {
			continue
		}
		send(descAuditState, prometheus.GaugeValue, float64(slices.Index([]string{verdicts.Verified, verdicts.Unverified, verdicts.Failed}, v.State)), sink)
		if !v.At.IsZero() {
			send(descAuditTime, prometheus.GaugeValue, float64(v.At.Unix()), sink)
		}
		if sink != verdicts.Raw {
			send(descAuditShare, prometheus.GaugeValue, v.Share, sink)
			send(descAuditForeign, prometheus.GaugeValue, float64(v.Foreign), sink)
		}
	}
}
