package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing/synctest"
	"time"
)

// This file checks that no reporter calls a table healthy or complete while the log has a finding about it.

const (
	// learningTime is how long a node may take to learn of a finding, while it can read the log. It polls every 30 s.
	learningTime = 40 * time.Second
	// startingTime is how long a new process may take to read the log for the first time.
	startingTime = 5 * time.Second
	// withdrawalTime is how long a table may keep its stored time, while there is no fault. It adds a round of the keeper.
	withdrawalTime = learningTime + 40*time.Second
)

// streamReport is a stream in /status or /overview.
type streamReport struct {
	Name    string
	Verdict struct{ Level, Text string }
	Sinks   []sinkReport
}

type sinkReport struct {
	Name     string
	Through  time.Time `json:"complete_through"`
	Audit    struct{ State string }
	Findings []struct {
		finding
		Since time.Time
	}
	Tables struct {
		Listed []struct {
			Name    string
			Through time.Time `json:"complete_through"`
		}
	}
}

// reports is what one node answers.
type reports struct {
	views   map[string][]streamReport // by path
	metrics string
}

// ask returns false if the node has not answered.
func (w *world) ask(m *machine) (r reports, answered bool) {
	p := w.newProcess("query", m.shell)
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return p.Dial(ctx, m.name+socketPort) }}}
	answered = true
	get := func(path string) []byte {
		response, err := client.Get("http://node" + path)
		if err != nil {
			answered = false
			return nil
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		answered = answered && err == nil && response.StatusCode == http.StatusOK
		return body
	}
	r.views = map[string][]streamReport{}
	w.outside(func() {
		for _, path := range []string{"/status", "/overview"} {
			var view struct{ Streams []streamReport }
			if body := get(path); answered {
				check(json.Unmarshal(body, &view))
			}
			r.views[path] = view.Streams
		}
		r.metrics = string(get("/metrics"))
	})
	return r, answered
}

// watchReports is called every few seconds. It costs nothing while the log has no finding.
func (w *world) watchReports() {
	w.verifyReports()
	if w.disturbances == 0 && time.Since(w.calmSince) >= withdrawalTime {
		w.verifyWithdrawals(time.Now().Add(-withdrawalTime))
	}
}

// verifyReports asks the nodes that have had time to learn of a finding. It returns how many reports it has compared.
func (w *world) verifyReports() (compared int) {
	for _, m := range w.machines {
		node, asked := m.node, time.Now()
		due := maps.Clone(w.log.open)
		maps.DeleteFunc(due, func(_ finding, stored time.Time) bool { return asked.Sub(stored) < learningTime })
		if node == nil || m.suspended || len(due) == 0 || asked.Sub(node.started) < startingTime {
			continue
		}
		r, answered := w.ask(m)
		if v := w.inspectFindings(); v != nil {
			w.fail(v.Kind, "%s", v.Text)
		}
		if !answered || m.node != node || node.wasKeptFromLog(asked.Add(-learningTime)) {
			continue
		}
		w.verifyReportedFindings(m, r)
		for f, stored := range due {
			if !w.log.open[f].Equal(stored) { // it has ended meanwhile
				continue
			}
			claim, n := r.contradict(f)
			if claim != "" {
				w.fail(hiddenDamage, "%v after %+v was stored, %v has %s", asked.Sub(stored), f, m, claim)
			}
			compared += n
		}
	}
	w.reportsChecked += compared
	return compared
}

// verifyReportedFindings ends the run if a node reports a finding that neither the log nor an accident explains.
func (w *world) verifyReportedFindings(m *machine, r reports) {
	for _, s := range r.views["/status"] {
		for _, k := range s.Sinks {
			for _, f := range k.Findings {
				f.stream = s.Name
				_, isOpen := w.log.open[f.finding]
				_, wasOpen := w.log.ended[f.finding]
				if !isOpen && !wasOpen && !w.explains(f.finding, f.Since, time.Now()) {
					w.fail(falseFinding, "%v reports %+v, which no accident explains", m, f.finding)
				}
			}
		}
	}
}

// contradict returns the first report that ignores a finding, or "". It also counts the reports about the finding's sink.
func (r reports) contradict(f finding) (claim string, compared int) {
	for path, view := range r.views {
		for _, s := range view {
			i := slices.IndexFunc(s.Sinks, func(k sinkReport) bool { return k.Name == f.Sink })
			if s.Name != f.stream || i < 0 { // the stream is starting, or has an earlier file
				continue
			}
			compared++
			if s.Verdict.Level != "bad" {
				return fmt.Sprintf("the headline %+v in %s", s.Verdict, path), compared
			}
			if s.Sinks[i].ignores(f) {
				return fmt.Sprintf("%+v in %s", s.Sinks[i], path), compared
			}
		}
	}
	for line := range strings.Lines(r.metrics) {
		if metricIgnores(line, f) {
			return "the metric " + line, compared
		}
	}
	return "", compared
}

func (k sinkReport) ignores(f finding) bool {
	for _, t := range k.Tables.Listed {
		if strings.Contains(t.Name, f.Topic) && !t.Through.IsZero() {
			return true
		}
	}
	listed := false
	for _, reported := range k.Findings {
		listed = listed || reported.includes(f.Topic)
	}
	return !listed || !k.Through.IsZero() || k.Audit.State == "verified"
}

var tableLabel = regexp.MustCompile(`table="([^"]*)"`)

// metricIgnores reports whether a line of /metrics calls a table healthy or complete, although a finding concerns it.
func metricIgnores(line string, f finding) bool {
	name, labels, _ := strings.Cut(line, "{")
	if !strings.Contains(labels, `stream="`+f.stream+`"`) || !strings.Contains(labels, `sink="`+f.Sink+`"`) {
		return false
	}
	isZero := strings.HasSuffix(line, "} 0\n")
	switch name {
	case "twg_sink_findings":
		return isZero && strings.Contains(labels, `class="damage"`)
	case "twg_audit_state": // 0 means verified
		return isZero
	case "twg_sink_complete_through_seconds":
		label := tableLabel.FindStringSubmatch(labels)
		return !isZero && (label == nil || label[1] == "" || strings.Contains(label[1], f.Topic))
	}
	return false
}

// reportedFinding describes a finding in the overview of the cluster, which has those of all nodes. It returns "" if there is none.
func (w *world) reportedFinding() string {
	var overview struct{ Streams []streamReport }
	check(json.Unmarshal(w.query(w.machines[0], "status"), &overview))
	for _, s := range overview.Streams {
		for _, k := range s.Sinks {
			if len(k.Findings) > 0 || k.Audit.State == "failed" {
				return fmt.Sprintf("the status has %+v", k)
			}
		}
	}
	return ""
}

// inspectWithdrawals returns a violation if a table stores a time despite a finding from before a moment.
func (w *world) inspectWithdrawals(storedBefore time.Time) *violation {
	synctest.Wait()
	if v := w.inspectFindings(); v != nil {
		return v
	}
	for f, stored := range w.log.open {
		for _, t := range w.current().Tables() {
			if !f.concerns(t) || stored.After(storedBefore) {
				continue
			}
			times := map[string]time.Time{t.Topic: w.reader.storedTime(t)}
			if t.Format == parquet {
				times = w.reader.folderTimes(t)
			}
			for topic, at := range times {
				if f.includes(topic) && at.After(withdrawn) {
					return &violation{hiddenDamage, fmt.Sprintf("%v after %+v was stored, %v stores the time %v", time.Since(stored), f, t, at)}
				}
			}
		}
	}
	return nil
}

// withdrawn is the time that a damaged table stores.
var withdrawn = time.Unix(0, 0)

func (w *world) verifyWithdrawals(storedBefore time.Time) {
	if v := w.inspectWithdrawals(storedBefore); v != nil {
		w.fail(v.Kind, "%s", v.Text)
	}
}
