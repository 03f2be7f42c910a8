//go:build e2e

package e2e

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// dataTraffic is a proxy for S3 that counts the bytes of data files.
type dataTraffic struct {
	url           string
	mu            sync.Mutex
	read, written int64
}

func newDataTraffic(t *testing.T) *dataTraffic {
	target, err := url.Parse(suite.S3.Endpoint())
	harness.Must(t, err)
	d, proxy := &dataTraffic{}, httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		switch path := r.Request.URL.Path; {
		case !strings.HasSuffix(path, ".parquet") || strings.Contains(path, "_delta_log") || r.StatusCode >= 300:
		case r.Request.Method == http.MethodGet:
			d.read += r.ContentLength
		case r.Request.Method == http.MethodPut:
			d.written += r.Request.ContentLength
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	d.url = server.URL
	return d
}

// take returns the counts since its last call.
func (d *dataTraffic) take() (read, written int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	read, written, d.read, d.written = d.read, d.written, 0, 0
	return read, written
}

// Each data file has rows of all partitions, and is mostly random values.
func TestCommandsReadEachDataFileOnce_Long(t *testing.T) {
	t.Parallel()
	l := newLakehouse(t, servers.IcebergOptions{S3: suite.S3})
	for _, c := range []struct {
		format, keep     string
		partitions, rows int
	}{
		{"iceberg", "all", 3, 900}, {"iceberg", "all", 30, 9000}, {"iceberg", "latest", 30, 900},
		{"delta", "all", 3, 900}, {"delta", "all", 30, 9000}, {"delta", "latest", 30, 900},
	} {
		t.Run(fmt.Sprintf("%s keeps %s of %d rows in %d partitions", c.format, c.keep, c.rows, c.partitions), func(t *testing.T) {
			t.Parallel()
			traffic := newDataTraffic(t)
			options := map[string]any{"keep": c.keep, "rows": "typed", "roll": map[string]any{"age": "1h"}}
			if settings := "region=us-east-1&use_path_style=true&endpoint=" + url.QueryEscape(traffic.url); c.format == "iceberg" {
				options["catalog"], options["table"] = map[string]any{"uri": l.gateway.URL, "storage": settings}, "sales.t"+rand.Text()
			} else {
				bucket, err := suite.S3.NewBucket(t.Context())
				harness.Must(t, err)
				options["to"] = "s3://" + bucket + "/orders?" + settings
			}
			b := lay(t, int32(c.partitions), func(s *harness.Stream) {
				s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]any{"noise": "text"}}}
				s.Sinks = []harness.Sink{{Name: "lake", Deadline: "3h", Other: map[string]any{c.format: options}}}
			})
			forget := []string{"forget", "--yes"}
			for range 2 {
				records := make([]harness.Record, c.rows/2)
				for i := range records {
					noise := make([]byte, 3000)
					rand.Read(noise)
					records[i] = harness.Record{Partition: int32(i % c.partitions), Key: []byte(rand.Text()), Value: fmt.Appendf(nil, `{"noise":"%x"}`, noise)}
					if i < c.partitions {
						forget = append(forget, "--key", string(records[i].Key))
					}
				}
				b.Send(records...)
				b.exits(0, "", "run", "--once")
			}
			_, table := traffic.take()
			if table < int64(c.rows)*3000 {
				t.Fatalf("the proxy has seen only %d bytes of the table", table)
			}
			// The limits are multiples of the table's size. Footers, offsets and ids add a little.
			within := func(maxRead, maxWritten float64, want string, command ...string) {
				t.Helper()
				b.exits(0, want, command...)
				read, written := traffic.take()
				report := t.Logf
				if float64(read) > maxRead*float64(table) || float64(written) > maxWritten*float64(table) {
					report = t.Errorf
				}
				report("%s reads %.2f and writes %.2f times the table", command[:2], float64(read)/float64(table), float64(written)/float64(table))
			}
			within(1.3, 0, fmt.Sprintf("%d rows compared with raw, 0 differences", c.rows), "audit", "--values")
			b.node.Start() // nodes carry out the request
			b.committed()
			within(1.9, 1.1, "", forget...)
			b.stop()
			left := c.rows - 2*c.partitions
			within(0.5, 1.1, fmt.Sprintf("%d rows rebuilt", left), "sink", "rebuild", "s/lake")
			b.exits(0, fmt.Sprintf("%d rows compared with raw, 0 differences", left), "audit", "--values")
		})
	}
}
