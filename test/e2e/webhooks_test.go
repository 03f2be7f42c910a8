//go:build e2e

package e2e

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed webhooks.py
var webhooksScript string

// listening runs a stream with an HTTP source. stop shuts it down, and returns its log.
func (r manualRun) listening(address string) (stop func() string) {
	r.t.Helper()
	var log bytes.Buffer
	cmd := r.command("run")
	cmd.Stdout, cmd.Stderr = &log, &log
	child := spawnUntilEnd(r.t, cmd)
	harness.Await(r.t, "the listener", sourcePatience, func() (string, bool) {
		if child.Ended() {
			r.t.Fatal(log.String())
		}
		conn, err := net.Dial("tcp", address)
		return fmt.Sprint(err), err == nil && conn.Close() == nil
	})
	return func() string {
		r.t.Helper()
		child.Signal(syscall.SIGTERM)
		if !child.Wait(sourcePatience) || child.Code() != 0 {
			r.t.Fatal("the node did not stop cleanly")
		}
		return log.String()
	}
}

func TestWebhooksSignedByTheSendersSDKs_Long(t *testing.T) {
	t.Parallel()
	sdks, err := servers.WebhookSDKs(t.Context())
	harness.Must(t, err)
	const secret, other = "whsec_c2lnbmluZyBzZWNyZXQgb2YgYSB0ZXN0", "whsec_YW5vdGhlciBzZWNyZXQ="
	type delivery struct {
		Scheme, Secret, ID, Body, Appended string
		Age                                int // in seconds
		want                               string
	}
	for _, scheme := range []string{"github", "stripe", "slack", "standard"} {
		t.Run(scheme, func(t *testing.T) {
			address := newListeners(t).addresses[0]
			file := strings.NewReplacer("0.0.0.0:8080", address, "scheme: github", "scheme: "+scheme).Replace(manualFiles(t, "http.md")["hooks"])
			run := newManualRun(t, file, secret)
			event := func(id, want string) delivery {
				return delivery{Scheme: scheme, Secret: secret, ID: id, Body: fmt.Sprintf("{\n  \"id\": %q, \"event_id\": %[1]q, \"text\": \"é & 🎉\"\n}", id), want: want}
			}
			send := func(deliveries ...delivery) {
				t.Helper()
				stop := run.listening(address)
				var responses []string
				harness.Must(t, servers.PythonJSON(t.Context(), webhooksScript, deliveries, &responses, sdks, address))
				for i, d := range deliveries {
					if !strings.HasPrefix(responses[i], d.want) {
						t.Errorf("%+v: got %s", d, responses[i])
					}
				}
				if log := stop(); strings.Contains(log, secret[6:]) {
					t.Error("the log has the secret")
				}
			}
			forged, changed, old, form := event("x", "401"), event("y", "401"), event("z", "401"), event("c", "200")
			forged.Secret, changed.Appended, old.Age, form.Body = other, " ", 600, "payload="+url.QueryEscape(form.Body)
			more, want := []delivery{event("a", "200"), event("b", "200")}, []string{"a", "b"}
			if scheme != "github" {
				more = append(more, old)
			}
			if scheme == "github" || scheme == "slack" {
				more, want = append(more, form), append(want, "c")
			}
			if scheme == "slack" {
				more = append(more, delivery{Scheme: scheme, Secret: secret, Body: `{"type":"url_verification","challenge":"abc"}`, want: "200 abc"})
			}
			send(event("a", "200"), forged, changed)
			send(more...) // after a restart

			rows := func(suffix string) (all []string) {
				for _, id := range want {
					all = append(all, id+suffix)
				}
				return all
			}
			run.expectRows("lake", "id, text", rows(" é & 🎉"))
			if scheme == "github" {
				run.expectRows("lake", "id, [decode(h.value) for h in __kafka_headers if h.key = 'x-github-event'][1]", rows(" issues"))
				run.expectRows("lake", "id, event", rows(" issues"))
			}
			run.expect(0, "", "audit", "--values")
		})
	}
}

func TestHTTPSourceReadsXMLWithATokenInTheURL_Long(t *testing.T) {
	t.Parallel()
	const token = "token-in-the-url"
	address := newListeners(t).addresses[0]
	run := newManualRun(t, fmt.Sprintf(`version: 2
streams:
  - name: orders
    source: {http: {listen: %q, token: "${file:/run/secrets/token}", token_param: key, key: id, headers: [":path"], xml: {records: order}}}
    raw: {to: file:///tmp/twgd/raw, compression: "null"}
    decode: {value: {columns: {id: bigint, total: "decimal(12,2)"}}}
    sinks: [{name: lake, parquet: {to: file:///tmp/twgd/lake, rows: typed}}]
`, address), token)
	stop := run.listening(address)
	for body, want := range map[string]string{
		`<s:batch xmlns:s="urn:shop"><s:order id="1"><total>19.9</total><city>Köln &amp; Bonn</city></s:order><order id="2"><total>5</total></order></s:batch>`: `{"stored":2,`,
		`<batch><order id="3"/><order>`: `{"error":`,
	} {
		response, err := http.Post("http://"+address+"/?key="+token, "application/xml", strings.NewReader(body))
		harness.Must(t, err)
		text, _ := io.ReadAll(response.Body)
		if response.Body.Close(); !strings.HasPrefix(string(text), want) {
			t.Errorf("got %s, want %s", text, want)
		}
	}
	if log := stop(); strings.Contains(log, token) || !strings.Contains(log, "refused requests") {
		t.Errorf("the log must have the refusal, but not the token:\n%s", log)
	}
	run.expectRows("lake", "id, total, city, decode(__kafka_key)", []string{"1 19.90 Köln & Bonn 1", "2 5.00 2"})
	run.expect(0, "", "audit", "--values")
	harness.Must(t, filepath.WalkDir(filepath.Join(run.dir, "raw"), func(path string, _ os.DirEntry, err error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(token)) {
			t.Errorf("%s has the token", path)
		}
		return err
	}))
}
