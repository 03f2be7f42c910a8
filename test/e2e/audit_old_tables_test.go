//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

type storedVerdict struct {
	State, Reason string
	At            time.Time
	CompletePass  time.Time `json:"complete_pass"`
}

// auditUntil runs a node until a new verdict of each sink is accepted.
func (l *repairLoad) auditUntil(what string, accept func(sink string, v storedVerdict) bool) {
	l.Helper()
	defer func(stream string) { l.stream = stream }(l.stream)
	l.stream += "\n    audit: {every: 1s}"
	began := time.Now()
	node := l.command("run")
	harness.Must(l, node.Start())
	defer node.Wait()
	defer node.Process.Signal(os.Interrupt)
	harness.Await(l, what, 2*time.Minute, func() (string, bool) {
		var stored struct{ Sinks map[string]storedVerdict }
		body, _ := os.ReadFile(filepath.Join(l.dir, "raw/orders/_audit/verdicts.json"))
		ok := json.Unmarshal(body, &stored) == nil && len(stored.Sinks) > 0
		for sink, v := range stored.Sinks {
			ok = ok && (sink == "" || v.At.After(began) && accept(sink, v))
		}
		return string(body), ok
	})
}

func (l *repairLoad) nodeCalls(state, reason string) {
	l.Helper()
	l.auditUntil("a verdict", func(sink string, v storedVerdict) bool {
		if v.State != state || !strings.Contains(v.Reason, reason) {
			l.Fatalf("sink %s: %+v, want %s with %q", sink, v, state, reason)
		}
		return true
	})
}

func TestBlockedSinkIsUnverified_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.sinks[0] = regexp.MustCompile(`://[^:@]+`).ReplaceAllString(l.sinks[0], "://nobody")
	l.nodeCalls("unverified", "nobody")
	l.table("", "metadata: offset")
	l.nodeCalls("unverified", "twgd apply")
	if plan := l.twgd(0, "plan"); strings.Contains(plan, "unreadable") {
		t.Errorf("the plan reports damage:\n%s", plan)
	}
	l.twgd(0, "apply", "--yes")
	l.nodeCalls("verified", "")
	l.exec("drop table orders")
	l.nodeCalls("failed", "table missing")
}

func TestEditThatAwaitsApplyFailsNoAudit_Long(t *testing.T) {
	l := newRepairLoad(t)
	configure := func(options string) {
		l.table("", "table: '{topic}', "+options)
		l.lakeSink("delta", "delta", options)
		l.lakeSink("lake", "parquet", strings.Replace(options, latestByK, "partition_by: day", 1))
	}
	configure("")
	l.loadThree()
	for _, edit := range []string{"metadata: offset", latestByK} {
		configure(edit)
		l.auditUntil(edit, func(sink string, v storedVerdict) bool {
			if v.State == "failed" {
				t.Errorf("%s: sink %s: %+v", edit, sink, v)
			}
			return true
		})
	}
}

func TestNodePassesOverALargeReplica_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.source = "shards: 1"
	l.stream = repairDecode + "\n    tables: [{name: q, sql: \"select * from orders where email <> 'gone'\"}]"
	const latest = "keep: latest, key: [k], key_from: value"
	l.sinks = []string{fmt.Sprintf("{name: out, from: q, postgres: {dsn: %q, table: orders, %s}}", l.dsn, latest),
		fmt.Sprintf("{name: delta, from: q, delta: {to: 'file://%s/delta', %s}}", l.dir, latest)}
	var lines strings.Builder
	for id := range 50_000 { // the last 10,000 update or delete the first keys
		email := "a"
		if id >= 45_000 {
			email = "gone"
		}
		fmt.Fprintf(&lines, `{"id":%d,"k":%d,"email":%q}`+"\n", id, id%40_000, email)
	}
	l.load("a.ndjson", lines.String())
	// A low measured rate stands for a table that is too large for one audit.
	verifySlowly := func() {
		l.audits(0, "--values")
		for _, sink := range []string{"out", "delta"} {
			path := filepath.Join(l.dir, "raw/orders/_audit/sinks", sink+".json")
			body, err := os.ReadFile(path)
			harness.Must(t, err)
			harness.Must(t, os.WriteFile(path, regexp.MustCompile(`"rate":\d+`).ReplaceAll(body, []byte(`"rate":1`)), 0o600))
		}
	}
	verifySlowly()
	began := time.Now()
	l.auditUntil("a pass of several audits", func(sink string, v storedVerdict) bool {
		if v.State != "verified" {
			t.Fatalf("sink %s: %+v", sink, v)
		}
		return v.CompletePass.After(began) && v.CompletePass.Before(v.At)
	})
	for _, accident := range []string{"update orders set email = 'x' where id = 12345", "delete from orders where id = 12345"} {
		l.exec(accident)
		l.auditUntil(accident, func(sink string, v storedVerdict) bool {
			return sink == "delta" || v.State == "failed" && strings.Contains(v.Reason, "12345")
		})
		l.twgd(0, "apply", "--yes")
		verifySlowly()
	}
}

// inBucket adds a sink of a kind whose requests pass through a proxy.
func (l *repairLoad) inBucket(kind string) *servers.S3Faults {
	proxy, err := servers.NewS3Faults(suite.S3)
	harness.Must(l, err)
	l.Cleanup(func() { proxy.Close() })
	bucket, err := suite.S3.NewBucket(l.Context())
	harness.Must(l, err)
	options := fmt.Sprintf("to: %q", proxy.URL(bucket, "lake"))
	if kind == "iceberg" {
		catalog, err := servers.Iceberg(l.Context(), servers.IcebergOptions{S3: suite.S3, Endpoint: proxy.Endpoint()})
		harness.Must(l, err)
		l.Cleanup(func() { catalog.Close() })
		options = fmt.Sprintf("catalog: {uri: %q}, table: shop.orders", catalog.URL)
	}
	if kind != "parquet" {
		options += ", compact: false"
	}
	l.sinks = append(l.sinks, fmt.Sprintf("{name: lake, %s: {%s, rows: typed}}", kind, options))
	return proxy
}

// refuseFile makes reads of the first data file that was written fail with an error code.
func refuseFile(proxy *servers.S3Faults, code string) {
	for _, r := range proxy.Requests() {
		if r.Method == "PUT" && strings.HasSuffix(r.Key, ".parquet") {
			proxy.Add(servers.S3Fault{S3Match: servers.S3Match{Op: "GetObject", Key: r.Key}, Times: -1, Do: servers.Forbidden(code)})
			return
		}
	}
}

func TestArchivedFileStopsNeitherLoadingNorPlanning_Long(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"parquet", "delta", "iceberg"} {
		t.Run(kind, func(t *testing.T) {
			l := newRepairLoad(t)
			l.source = "shards: 1"
			l.table("", "")
			proxy := l.inBucket(kind)
			l.loadThree()
			refuseFile(proxy, "InvalidObjectState")
			l.load("b.ndjson", `{"id":4}`+"\n")
			l.twgd(0, "plan", "--check")
			l.audits(0, "")
			l.audits(6, "--values --rows", "archived")
			l.exec("drop table orders")
			l.twgd(0, "apply", "--yes")
			l.selects("id", "orders", "1 2 3 4")
			if kind == "parquet" { // a newer file shows the form
				typed := l.sinks[1]
				l.sinks[1] = strings.Replace(typed, "typed", "bytes", 1)
				if plan := l.twgd(0, "plan"); !strings.Contains(plan, "the existing files use rows: typed") {
					t.Errorf("the plan overlooks the files:\n%s", plan)
				}
				l.sinks[1] = typed
			}
			proxy.Clear()
			l.audits(0, "--values", "8 rows compared")
		})
	}
}

func TestIncrementalAuditOpensFewFilesIfItMayNotListThem_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.source = "shards: 1"
	proxy := l.inBucket("iceberg")
	l.sinks[0] = strings.Replace(l.sinks[0], "rows: typed", "rows: typed, partition_by: [k]", 1)
	var lines strings.Builder
	for id := range 90_000 { // 50 small files, and a large one that takes the first four rechecks
		fmt.Fprintf(&lines, `{"id":%d,"k":%d}`+"\n", id, min(id, 50))
	}
	l.load("a.ndjson", lines.String())
	l.audits(0, "--values")
	proxy.Add(servers.S3Fault{S3Match: servers.S3Match{Op: "ListObjectsV2"}, Times: -1, Do: servers.Forbidden("AccessDenied")})
	all := map[string]bool{}
	for range 3 {
		before := len(proxy.Requests())
		l.audits(0, "--since last", "left to later audits")
		opened := map[string]bool{}
		for _, r := range proxy.Requests()[before:] {
			if strings.HasSuffix(r.Key, ".parquet") {
				opened[r.Key] = true
				all[r.Key] = true
			}
		}
		if len(opened) > 25 {
			t.Errorf("an audit has opened %d files", len(opened))
		}
	}
	if len(all) < 51 {
		t.Errorf("three audits have opened only %d files", len(all))
	}
}
