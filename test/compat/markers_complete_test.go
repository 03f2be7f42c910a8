//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// This file has the cases of markers.zip that decide whether a table counts as complete.

// The fixtures depend on these values: do not change them.
var (
	acceptedGap = span{20, 30} // the release has accepted this loss
	openGap     = span{50, 60}
)

const (
	changedRow = 7 // the row of the table verdict that has a wrong value
	// timesFile has the completeness times that the independent readers have found after the release's last run.
	timesFile = "times.txt"
)

var timedSinks = []string{"lake", "delta", "iceberg", "db"}

// timesSince returns a reader of replicas.py. It has a row for each of timedSinks whose stored time is not before earliest.
func timesSince(earliest time.Time) string {
	return "times_since " + earliest.UTC().Format(time.RFC3339)
}

// recordTimes stores a completeness time in each kind of table.
func (m *markers) recordTimes() {
	reader := timesSince(time.Now())
	m.load(0, releasedTo)
	rows := m.readSinks(map[string]string{reader: "sink time"})[reader]
	if len(rows) != len(timedSinks) {
		m.Fatalf("the fixture has the times %q, want one for each of %q", rows, timedSinks)
	}
	writeFile(m.T, m.path(timesFile), strings.Join(rows, "\n"))
}

// checkTimes checks that the stored times are reported, and then advance.
func (m *markers) checkTimes() []expectation {
	m.produce(releasedTo, continueTo) // the tables lack these records, so a comparison with the source yields no time
	var reported []string
	for _, sink := range timedSinks {
		reported = append(reported, sink+" "+m.expectComplete("times/"+sink).Format(time.RFC3339))
	}
	slices.Sort(reported)
	if released := strings.Split(readFile(m.T, m.path(timesFile)), "\n"); !slices.Equal(reported, released) {
		m.Errorf("twgd wait reports the times %q, but the release has stored %q", reported, released)
	}

	started := time.Now().Truncate(time.Minute) // a sink stores only one time for each heartbeat
	m.twgd("run --once")
	return []expectation{
		expect("sink", timedSinks, timesSince(started)),
		expect(customerColumns, customerRows(nil), "parquet lake/times", "delta times", "iceberg sales.times", "postgres times"),
	}
}

// recordGaps leaves an accepted and an open gap in raw.
func (m *markers) recordGaps() {
	m.load(0, acceptedGap.From)
	m.lose(acceptedGap)
	m.load(acceptedGap.To, openGap.From)
	m.expectToAccept(lostRecords{Span: acceptedGap})
	m.lose(openGap)
	m.load(openGap.To, releasedTo)
	m.expectStored(1, "raw/lossy/_gaps/accepted/*/0/"+acceptedGap.markerName())
	m.expectStored(1, "raw/lossy/_gaps/open/*/0/"+openGap.markerName())
	m.expectStored(1, "raw/lossy/_gaps/surveyed")
}

func (s span) markerName() string { return fmt.Sprintf("%020d-%020d", s.From, s.To) }

// checkGaps checks that the open gap holds completeness back until it is accepted, and that the accepted one does not.
func (m *markers) checkGaps() []expectation {
	m.load(releasedTo, continueTo)
	m.expectIncomplete("lossy/db")
	m.expectGaps(m.audit(3, "")[0], acceptedGap, openGap)
	m.expectToAccept(lostRecords{Span: openGap})
	m.expectComplete("lossy/db")
	m.audit(0, "--accept-gaps")
	return []expectation{expect(customerColumns, customerRows(nil, acceptedGap, openGap), "postgres lossy")}
}

// lostRecords is an entry in the output of `twgd raw accept-gaps`.
type lostRecords struct {
	Span span
	Sink string // empty if raw lacks the records
}

// expectToAccept accepts all open gaps, and checks that there is exactly one.
func (m *markers) expectToAccept(want lostRecords) {
	m.Helper()
	var got []lostRecords
	harness.Must(m, json.Unmarshal(m.twgd("raw accept-gaps"), &got))
	if !slices.Equal(got, []lostRecords{want}) {
		m.Fatalf("accept-gaps has accepted %+v, want %+v", got, want)
	}
}

// expectGaps checks that an audit has found these gaps, and nothing else.
func (m *markers) expectGaps(report harness.AuditReport, want ...span) {
	m.Helper()
	var got []span
	for _, finding := range report.Findings {
		if finding.Kind != "gap" || finding.Span == nil {
			m.Fatalf("the audit has the finding %+v, want only gaps", finding)
		}
		got = append(got, span{int(finding.Span.From), int(finding.Span.To)})
	}
	if !slices.Equal(got, want) {
		m.Errorf("the audit has found the gaps %v, want %v", got, want)
	}
}

// recordOvertaken lets raw delete oldRecords while one sink is paused, which leaves a gap for that sink only.
func (m *markers) recordOvertaken() {
	m.twgd("run --once")
	m.twgd("sink pause overtaken/paused")
	m.produce(0, oldRecords.To)
	m.spawn()
	m.awaitRows(oldRecords.To, "overtaken_live")
	m.stop()
	m.produce(oldRecords.To, releasedTo)
	m.env["RETAIN"] = "2s" // raw keeps only its newest segment
	m.spawn()
	m.await("the retention of raw", func(status) bool { return m.firstInRaw("overtaken") == oldRecords.To })
	m.stop()
	delete(m.env, "RETAIN")
	m.twgd("sink resume overtaken/paused")
	m.twgd("run --once")
	m.expectStored(1, "raw/overtaken/_gaps/open/*/0/"+oldRecords.markerName()+".paused")
}

// checkOvertaken checks that the gap holds only its own sink back.
func (m *markers) checkOvertaken() []expectation {
	m.load(releasedTo, continueTo)
	m.expectComplete("overtaken/live")
	m.expectIncomplete("overtaken/paused")
	m.expectToAccept(lostRecords{oldRecords, "paused"})
	m.expectComplete("overtaken/paused")
	return []expectation{
		expect(customerColumns, customerRows(nil), "postgres overtaken_live"),
		expect(customerColumns, customerRows(nil, oldRecords), "postgres overtaken_paused"),
	}
}

// recordVerdict lets an audit find a changed value in a table that has stored a completeness time.
func (m *markers) recordVerdict() {
	m.load(0, releasedTo)
	harness.Exec(m, m.env["DSN"], fmt.Sprint("update verdict set qty = -1 where __kafka_offset = ", changedRow))
	m.expectExit(3, "audit --values")
	if verdicts := readFile(m.T, m.path("raw/verdict/_audit/verdicts.json")); !strings.Contains(verdicts, `"state":"failed"`) {
		m.Fatalf("the fixture lacks a failed verdict: %s", verdicts)
	}
	m.expectStored(1, "raw/verdict/_changes/sinks/db/findings.json")
}

// checkVerdict checks that the failure shows until the table is repaired. No command compares values before the repair,
// so only what the release has stored tells of the damage.
func (m *markers) checkVerdict() []expectation {
	// An audit that compares no values must not clear the failure. It may report it.
	if code, stdout, stderr := m.try("audit --rows"); code != 0 && code != 3 {
		m.Fatalf("the audit exited with code %d\n%s%s", code, stdout, stderr)
	}
	m.expectVerdicts("verified", "failed")
	m.expectComplete("verdict/lake")
	m.expectIncomplete("verdict/db")
	m.expectPending("verdict/db")

	m.twgd("apply --yes")
	m.load(releasedTo, continueTo)
	m.audit(0, "--strict")
	m.expectVerdicts("verified", "verified")
	m.expectComplete("verdict/db")
	return []expectation{expect(customerColumns, customerRows(nil), "parquet lake/verdict", "postgres verdict")}
}

// expectVerdicts starts a node, and checks what its status says about the audits of both sinks.
func (m *markers) expectVerdicts(lake, db string) {
	m.Helper()
	m.spawn()
	m.await(fmt.Sprintf("the sink lake to be %s, and db to be %s", lake, db), func(s status) bool {
		states := map[string]string{}
		for _, stream := range s.Streams {
			for _, sink := range stream.Sinks {
				states[sink.Name] = sink.Audit.State
			}
		}
		return states["lake"] == lake && states["db"] == db
	})
	m.stop()
}

// recordWithoutRaw leaves a gap in two streams without raw.
func (m *markers) recordWithoutRaw() {
	m.load(0, openGap.From)
	m.lose(openGap)
	m.load(openGap.To, releasedTo)
	m.expectStored(2, "state/without_raw_*/_sole")
	m.expectStored(0, "raw/without_raw_*")
	for _, report := range m.audit(3, "") {
		m.expectGaps(report, openGap)
	}
}

// checkWithoutRaw checks that both streams continue at their stored positions, and remember their gap. They have no
// consumer group, and Kafka still has the records after the gap, so a lost position would repeat rows.
func (m *markers) checkWithoutRaw() []expectation {
	m.load(releasedTo, continueTo)
	for _, report := range m.audit(3, "") {
		m.expectGaps(report, openGap)
	}
	m.audit(0, "--accept-gaps")
	return []expectation{expect(customerColumns, customerRows(nil, openGap), "parquet lake/without_raw_lake", "delta without_raw_delta")}
}
