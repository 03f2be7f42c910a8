package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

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

func TestStatusListsTheWorstTables(t *testing.T) {
	const want = `
  lake: 1000 tables (1 blocked, 1 behind, 998 live)
    table                                 state    behind  delay  last commit
    bills\x1b[2J\t                        blocked  1200    1m35s  2m30s ago
    s3://a-bucket/with/a/long/path/users  behind   ?       ?      none seen
    orders                                live     3       2s     12s ago
    and 997 more; --tables TEXT filters by name, and --tables '*' lists all
    bills\x1b[2J\t: 403\nForbidden (for 1m30s)
`
	var out strings.Builder
	if err := writeStatus(&out, overviewOfTables(), nil, true); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant%s%v", &out, want, err)
	}
}

func TestTopFitsTheTablesIntoTheTerminal(t *testing.T) {
	const want = `
  lake: 1000 tables (1 blocked, 1 behind, 998 live)
    table                            state       behind     delay    last commit
    bills\x1b[2J\t                   blocked       1200     1m35s      2m30s ago
      access denied (for 1m30s)
    …a-bucket/with/a/long/path/users behind           ?         ?      none seen
    orders                           live             3        2s        12s ago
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
