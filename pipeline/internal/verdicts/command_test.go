package verdicts

import (
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// manual is a `twgd audit` of the sink db.
type manual struct {
	extent  Extent
	share   float64 // of the values that it compares
	finding string  // the kind, if it fails
	verdict audit.Verdict
}

var (
	plain      = manual{extent: Extent{change.Coverage, change.AllRules}}
	sample     = manual{extent: Extent{change.Values, change.AllRules}, share: 0.1}
	allValues  = manual{extent: Extent{change.Values, change.AllRules}, share: 1}
	endToEnd   = manual{extent: Extent{change.Values, change.SourceRecords}, share: 1}
	incomplete = manual{extent: Extent{change.Values, change.AllRules}, share: 1, verdict: audit.Incomplete}
)

func (m manual) finds(kind string) manual {
	m.finding = kind
	return m
}

func (c *cluster) record(m manual) {
	time.Sleep(time.Second)
	k := audit.SinkVerdict{Name: "db", Verdict: audit.Accounted, Offsets: 10, Share: m.share, Reason: "secret"}
	if m.verdict != "" {
		k.Verdict = m.verdict
	}
	r := audit.Report{Sinks: []audit.SinkVerdict{k}}
	if m.finding != "" {
		r.Findings = []audit.Finding{{Kind: m.finding, Sink: "db", Text: "secret"}}
	}
	result := Result{Sink: "db", Extent: m.extent, Whole: m.share != sample.share, Nodes: Extent{Depth: change.Values}}
	if err := Record(c.Context(), c.options.Bucket, "s", &r, time.Now(), []Result{result}); err != nil {
		c.Fatal(err)
	}
}

func TestANarrowerPassDoesNotReplaceTheResultOfAWiderAudit(t *testing.T) {
	for name, want := range map[string]struct {
		audits []manual
		state  string
		share  float64
	}{
		"no values":                 {[]manual{plain}, Unverified, 0},
		"a sample":                  {[]manual{sample}, Verified, 0.1},
		"less after a pass":         {[]manual{allValues, plain, sample}, Verified, 1},
		"incomplete after a pass":   {[]manual{allValues, incomplete}, Unverified, 1},
		"a failure after a pass":    {[]manual{allValues, plain.finds("lost")}, Failed, 0},
		"less after a failure":      {[]manual{allValues.finds("value"), plain, sample, incomplete}, Failed, 1},
		"as much after a failure":   {[]manual{allValues.finds("value"), allValues}, Verified, 1},
		"plain after its failure":   {[]manual{plain.finds("rejected"), plain}, Unverified, 0},
		"less after two failures":   {[]manual{allValues.finds("value"), plain.finds("lost"), plain}, Failed, 0},
		"without the source":        {[]manual{endToEnd.finds("source_changed"), allValues}, Failed, 1},
		"with the source":           {[]manual{endToEnd.finds("source_changed"), endToEnd}, Verified, 1},
		"a fault in the sink alone": {[]manual{endToEnd.finds("value"), allValues}, Verified, 1},
	} {
		inCluster(t, func(c *cluster) {
			for _, m := range want.audits {
				c.record(m)
			}
			st, err := read[State](c.Context(), c.options.Bucket, stateKey("s"))
			v := st.Sinks["db"]
			if err != nil || v.State != want.state || v.Share != want.share || v.State != Verified && strings.Contains(v.Reason, "secret") {
				c.Errorf("%s: the verdict is %+v, %v", name, v, err)
			}
		})
	}
}

func TestOnlyACommandThatComparesAllValuesEndsTheFailureOfANode(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.missing = &record.Span{To: 5}
		w, _ := c.start("a")
		c.during(time.Hour)
		c.record(plain)
		c.record(sample)
		c.during(notice.Fallback)
		c.shows(w, Failed, "")
		c.record(allValues)
		c.during(notice.Fallback)
		c.shows(w, Verified, "")
	})
}

func TestNodesKeepAFailureThatTheirAuditsCannotSee(t *testing.T) {
	inCluster(t, func(c *cluster) {
		w, _ := c.start("a")
		c.record(endToEnd.finds("source_changed"))
		c.during(3 * time.Hour)
		c.shows(w, Failed, "")
	})
}

// The report repeats the findings that are still in the log, so one without findings shows that they have ended.
func TestAnyAuditEndsAFailureWhoseFindingsWereAllInTheLog(t *testing.T) {
	entry := new(int64(1))
	deep := Result{Sink: "db", Whole: true, Extent: Extent{change.Values, change.AllRules}, Nodes: Extent{Depth: change.Values}, Entry: entry}
	shallow := deep
	shallow.Extent.Depth = change.Coverage
	for kind, stays := range map[string]bool{"value": false, "overdue": true} {
		failed := Verdict{}.afterCommand(&audit.Report{Findings: []audit.Finding{{Kind: kind, Sink: "db"}}}, time.Now(), deep)
		if next := failed.afterCommand(&audit.Report{}, time.Now(), shallow); failed.State != Failed || (next.State == Failed) != stays {
			t.Errorf("after a finding of the kind %s, the verdicts are %+v and %+v", kind, failed, next)
		}
	}
}

func TestARunningBackgroundAuditDoesNotOverwriteALaterFailure(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.takes = 10 * time.Minute
		w, _ := c.start("a")
		if runs := c.during(35 * time.Minute); len(runs) != 1 {
			c.Fatalf("%d audits have begun", len(runs))
		}
		c.record(allValues.finds("value"))
		c.during(c.takes)
		c.shows(w, Failed, "")
	})
}

func TestAPlainAuditDoesNotEndItsFailureOnceANodeHasFailedToo(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.missing = &record.Span{To: 5}
		w, _ := c.start("a")
		c.record(plain.finds("rejected"))
		c.during(time.Hour)
		c.record(plain)
		c.during(notice.Fallback)
		c.shows(w, Failed, "")
	})
}
