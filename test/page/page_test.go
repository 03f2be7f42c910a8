//go:build e2e

// Package page shows the status page in a real browser, in the states that an operator meets.
package page

import (
	"context"
	"flag"
	"fmt"
	"html"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/test/servers"
)

var update = flag.Bool("update", false, "write docs/images/page-backlog.png")
var pictures = flag.String("pictures", "", "write a picture of each scene into this directory")

// scene is what all nodes would answer.
type scene struct {
	name     string
	sentence string // the first one of the page
	level    string // its class; empty: nothing to do
	stream   func(*pipeline.Status)
	parts    int
	nodes    int      // of a cluster; 0: none
	down, up int      // when in the last hour db went away and came back, in steps
	lost     string   // a node that does not answer
	young    bool     // the node has only five minutes of history
	shows    []string // more text that the page must contain
	hides    string   // text that it must not contain
	idle     bool     // no records have arrived in its history
	query    string   // of the page's address
	events   []events.Event
}

func sec(s float64) *float64 { return &s }

var scenes = []scene{
	{name: "one", parts: 1, young: true, shows: []string{"Records per second, last 5 min"}, sentence: "orders: keeping up with the source at 48,200 records/s."},
	{name: "idle", parts: 1, young: true, idle: true, hides: "Bottleneck", sentence: "orders: caught up with the source.",
		stream: func(s *pipeline.Status) {
			s.Rate, s.Delay, s.Flow = 0, sec(0), &pipeline.FlowStatus{State: "normal", Bottleneck: "source"}
			s.Sinks = []pipeline.SinkStatus{{Name: "lake", State: "live", Covered: 9, Delay: sec(0), Done: sec(0)}}
		}},
	{name: "slow-sink", parts: 1, young: true, shows: []string{"Bottleneck: sink db"}, sentence: "orders: keeping up with the source at 48,200 records/s.",
		stream: func(s *pipeline.Status) {
			s.Flow = &pipeline.FlowStatus{State: "normal", Bottleneck: "sink", Sink: "db"}
		}},
	{name: "cluster", parts: 24, nodes: 3, sentence: "orders: keeping up with the source at 48,201 records/s."},
	{name: "many", parts: 2000, nodes: 3, sentence: "orders: keeping up with the source at 48,201 records/s."},
	{name: "sink-down", parts: 24, nodes: 3, level: "warn", down: 196, up: 240,
		sentence: "orders: sink db unavailable; retrying: all 3 nodes: connection refused (for 11m); 31,812,000 records pending, safe in raw.",
		stream: func(s *pipeline.Status) {
			s.Sinks[1].State, s.Sinks[1].LastError, s.Sinks[1].For, s.Sinks[1].Behind, s.Sinks[1].Delay, s.Sinks[1].Rate, s.Sinks[1].Done = "waiting", "connection refused", sec(660), 10_604_000, sec(660), 0, nil
			s.Sinks[1].Backoff = 10
		}},
	{name: "backlog", parts: 24, nodes: 3, level: "work", down: 150, up: 194, sentence: "orders: sink db is behind: 2,100,000 records pending, safe in raw; ETA 4m.",
		stream: func(s *pipeline.Status) {
			s.Sinks[1].State, s.Sinks[1].Behind, s.Sinks[1].Delay, s.Sinks[1].Rate, s.Sinks[1].Done = "behind", 700_000, sec(43), 24_000, sec(240)
		}},
	{name: "blocked", parts: 24, level: "bad", sentence: "orders: orders/7: retention deleted offsets [120, 340) before they were read; `twgd raw resume --skip-to 340` resumes without further loss (for 5m).",
		stream: func(s *pipeline.Status) {
			why := "retention deleted offsets [120, 340) before they were read; `twgd raw resume --skip-to 340` resumes without further loss"
			s.State, s.Reason, s.For, s.Partitions[7].Held = "blocked", "orders/7: "+why, sec(300), why
		}},
	{name: "kafka-away", parts: 24, shows: []string{"lag unknown for 24"}, level: "warn", sentence: "orders: Kafka unreachable; retrying: connection refused (for 3m).",
		stream: func(s *pipeline.Status) {
			s.State, s.Reason, s.For, s.Rate = "waiting", "Kafka unreachable; retrying: connection refused", sec(180), 0
			s.Behind = pipeline.Unknown
			for i := range s.Partitions {
				s.Partitions[i].Lag, s.Partitions[i].Delay = pipeline.Unknown, nil
			}
		}},
	{name: "misfits", parts: 24, nodes: 3, level: "warn", young: true, shows: []string{"<td>&lt;b&gt;discount</td>", "twgd apply"},
		sentence: "orders: 2,606 values did not fit a column in sink db (field <b>discount); keeping up with the source at 48,201 records/s.",
		stream: func(s *pipeline.Status) {
			s.Sinks[1].Misfits = []pipeline.MisfitStatus{{Topic: "orders", Field: "<b>discount", Values: 2606, Outcome: "extra"}}
		}},
	{name: "audit", parts: 24, nodes: 3, level: "bad", young: true, shows: []string{"<span>verified 12m ago (100% of raw)</span>", "<span>audit failed 12m ago</span>", "sink db: audit failed 12m ago: &lt;b&gt;qty"},
		sentence: "orders: the audit of sink db has failed; keeping up with the source at 48,201 records/s.",
		stream: func(s *pipeline.Status) {
			s.Sinks[0].Audit = &pipeline.AuditStatus{State: "verified", At: time.Now(), Text: "verified 12m ago (100% of raw)"}
			s.Sinks[1].Audit = &pipeline.AuditStatus{State: "failed", At: time.Now(), Text: "audit failed 12m ago: <b>qty differs"}
		}},
	{name: "damaged-table", parts: 24, nodes: 3, level: "bad", young: true,
		sentence: "orders: table lake.topic_0500 is damaged; run `twgd apply`; " + strings.TrimPrefix(blockedTable, "orders: "),
		shows:    []string{`<p class="bad">table lake.topic_0500 is damaged; run `, `<tbody><tr><td>lake.topic_0500</td><td class="bad">damaged</td>`, "998 live; 1 damaged)"},
		stream: func(s *pipeline.Status) {
			thousandTables(s)
			s.Sinks[0].Findings = []pipeline.Finding{{Class: "damage", Sink: "lake", Table: "lake.topic_0500", Text: "table lake.topic_0500 is damaged", Remedy: "run `twgd apply`"}}
		}},
	{name: "audits-behind", parts: 24, nodes: 3, level: "warn", young: true, shows: []string{"<span>verified 12m ago (40% of raw)</span>", `class="warn">sink db: verified 12m ago (40% of raw); set audit.time_share`},
		sentence: "orders: the background audits of sink db cannot keep up; keeping up with the source at 48,201 records/s.",
		stream: func(s *pipeline.Status) {
			s.Sinks[1].Audit = &pipeline.AuditStatus{State: "verified", At: time.Now(), Text: "verified 12m ago (40% of raw); set audit.time_share", FallingBehind: true}
		}},
	{name: "tables", parts: 24, nodes: 3, young: true, sentence: "orders: keeping up with the source at 48,201 records/s.",
		shows: []string{"<b>clean</b><span>3,000,000 written, 12,000 filtered</span><span>rule &lt;i&gt;positive: 27 rejected</span><span>failed expressions: 3 rejected</span>",
			`</div><ul><li><div class="box good leaf"><b>sink db</b>`, "<b>unused</b><span>not computed: no sink reads it</span>", "rule or expression of a table"},
		stream: func(s *pipeline.Status) {
			s.Sinks = append(s.Sinks, s.Sinks[0])
			s.Sinks[2].Name, s.Quarantine.Rejects[1].Reason = "archive", "dq"
			clean := tables.Counts{Written: 1e6, Filtered: 4000, Rejected: 10, Rules: map[string]int64{"<i>positive": 9}}
			s.Tables = []tables.Status{
				{Name: "clean", From: "orders", Sinks: []string{"lake"}, BySink: map[string]tables.Counts{"lake": clean, "db": clean}},
				{Name: "items", From: "clean", Sinks: []string{"db"}, BySink: map[string]tables.Counts{"db": {Written: 2_400_000}}},
				{Name: "unused", From: "orders", Sinks: []string{}}}
		}},
	{name: "sink-tables", parts: 24, nodes: 3, level: "bad", young: true, stream: thousandTables, sentence: blockedTable, hides: "lake.topic_0500",
		shows: []string{"Sink lake: 1,000 tables (1 blocked, 1 behind, 998 live)", "Showing the worst 10 of 1,000.",
			`<tbody><tr><td>lake.&lt;b&gt;bills</td><td class="bad">blocked</td><td class="number">36,000</td><td class="number">5 min</td><td class="number">6 min ago</td>`,
			"access denied; check s3:PutObject (for 5 min)", ">none seen</td>"}},
	{name: "sink-tables-all", parts: 24, nodes: 3, level: "bad", young: true, stream: thousandTables, sentence: blockedTable, query: "?tables=*",
		shows: []string{"lake.topic_0500", "lake.topic_0999", "Showing all 1,000."}, hides: "names contain"},
	{name: "sink-tables-filtered", parts: 24, nodes: 3, level: "bad", young: true, stream: thousandTables, sentence: blockedTable, query: "?tables=TOPIC_050",
		shows: []string{"lake.topic_0500", "10 of 1,000 names contain “TOPIC_050”."}, hides: "<td>lake.&lt;b&gt;bills"},
	{name: "node-lost", parts: 24, nodes: 3, level: "warn", lost: "node-2", sentence: "orders: 8 partitions are not assigned to a reachable node, including orders/1.",
		shows: []string{"<td>node-2</td><td>failed</td><td>worker, voter</td><td></td></tr></tbody>", ">3 minutes ago</time></p>"}},
	{name: "catalog-down", parts: 24, nodes: 3, level: "warn", young: true, stream: failingTables,
		sentence: "orders: sink lake unavailable; retrying: 60 of 60 tables failing: all 3 nodes: " + catalogDown + "; 870,000 records pending, safe in raw.",
		events: []events.Event{{Time: time.Now(), Count: 60, Level: "WARN", Text: "commit failed", Tables: []string{"a", "b", "c", "<b>d"},
			About: map[string]string{"error": strings.Repeat("an operation: ", 9) + strings.Repeat("x", 70)}}},
		shows: []string{"<b class=\"warn\">commit failed (60 times)</b><details><summary>4 tables · xxx", "<span>tables a, b, c, &lt;b&gt;d · an operation"}},
}

const blockedTable = "orders: sink lake blocked: 1 of 1,000 tables failing: all 3 nodes: table lake.<b>bills: access denied; 870,000 records pending, safe in raw."

const catalogDown = "the catalog is failing or overloaded (HTTP 503); check its health"

// failingTables gives the first sink tables that all fail alike.
func failingTables(s *pipeline.Status) {
	k := &s.Sinks[0]
	k.State, k.Backoff, k.Summary, k.LastError = "waiting", 10, catalogDown, "read table lake.t0: HTTP 503"
	k.Tables = &pipeline.SinkTables{}
	for i := range 60 {
		k.Tables.Listed = append(k.Tables.Listed, pipeline.SinkTable{Name: fmt.Sprint("lake.t", i), State: "waiting", Summary: catalogDown, LastError: "HTTP 503"})
	}
}

// thousandTables gives the first sink a blocked table, one that is being opened, and many live ones.
func thousandTables(s *pipeline.Status) {
	all := []pipeline.SinkTable{
		{Name: "lake.<b>bills", State: "blocked", Behind: 12_000, Delay: sec(300), LastError: "PUT: 403", Summary: "access denied; check s3:PutObject", For: sec(300), LastCommit: sec(360)},
		{Name: "lake." + strings.Repeat("a_long_name_", 12), State: "behind", Behind: pipeline.Unknown},
	}
	for i := len(all); i < 1000; i++ {
		all = append(all, pipeline.SinkTable{Name: fmt.Sprintf("lake.topic_%04d", i), State: "live", Behind: pipeline.Count(90_000 / i), Delay: sec(float64(i % 60)), LastCommit: sec(float64(i%60 + 1))})
	}
	s.Sinks[0].Tables = &pipeline.SinkTables{Listed: all}
	s.Sinks[0].State = "blocked"
	s.Sinks[0].LastError = "table lake.<b>bills: access denied"
}

// status is what node i of n says of the stream.
func (s *scene) status(i, n int) pipeline.Status {
	st := pipeline.Status{Name: "orders", State: "running", Topics: map[string]int{"orders": s.parts}, Rate: math.Round(48_200 / float64(n)), Delay: sec(0.3), Done: sec(0),
		Quarantine: pipeline.QuarantineStatus{Records: 12, Rejects: []pipeline.RejectCount{{Sink: "lake", Reason: "decode", Records: 9}, {Sink: "db", Reason: "sink", Records: 3}}}, Drops: map[string]int64{},
		Sinks: []pipeline.SinkStatus{{Name: "lake", State: "live", Covered: 9, Behind: 290_000, Delay: sec(6), Rate: math.Round(48_100 / float64(n)), Done: sec(6)},
			{Name: "db", State: "live", Covered: 9, Behind: 20_000, Delay: sec(0.4), Rate: math.Round(48_200 / float64(n)), Done: sec(0.4)}}}
	for p := i; p < s.parts; p += n {
		lag := pipeline.Count(0)
		if p%17 == 3 {
			lag = pipeline.Count(900 * p)
		}
		st.Partitions = append(st.Partitions, pipeline.PartitionStatus{Topic: "orders", Number: int32(p), RawNext: 1e6, End: 1e6 + lag, Lag: lag, Delay: sec(float64(lag) / 1500)})
	}
	if s.stream != nil {
		s.stream(&st)
	}
	return st
}

func (s *scene) overview(tables string) any {
	nodes, n := []map[string]any{}, max(s.nodes, 1)
	var all []pipeline.NodeStatus
	for i := range n {
		name := fmt.Sprintf("node-%d", i+1)
		if name == s.lost {
			nodes = append(nodes, map[string]any{"id": name, "error": "no answer"})
			continue
		}
		nodes = append(nodes, map[string]any{"id": name, "version": "0.7.0-dev"})
		all = append(all, pipeline.NodeStatus{Node: name, Status: s.status(i, n)})
	}
	merged := new(pipeline.Merger).Merge(time.Now(), all, s.nodes == 0)
	merged.ListTables(tables)
	out := map[string]any{"version": "0.7.0-dev", "node": map[string]any{"id": "node-1", "mode": "both", "uptime_s": 93_784}, "cluster": nil, "nodes": nodes,
		"streams": []pipeline.Status{merged}}
	if s.nodes > 0 {
		voters, tolerance := s.nodes, (s.nodes-1)/2
		c := cluster.Status{Name: "prod", Size: s.nodes, State: "ok", Leader: "node-1", Term: 7, Voters: &voters, Tolerance: &tolerance,
			Backup: &cluster.BackupStatus{Last: new(time.Now().Add(-3 * time.Minute))}}
		for i := range s.nodes {
			m := cluster.MemberStatus{ID: fmt.Sprintf("node-%d", i+1), State: "active", Roles: []string{"worker", "voter"}}
			if m.ID == s.lost {
				m.State, tolerance, c.State = "failed", 0, "degraded"
			}
			c.Members = append(c.Members, m)
		}
		out["cluster"] = c
	}
	return out
}

// past is an hour with an outage of the database, if there was one.
func (s *scene) past() any {
	var l history.Log
	now := time.Now().Truncate(time.Minute) // so that a time is labelled at the edge
	for i := range history.Points {
		if s.young && i < history.Points-21 {
			continue
		}
		f := float64(i)
		wave := 1 + math.Sin(f*0.7)*0.03 + math.Sin(f*0.23)*0.05
		st := pipeline.Status{Name: "orders", Rate: 48_000 * wave, Delay: sec(0.3 * wave),
			Sinks: []pipeline.SinkStatus{{Name: "lake", Rate: 47_500 * (2 - wave), Delay: sec(6 + f - 4*math.Floor(f/4))}, {Name: "db", Rate: 48_000 * wave, Delay: sec(0.4)}}}
		if s.idle {
			st = pipeline.Status{Name: "orders", Delay: sec(0), Sinks: []pipeline.SinkStatus{{Name: "lake", Delay: sec(0)}, {Name: "db", Delay: sec(0)}}}
		}
		if db := &st.Sinks[1]; s.down > 0 && i >= s.up {
			db.Rate, db.Delay = 72_000*wave, sec(max(0.4, float64(15*(s.up-s.down)-14*(i-s.up))))
		} else if s.down > 0 && i > s.down {
			db.Rate, db.Delay = 0, sec(float64(15*(i-s.down)))
		}
		l.Add(now.Add(-time.Duration(history.Points-1-i)*history.Step), []pipeline.Status{st})
	}
	return l.History()
}

func (s *scene) happened() any {
	ago := func(m int) time.Time { return time.Now().Add(-time.Duration(m) * time.Minute) }
	list := []events.Event{
		{Time: ago(52), Count: 1, Level: "INFO", Text: "columns added", About: map[string]string{"stream": "orders", "topic": "orders", "columns": "coupon"}},
		{Time: ago(70), Count: 1, Level: "INFO", Text: "became leader"},
	}
	if s.down > 0 {
		list = append([]events.Event{{Time: ago(11), Count: 4, Level: "WARN", Text: "sink unavailable; retrying", About: map[string]string{"stream": "orders", "sink": "db", "reason": "connection refused"}}}, list...)
	}
	return append(s.events, list...)
}

// serve returns the URL of a page with this overview, and the scene's history and events.
func (s *scene) serve(t *testing.T, overview func(tables string) any) string {
	dir, err := os.MkdirTemp("", "page")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	views := map[string]admin.View{
		"overview": func(_ context.Context, query url.Values) any { return overview(query.Get("tables")) },
		"history":  func(context.Context, url.Values) any { return s.past() },
		"events":   func(context.Context, url.Values) any { return s.happened() },
	}
	server, err := admin.Listen(admin.Options{Address: "127.0.0.1:0", DataDir: dir, Metrics: http.NotFoundHandler(), Log: slog.New(slog.DiscardHandler), Grace: time.Second,
		Live: func() error { return nil }, Ready: func() []string { return nil }, Views: views})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- server.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return server.URL()
}

func TestPage(t *testing.T) {
	browser, err := servers.Chromium(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range scenes {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			url := s.serve(t, s.overview) + s.query
			text, err := browser.Open(t.Context(), url)
			if err != nil {
				t.Fatal(err)
			}
			got := regexp.MustCompile(`<h1 id="sentence"[^>]*>(.*?)</h1>`).FindStringSubmatch(text)
			if got == nil || html.UnescapeString(got[1]) != s.sentence || !strings.Contains(got[0], `class="`+s.level+`"`) && s.level != "" {
				t.Errorf("the page begins with %q, want %q (%s)", got, s.sentence, s.level)
			}
			if strings.Contains(text, "No response") && s.lost == "" || strings.Count(text, "<canvas") != 2 {
				t.Errorf("the page has %d plots:\n%s", strings.Count(text, "<canvas"), text)
			}
			for _, want := range s.shows {
				if !strings.Contains(text, want) {
					t.Errorf("the page does not show %q", want)
				}
			}
			if s.hides != "" && strings.Contains(text, s.hides) {
				t.Errorf("the page shows %q", s.hides)
			}
			folder := *pictures
			if *update && s.name == "backlog" {
				folder = "../../docs/images"
			}
			if folder != "" {
				if err := browser.Picture(t.Context(), url, folder+"/page-"+s.name+".png"); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestPageOpensWithOneLinePerStreamAndProblemsFirst(t *testing.T) {
	browser, err := servers.Chromium(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := scene{parts: 1}
	streams := make([]pipeline.Status, 50)
	for i := range streams {
		streams[i] = s.status(0, 1)
		streams[i].Name, streams[i].Verdict.Level = fmt.Sprint("s", i), "good"
	}
	streams[10].Verdict.Level, streams[20].Verdict.Level, streams[49].Verdict.Level = "work", "warn", "bad"
	overview := s.overview("").(map[string]any)
	overview["streams"] = streams
	text, err := browser.Open(t.Context(), s.serve(t, func(string) any { return overview }))
	if err != nil {
		t.Fatal(err)
	}
	var closed []string
	for _, match := range regexp.MustCompile(`<details class="stream" data-stream="(\w+)">`).FindAllStringSubmatch(text, -1) {
		closed = append(closed, match[1])
	}
	if len(closed) != len(streams) || strings.Join(closed[:5], " ") != "s49 s20 s10 s0 s1" {
		t.Errorf("the closed streams are %v, want all, starting with s49 s20 s10 s0 s1", closed)
	}
}
