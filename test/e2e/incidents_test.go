//go:build e2e

package e2e

import (
	"crypto/rand"
	"html"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// With -artifacts, the test keeps a picture of the page for each incident.
func TestHeadlineGivesExtentPlaceCauseAndNextStep_Long(t *testing.T) {
	suite.NeedsOurOwn(t, servers.EnvPG)
	t.Parallel()
	browser, err := servers.Chromium(t.Context())
	harness.Must(t, err)
	var rawDenied, lakeDenied atomic.Bool
	bucket := func(denied *atomic.Bool) string {
		return bucketAt(t, denying(t, suite.S3.Endpoint(), func(r *http.Request) bool { return denied.Load() && r.Method == http.MethodPut }))
	}
	admin, role := suite.Database(t), "r"+strings.ToLower(rand.Text())
	harness.Exec(t, admin, "create role "+role+" login superuser")
	link, err := servers.NewTCPFaults(suite.Postgres.Addr())
	harness.Must(t, err)
	t.Cleanup(func() { link.Close() })
	dsn, err := servers.Via(strings.Replace(admin, "postgres@", role+"@", 1), link.Addr())
	harness.Must(t, err)

	topic := suite.Topic(t, 3, nil)
	s := suite.Stream(topic, bucket(&rawDenied))
	s.Source.Kafka.Session = "15s"
	s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"qty": "bigint"}}}
	s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn), harness.ToParquet("lake", bucket(&lakeDenied))}
	s.Sinks[0].Postgres.Rows = "typed"
	s.Sinks[1].Deadline = "10m"
	nodes := []*harness.Node{suite.Node(t, "a", s), suite.Node(t, "b", s), suite.Node(t, "c", s)}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.WaitUntil("one partition", patience, func(s harness.StreamStatus) bool { return len(s.Partitions) == 1 })
	}
	producer := suite.Producer(t, topic)
	says := func(pattern string) {
		t.Helper()
		harness.Await(t, pattern, patience, func() (string, bool) {
			_, out := nodes[0].Ask("status")
			return out, regexp.MustCompile(pattern).MatchString(out)
		})
	}
	incident := func(name, value, headline, detail string, set func(failing bool)) {
		t.Helper()
		says(`(?m)^  (caught up|keeping up)`)
		set(true)
		for p := range int32(3) {
			producer.Send(harness.Record{Partition: p, Value: []byte(value)})
		}
		says(`^\w+: s: ` + headline + `(?s:.*)` + detail + `(?s:.*)a, b, c: `)
		page, err := browser.Open(t.Context(), nodes[1].Address())
		harness.Must(t, err)
		if !regexp.MustCompile(`<h1[^>]*>s: ` + headline + `(?s:.*)id="error-texts">.*` + detail + `(?s:.*)nodes a, b, c`).MatchString(html.UnescapeString(page)) {
			t.Errorf("%s: the page is %s", name, page)
		}
		harness.Must(t, browser.Picture(t.Context(), nodes[1].Address(), t.ArtifactDir()+"/"+name+".png"))
		set(false)
	}
	const good = `{"qty":1}`
	incident("raw", good, `all 3 nodes: cannot write to raw: access denied; check s3:PutObject on s3://[\w-]+/data/`, "AccessDenied", rawDenied.Store)
	incident("lake", good, `sink lake blocked: all 3 nodes: access denied; check s3:PutObject on s3://`, "AccessDenied", lakeDenied.Store)
	incident("outage", good, `sink db unavailable; retrying: all 3 nodes: postgres://\S+ cannot connect to \S+ check the server`, "connection refused", func(failing bool) {
		harness.Must(t, link.Set(map[bool]servers.TCPMode{true: servers.TCPRefuse, false: servers.TCPPass}[failing]))
	})
	incident("login", good, `sink db blocked: all 3 nodes: postgres://\S+ login refused; correct the dsn`, "28000", func(failing bool) {
		harness.Exec(t, admin, "alter role "+role+map[bool]string{true: " nologin", false: " login"}[failing])
		harness.Exec(t, admin, "select pg_terminate_backend(pid) from pg_stat_activity where usename = '"+role+"'")
	})
	incident("rejects", `{"qty":"many"}`, `sink db has rejected 3 records recently \(.*qty.*\); see .twgd quarantine causes`, "", func(bool) {})
	harness.Await(t, "the cause in the quarantine", patience, func() (string, bool) {
		code, out := nodes[0].Ask("quarantine", "causes")
		return out, code == 0 && strings.Contains(out, "qty")
	})
}
