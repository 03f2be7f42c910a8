package pipeline

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// AuditStatus is the result of the last background audit, on whichever node it ran.
type AuditStatus struct {
	State    string    `json:"state"`          // verified, unverified, failed
	At       time.Time `json:"at,omitzero"`    // when it began; zero before the first one
	Share    float64   `json:"verified_share"` // of raw's offsets whose rows have been compared, from 0 to 1; 0 for raw itself
	Findings int       `json:"findings"`
	Foreign  int64     `json:"foreign"` // rows and files that twgd did not write
	Text     string    `json:"text"`    // all of that in a sentence, with the cause and the next step

	// CompletePass is when the last comparison of all rows of a replica began. It is zero for other sinks.
	CompletePass time.Time `json:"complete_pass,omitzero"`
}

// auditStatus returns that of a sink or of verdicts.Raw, or nil if audits are off.
func (s *Stream) auditStatus(o *openStream, sink string) *AuditStatus {
	if o.audits == nil {
		return nil
	}
	v := o.audits.Verdict(sink)
	text := v.State + " " + plural.Span(time.Since(v.At).Seconds()) + " ago"
	switch {
	case v.At.IsZero():
		text = v.Reason
	case v.State == verdicts.Failed:
		text = "audit " + join(text, v.Reason) + "; " + s.auditRemedy(&v)
	case v.State == verdicts.Unverified:
		text = join(text, v.Reason)
	case sink != verdicts.Raw:
		text += fmt.Sprintf(" (%v%% of %s)", math.Floor(1000*v.Share)/10, s.cfg.auditedPart(sink))
		if !v.CompletePass.IsZero() && v.CompletePass.Before(v.At) {
			text += "; last complete pass " + plural.Span(time.Since(v.CompletePass).Seconds()) + " ago"
		}
	}
	if v.Foreign > 0 {
		text += "; rows or files of other writers: " + grouped(v.Foreign)
	}
	return &AuditStatus{v.State, v.At, v.Share, v.Findings, v.Foreign, text, v.CompletePass}
}

// auditedPart names the whole of which the verified share of a sink is a part.
func (s *Config) auditedPart(sink string) string {
	if s.Audit.MaxAge > 0 {
		return "raw within audit.max_age"
	}
	if slices.ContainsFunc(s.Sinks, func(c SinkConfig) bool { return c.Name == sink && c.ExpectRowsFor > 0 }) {
		return "raw within expect_rows_for"
	}
	return "raw"
}

func (s *Stream) auditRemedy(v *verdicts.Verdict) string {
	switch {
	case !v.Repairable && s.cfg.Audit.EndToEnd:
		return "for details, run `twgd audit --end-to-end -c FILE`"
	case !v.Repairable:
		return "for details, run `twgd audit --values -c FILE`"
	case v.Obstacle != "":
		return "not repaired automatically (" + v.Obstacle + "); run `twgd apply -c FILE`"
	case s.cfg.Audit.Repair:
		return "a node will repair it"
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

// mergeAudits returns a failure, or else the later result. Nodes differ briefly, or if each has its own raw store.
func mergeAudits(a, b *AuditStatus) *AuditStatus {
	if a == nil || b != nil && cmp.Or(btoi(a.failed())-btoi(b.failed()), a.At.Compare(b.At)) < 0 {
		return b
	}
	return a
}

var (
	descAuditState   = describe("audit_state", "Result of the last background audit: 0 verified, 1 unverified or not audited yet, 2 failed. An empty sink means raw and the source.", "sink")
	descAuditTime    = describe("audit_timestamp_seconds", "Start of the last background audit. Absent before the first one.", "sink")
	descAuditShare   = describe("audit_verified_ratio", "Share of the offsets in raw whose rows have been compared with it, from 0 to 1.", "sink")
	descAuditForeign = describe("audit_foreign", "Rows and files in a sink that twgd did not write, as of the last background audit.", "sink")
)

func (s *Stream) collectAudits(o *openStream, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	if o.audits == nil {
		return
	}
	for _, sink := range append(s.cfg.SinkNames(), verdicts.Raw) {
		v := o.audits.Verdict(sink)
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
