//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/test/harness"
)

// requestCounter is a proxy for the S3 server that counts requests by operation and prefix.
type requestCounter struct {
	*httptest.Server
	mu     sync.Mutex
	counts map[string]int
}

func countRequests(t *testing.T) *requestCounter {
	target, err := url.Parse(suite.S3.Endpoint())
	harness.Must(t, err)
	c, proxy := &requestCounter{counts: map[string]int{}}, httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // a stopping node cancels its requests
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		c.counts[requestKind(r)]++
		c.mu.Unlock()
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(c.Close)
	return c
}

// variablePart matches the folders and names that differ between nodes, partitions and objects.
var variablePart = regexp.MustCompile(`[^/]*[0-9][^/]*`)

func requestKind(r *http.Request) string {
	if r.URL.Query().Has("list-type") {
		return "LIST " + variablePart.ReplaceAllString(r.URL.Query().Get("prefix"), "*")
	}
	_, key, _ := strings.Cut(r.URL.Path[1:], "/")
	return r.Method + " " + variablePart.ReplaceAllString(key, "*")
}

// during counts the requests of a period, and returns their rate per minute and a table of them.
func (c *requestCounter) during(period time.Duration) (perMinute float64, table string) {
	c.mu.Lock()
	clear(c.counts)
	c.mu.Unlock()
	time.Sleep(period)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kind := range slices.SortedFunc(maps.Keys(c.counts), func(a, b string) int { return cmp.Or(c.counts[b]-c.counts[a], cmp.Compare(a, b)) }) {
		rate := float64(c.counts[kind]) / period.Minutes()
		perMinute, table = perMinute+rate, table+fmt.Sprintf("%6.1f %s\n", rate, kind)
	}
	return perMinute, table
}

// idleBed is nodes with a Kafka stream and a stream of files in a bucket. Each stream has a Postgres and a
// Parquet sink, and default settings.
type idleBed struct {
	*testing.T
	requests    *requestCounter
	bucket, dsn string
	producer    *harness.Producer
	nodes       []*harness.Node
	rounds      int
}

const idlePartitions = 6

func layIdle(t *testing.T, nodes int) *idleBed {
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	topic := suite.Topic(t, idlePartitions+1, nil) // the last one stays empty
	b := &idleBed{T: t, requests: countRequests(t), bucket: bucket, dsn: suite.Database(t), producer: suite.Producer(t, topic)}
	at := func(prefix string) string {
		return strings.Replace(suite.S3.URL(bucket, prefix), url.QueryEscape(suite.S3.Endpoint()), url.QueryEscape(b.requests.URL), 1)
	}
	streams := []harness.Stream{{Name: "events"}, {Name: "files"}}
	streams[0].Source.Kafka = harness.Kafka{Brokers: suite.Kafka.Brokers(), Topics: []string{topic.Name}, Group: "g-" + topic.Name}
	streams[1].Source.Other = map[string]any{"files": map[string]any{"from": at("in/"), "key": "id"}}
	for i := range streams {
		s := &streams[i]
		s.Raw.To = at("raw")
		s.Sinks = []harness.Sink{{Name: "db", Postgres: &harness.Postgres{DSN: b.dsn, Table: s.Name}}, {Name: "lake", Parquet: &harness.Parquet{To: at("lake")}}}
	}
	for i := range nodes {
		b.nodes = append(b.nodes, suite.Node(t, fmt.Sprint("n", i+1), streams...))
	}
	if nodes > 1 {
		harness.Gather(t, b.nodes)
	}
	return b
}

func (b *idleBed) start() {
	for _, n := range b.nodes {
		n.Start()
	}
	if len(b.nodes) > 1 {
		b.nodes[0].Full(2*time.Minute, len(b.nodes))
	}
}

func (b *idleBed) put(key, body string) {
	_, err := suite.S3.Client().PutObject(b.Context(), &s3.PutObjectInput{Bucket: &b.bucket, Key: &key, Body: strings.NewReader(body)})
	harness.Must(b, err)
}

// obey checks that all nodes carry out a command that reaches one of them, and one that reaches none.
func (b *idleBed) obey() {
	begin := time.Now()
	args := []string{"forget", "--stream", "files", "--yes", "--no-wait"}
	for p := range idlePartitions {
		args = append(args, "--key", fmt.Sprint("0-", p))
	}
	if code, out := b.nodes[0].Ask(args...); code != 0 {
		b.Fatalf("forget exits with %d:\n%s", code, out)
	}
	harness.Await(b, "the erasure", 2*time.Minute, func() (string, bool) {
		keys := harness.Query[string](b, b.dsn, "select convert_from(__kafka_key, 'UTF8') from files order by 1")
		return fmt.Sprint(keys), fmt.Sprint(keys) == "[1-0 1-1 1-2 1-3 1-4 1-5]"
	})
	b.Logf("the rows are erased after %v", time.Since(begin).Round(100*time.Millisecond))

	begin = time.Now()
	b.put("raw/events/_paused/db.json", "{}")
	for _, n := range b.nodes {
		n.Says(2*time.Minute, "sink paused")
	}
	b.Logf("all nodes have found the pause marker after %v", time.Since(begin).Round(100*time.Millisecond))
}

// work sends records to the Kafka partitions and stores as many files, and waits until Postgres has them.
func (b *idleBed) work() {
	begin := time.Now()
	for p := range int32(idlePartitions) {
		b.producer.Send(harness.Plain(p, 1, 20)...)
		id := fmt.Sprintf("%d-%d", b.rounds, p)
		b.put("in/"+id+".ndjson", `{"id":"`+id+"\"}\n")
	}
	b.rounds++
	for _, table := range []string{"events", "files"} {
		harness.Await(b, "the rows of "+table, 2*time.Minute, func() (string, bool) {
			if !harness.Query[bool](b, b.dsn, "select to_regclass($1) is not null", table)[0] {
				return "no table", false
			}
			rows := harness.Query[int64](b, b.dsn, "select count(*) from "+table)[0]
			return fmt.Sprint(rows, " rows"), rows == int64(b.rounds*idlePartitions)
		})
		b.Logf("Postgres has the rows of %s after %v", table, time.Since(begin).Round(100*time.Millisecond))
	}
}

func TestIdleNodesMakeFewStoreRequests_Long(t *testing.T) {
	const findings = 4 // each of the two streams reads its log of findings twice a minute
	for _, c := range []struct{ nodes, limit int }{{3, 30 + findings}, {1, 20 + findings}} {
		t.Run(fmt.Sprint(c.nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			b := layIdle(t, c.nodes)
			b.start()
			b.work()
			for _, n := range b.nodes { // a stop commits the open Parquet files
				n.Terminate()
			}
			for _, n := range b.nodes {
				n.Exit(time.Minute)
			}
			b.start()
			time.Sleep(75 * time.Second)                      // partitions are assigned, and the checks that follow a start are over
			rate, table := b.requests.during(notice.Fallback) // which includes the slowest polls
			t.Logf("%.1f requests a minute:\n%s", rate, table)
			if rate > float64(c.limit) {
				t.Errorf("%.1f requests a minute, want at most %d", rate, c.limit)
			}
			b.work()
			b.obey()
		})
	}
}
