//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// beforeFindings is the last release that does not read the log of findings.
const beforeFindings = "0.6.0"

func TestAnEarlierReleaseSeesTheDamageThatAnAuditHasFound_Long(t *testing.T) {
	t.Parallel()
	earlier, err := servers.Release(t.Context(), beforeFindings)
	harness.Must(t, err)
	for name, repairers := range map[string][]string{"this release repairs": {program, earlier}, beforeFindings + " repairs": {earlier, program}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := deployDamagedTable(t)
			for _, m.program = range repairers {
				m.expectDamage()
			}

			m.program = repairers[0]
			m.followStatus()
			m.expectNoChangedRow()
			m.program = repairers[1]
			m.followStatus()

			for _, m.program = range repairers {
				m.expectNoDamage()
			}
		})
	}
}

// deployDamagedTable lets this release find a changed value in the table of the sink db.
func deployDamagedTable(t *testing.T) *markers {
	m := &markers{&warehouse{deployment: deploy(t, harness.Dir(t))}, "verdict"}
	writeFile(t, m.config, readFile(t, "testdata/markers/verdict.yaml"))
	admin := kadm.NewClient(m.client())
	defer admin.Close()
	_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, m.topic)
	harness.Must(t, err)
	m.load(0, releasedTo)
	harness.Exec(t, m.env["DSN"], fmt.Sprint("update verdict set qty = -1 where __kafka_offset = ", changedRow))
	m.expectExit(3, "audit --values")
	return m
}

// standing is what a node's status says about the stream and its sink db.
type standing struct {
	level, headline string
	audit           harness.AuditStatus
}

// readStanding runs a node until it has read the stored verdicts.
func (m *markers) readStanding() (got standing) {
	m.Helper()
	m.spawn()
	defer m.stop()
	m.await("the node to fill both sinks, and to know their audits", func(s status) bool {
		return len(s.Streams) == 1 && s.Streams[0].Complete(releasedTo) && s.Streams[0].Sink("lake").Audit.State == "verified"
	})
	var overview struct {
		Streams []struct {
			Verdict struct{ Level, Text string }
			Sinks   []harness.SinkStatus
		}
	}
	harness.Must(m, json.Unmarshal(m.twgd("status"), &overview))
	stream := overview.Streams[0]
	return standing{stream.Verdict.Level, stream.Verdict.Text, harness.StreamStatus{Sinks: stream.Sinks}.Sink("db").Audit}
}

func (m *markers) expectDamage() {
	m.Helper()
	if got := m.readStanding(); got.level != "bad" || got.audit.State != "failed" {
		m.Errorf("%s has the status %+v for a damaged table", m.program, got)
	}
	m.expectIncomplete("verdict/db")
	m.expectComplete("verdict/lake")
	m.expectPending("verdict/db")
}

func (m *markers) expectNoDamage() {
	m.Helper()
	if got := m.readStanding(); got.level == "bad" || got.audit.State == "failed" {
		m.Errorf("%s has the status %+v for a repaired table", m.program, got)
	}
	m.expectComplete("verdict/db")
	m.expectPending()
}

func (m *markers) expectNoChangedRow() {
	m.Helper()
	harness.Exec(m, m.env["DSN"], "do $$ begin assert not exists (select from verdict where qty < 0), 'the row is not repaired'; end $$")
}

var printedCommand = regexp.MustCompile("`twgd ([^`]*)`")

// followStatus runs the commands that the status prints, if it reports an error.
func (m *markers) followStatus() {
	m.Helper()
	got := m.readStanding()
	m.Logf("%s: %+v", m.program, got)
	if got.level != "bad" {
		return
	}
	remedy := got.headline
	if !printedCommand.MatchString(remedy) { // the earlier release prints it with the sink
		remedy = got.audit.Text
	}
	for _, command := range printedCommand.FindAllStringSubmatch(remedy, -1) {
		args := strings.Fields(command[1])
		if i := slices.Index(args, "-c"); i >= 0 { // the deployment adds its file
			args = slices.Delete(args, i, i+2)
		}
		if args[0] == "apply" {
			args = append(args, "--yes")
		}
		m.twgd(strings.Join(args, " "))
	}
}
