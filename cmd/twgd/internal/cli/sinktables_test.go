package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
)

// overviewOfTables has a sink with 1,000 tables, of which it lists three.
func overviewOfTables() *node.Overview {
	tables := &pipeline.SinkTables{Count: 1000, Omitted: 997, States: map[string]int{"live": 998, "behind": 1, "blocked": 1}, Listed: []pipeline.SinkTable{
		{Name: "bills\x1b[2J\t", State: "blocked", Behind: 1200, Delay: new(95.0), LastError: "403\nForbidden", Summary: "access denied", For: new(90.0), LastCommit: new(150.0)},
		{Name: "s3://a-bucket/with/a/long/path/users", State: "behind", Behind: pipeline.Unknown},
		{Name: "orders", State: "live", Behind: 3, Delay: new(2.0), LastCommit: new(12.0)},
	}}
	return &node.Overview{Status: node.Status{Streams: []pipeline.Status{{Name: "shop", State: "running", Sinks: []pipeline.SinkStatus{{Name: "lake", Tables: tables}}}}}}
}

func TestStatusListsOnlyTheTablesThatAreNotLive(t *testing.T) {
	const want = `
  lake: 1000 tables (1 blocked, 1 behind, 998 live)
    table                                 state    behind  delay  last commit  complete through
    bills\x1b[2J\t                        blocked  1200    1m35s  2m30s ago    -
    s3://a-bucket/with/a/long/path/users  behind   ?       ?      none seen    -
    and 998 more; --tables TEXT filters by name, and --tables '*' lists all
    bills\x1b[2J\t: 403\nForbidden (for 1m30s)
`
	var out strings.Builder
	if err := new(statusReport).write(&out, overviewOfTables(), nil); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant%s%v", &out, want, err)
	}
}

func TestStatusPrintsAnErrorOfSeveralTablesOnce(t *testing.T) {
	st := overviewOfTables()
	listed := st.Streams[0].Sinks[0].Tables.Listed
	listed[1].LastError = "no answer"
	listed[2].LastError = "no answer"
	var out strings.Builder
	if err := writeOnlyTables(&out, st, "*"); err != nil || !strings.HasSuffix(out.String(), "(for 1m30s)\n    "+listed[1].Name+" and 1 more: no answer\n") {
		t.Errorf("got\n%s%v", &out, err)
	}
}

func TestTopFitsTheTablesIntoTheTerminal(t *testing.T) {
	const want = `
  lake: 1000 tables (1 blocked, 1 behind, 998 live)
    table               state       behind     delay    last commit     complete
    bills\x1b[2J\t      blocked       1200     1m35s      2m30s ago            -
      access denied (for 1m30s)
    …/a/long/path/users behind           ?         ?      none seen            -
    orders              live             3        2s        12s ago            -
    997 other names do not contain "s"`
	view := &topView{st: overviewOfTables(), was: new(history.History), width: 80, pattern: "s"}
	if got := regexp.MustCompile(`\x1b\[[0-9]*m`).ReplaceAllString(strings.Join(view.lines(), "\n"), ""); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant%s", got, want)
	}
}

func TestStatusPassesThePatternToARemoteNode(t *testing.T) {
	const pattern = "a&b ?*"
	for want, overview := range map[string]*node.Overview{
		"stream shop: running\n  lake: 1000 tables": overviewOfTables(),
		"no sink reports its tables":                new(node.Overview), // as from release 0.5.0
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/overview" || r.URL.Query().Get("tables") != pattern {
				t.Errorf("the request is for %s", r.URL)
			}
			_ = json.NewEncoder(w).Encode(overview)
		}))
		defer server.Close()
		var out strings.Builder
		cmd := standard.root()
		cmd.SetArgs([]string{"status", "--url", server.URL, "--tables", pattern})
		cmd.SetOut(&out)
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.HasPrefix(out.String(), want) {
			t.Errorf("got\n%s\nwant %q: %v", &out, want, err)
		}
	}
}

func TestNodeShowsABrokenTableFirstAndFiltersByName_Slow(t *testing.T) {
	t.Parallel()
	var topics []string
	for i := range 12 {
		topics = append(topics, fmt.Sprintf("t%02d", i))
	}
	l := newLab(t, kfake.SeedTopics(1, topics...))
	for _, topic := range []string{"t07", "t07", "t11"} {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
	}
	log := filepath.Join(l.dir, "lake", "t07", "_delta_log")
	l.must(os.MkdirAll(log, 0o755))
	l.must(os.WriteFile(filepath.Join(log, "00000000000000000000.json"), []byte("no JSON"), 0o644))
	file := filepath.Join(l.dir, "twgd.yaml")
	l.must(os.WriteFile(file, fmt.Appendf(nil, `version: 2
node: {id: one, data_dir: %[1]s/one, http: "127.0.0.1:0", shutdown_grace: 10s}
streams:
  - name: shop
    source: {kafka: {brokers: [%[2]q], partitions: {%[3]s: [0]}}}
    raw: {to: "file://%[1]s/raw", flush: {age: 10ms}}
    sinks: [{name: lake, delta: {to: "file://%[1]s/lake/{topic}", roll: {age: 1s}}}]
`, l.dir, l.broker.ListenAddrs()[0], strings.Join(topics, ": [0], ")), 0o644))
	l.start(file)
	l.until("one table is blocked, and another has a commit", func() bool {
		tables := l.status().Sinks[0].Tables
		return tables != nil && maps.Equal(tables.States, map[string]int{"blocked": 1, "live": 11}) &&
			decode[node.Overview](l, exit.Done, "status", "-c", file, "--tables", "/t11").Streams[0].Sinks[0].Tables.Listed[0].LastCommit != nil
	})

	worst := decode[node.Overview](l, exit.Done, "status", "-c", file).Streams[0].Sinks[0].Tables
	if first := worst.Listed[0]; len(worst.Listed) != 10 || worst.Omitted != 2 || !strings.HasSuffix(first.Name, "/t07") || first.LastError == "" || first.LastCommit != nil {
		t.Errorf("the worst tables are %+v", worst)
	}
	l.wants(exit.Done, []string{"lake: 12 tables (1 blocked, 11 live)", "/t10  live   0       0s     none seen", `10 other names do not contain "lake/T1"`},
		"status", "-c", file, "--tables", "lake/T1")
	if _, body := l.get("/status?tables=*"); strings.Count(body, `"last_commit_s"`) != 12 {
		t.Errorf("/status?tables=* is %s", body)
	}
	if _, body := l.get("/metrics"); !strings.Contains(body, `twg_sink_tables{sink="lake",state="blocked",stream="shop"} 1`+"\n") {
		t.Errorf("the metrics are %s", body)
	}
}
