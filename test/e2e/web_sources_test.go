//go:build e2e

package e2e

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed web_servers.py
var webServersScript string

// webServers are a REST API and a WebSocket feed in Python. All their credentials start with s3cret.
type webServers struct {
	t         *testing.T
	dir, ca   string
	api, feed string // host:port
}

func startWebServers(t *testing.T) *webServers {
	packages, err := servers.WebSockets(t.Context())
	harness.Must(t, err)
	certs, err := servers.MakeCertificates(t.TempDir())
	harness.Must(t, err)
	w := &webServers{t: t, dir: t.TempDir(), ca: certs.CA}
	harness.Must(t, w.publish(t.Context(), 0, 0, 0))
	exited := make(chan error)
	go func() {
		exited <- servers.PythonJSON(t.Context(), webServersScript, nil, nil, w.dir, certs.Server, packages)
	}()
	t.Cleanup(func() {
		if err := <-exited; t.Failed() {
			t.Log("the Python servers: ", err)
		}
	})
	harness.Await(t, "the Python servers", time.Minute, func() (string, bool) {
		ports := w.words("ports")
		if len(ports) == 2 {
			w.api, w.feed = "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1]
		}
		return "no ports", len(ports) == 2
	})
	return w
}

func (w *webServers) words(file string) []string {
	text, _ := os.ReadFile(filepath.Join(w.dir, file))
	return strings.Fields(string(text))
}

// endFaults stops the API's occasional throttling and truncated responses.
func (w *webServers) endFaults() error {
	return os.WriteFile(filepath.Join(w.dir, "steady"), nil, 0o600)
}

// publish makes the records below to available.
func (w *webServers) publish(_ context.Context, _, _, to int) error {
	name := filepath.Join(w.dir, "count")
	if err := os.WriteFile(name+".new", fmt.Append(nil, to), 0o600); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

// rig returns a rig for a source with these options, besides the key and the CA.
func (w *webServers) rig(kind string, options ...map[string]any) *sourceRig {
	all := map[string]any{"key": "id", "tls": map[string]any{"ca_file": w.ca}}
	for _, o := range options {
		maps.Copy(all, o)
	}
	return &sourceRig{t: w.t, send: w.publish, source: func(int) map[string]any { return map[string]any{kind: all} }}
}

func (w *webServers) rest(options map[string]any) *sourceRig {
	return w.rig("rest", map[string]any{"url": "https://" + w.api + "/orders?key=s3cret-key", "records": "data", "poll": "200ms"}, options)
}

func (w *webServers) websocket(options map[string]any) *sourceRig {
	return w.rig("websocket", map[string]any{"url": "wss://" + w.feed + "/?key=s3cret-key", "token": "s3cret-token",
		"keepalive": map[string]any{"interval": "1s", "timeout": "2m"}}, options)
}

func (w *webServers) resumable() *sourceRig {
	return w.websocket(map[string]any{"subscribe": `{"key":"s3cret-message"}`,
		"resume": map[string]any{"field": "id", "message": `{"after":{token}}`, "consecutive": true}})
}

// expectNoSecrets searches the node's log, and the source's own objects in raw.
func (r *sourceRig) expectNoSecrets() {
	n := r.nodes[0]
	if strings.Contains(n.Log(), "s3cret") {
		r.t.Error("the log has a secret")
	}
	harness.Must(r.t, filepath.WalkDir(strings.TrimPrefix(n.Streams[0].Raw.To, "file://"), func(name string, _ fs.DirEntry, _ error) error {
		if data, _ := os.ReadFile(name); strings.Contains(string(data), "s3cret") {
			r.t.Errorf("%s has a secret", name)
		}
		return nil
	}))
}

func TestRESTSource_Long(t *testing.T) {
	t.Parallel()
	w := startWebServers(t)
	harness.Must(t, w.endFaults()) // audit does not retry its request
	r := w.rest(map[string]any{"token": "s3cret-token"})
	r.works()
	r.expectNoSecrets()
}

func TestRESTSourceSurvivesKills_Long(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"link", "cursor", "offset", "watermark", "link with overlap"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startWebServers(t)
			oauth := map[string]any{"token_url": "https://" + w.api + "/token", "client_id": "twgd", "client_secret": "s3cret-password", "ca_file": w.ca}
			r := w.rest(map[string]map[string]any{
				"link":              {"token": "s3cret-token"},
				"cursor":            {"pages": "cursor", "next": "next", "oauth2": oauth},
				"offset":            {"pages": "offset", "user": "twgd", "password": "s3cret-password"},
				"watermark":         {"pages": "watermark", "token": "s3cret-token", "watermark": map[string]any{"field": "at", "param": "since", "page_size": 230}},
				"link with overlap": {"token": "s3cret-token", "id": "id", "watermark": map[string]any{"field": "at", "param": "since", "overlap": "5s"}},
			}[name])
			const records = 60_000
			r.send = func(ctx context.Context, node, from, to int) error {
				if to == records { // audit does not retry its request
					return errors.Join(w.endFaults(), w.publish(ctx, node, from, to))
				}
				return w.publish(ctx, node, from, to)
			}
			r.survivesKills(records)
			r.expectNoSecrets()
		})
	}
}

func TestRESTSourceOnThreeNodes_Long(t *testing.T) {
	t.Parallel()
	w := startWebServers(t)
	harness.Must(t, w.endFaults())
	w.rest(map[string]any{"token": "s3cret-token"}).runsOnThreeNodes(9000)
}

func TestWebSocketSource(t *testing.T) {
	t.Parallel()
	r := startWebServers(t).resumable()
	r.works()
	r.expectNoSecrets()
	if code, out := r.nodes[0].Ask("run", "--once"); code != 2 || !strings.Contains(out, "has no end") {
		t.Errorf("run --once exits with code %d: %s", code, out)
	}
}

func TestWebSocketSourceSurvivesKills_Long(t *testing.T) {
	t.Parallel()
	r := startWebServers(t).resumable()
	r.survivesKills(60_000)
	r.expectNoSecrets()
}

// The feed publishes 100 records during each of four outages. Exactly those are missing, and audit says so.
func TestWebSocketSourceRecordsGaps_Long(t *testing.T) {
	t.Parallel()
	const part, missed = 12_000, 100
	w := startWebServers(t)
	r := w.websocket(map[string]any{"subscribe": `{"live":true}`, "accept_loss": true})
	r.start(1)
	n := r.nodes[0]
	var want []string
	for i := range 5 {
		from := i * (part + missed)
		if i > 0 {
			n.Kill()
			r.sending(0, from-missed, from)()
			n.Start()
		}
		harness.Await(t, "the subscription", sourcePatience, func() (string, bool) { return "none", len(w.words("subscriptions")) > i })
		r.sending(0, from, from+part)()
		r.awaitRows((i + 1) * part)
		for id := from; id < from+part; id++ {
			want = append(want, fmt.Sprintf("%d row-%[1]d", id))
		}
	}
	got := harness.Query[string](t, r.dsn, "select id::bigint || ' ' || name from orders order by id")
	if strings.Join(got, ",") != strings.Join(want, ",") {
		t.Errorf("the table's %d rows differ from the %d that were sent", len(got), len(want))
	}
	if code, out := n.Ask("audit"); code == 0 || strings.Count(out, "disconnected") != 4 {
		t.Errorf("audit exits with code %d: %s", code, out)
	}
	harness.Await(t, "audit to accept the gaps", sourcePatience, func() (string, bool) {
		code, out := n.Ask("audit", "--accept-gaps")
		return out, code == 0
	})
}
