//go:build e2e

package e2e

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestHTTPSourceReportsWhatItCannotUse_Long(t *testing.T) {
	t.Parallel()
	address := newListeners(t).addresses[0]
	r := &sourceRig{t: t, source: func(int) map[string]any {
		return map[string]any{"http": map[string]any{"listen": address, "key": "id"}}
	}}
	r.start(1)
	n := r.nodes[0]
	n.Says(sourcePatience, "accepting records")
	post := func(contentType, body, want string) {
		response, err := http.Post("http://"+address, contentType, strings.NewReader(body))
		harness.Must(t, err)
		defer response.Body.Close()
		if got, _ := io.ReadAll(response.Body); !strings.Contains(string(got), want) {
			t.Errorf("status %d: %s", response.StatusCode, got)
		}
	}
	post("application/x-ndjson", `{"id":0,"name":"row-0"}`+"\n"+`{"id":1,"name":"cut \ud83d"}`+"\n{\"id\":2,\"name\":\"caf\xe9\"}\n", `"stored":3,"duplicates":0,"invalid":2`)
	post("application/json", `[{"id":3,"name":NaN},{"id":4,"name":"row-4"}]`, `"stored":2,"duplicates":0,"invalid":1`)
	r.expect(5, 1, 2, 3)
	harness.Await(t, "the rejected records", sourcePatience, func() (string, bool) {
		_, out := n.Ask("quarantine", "cat", "--sink", "db")
		return out, strings.Contains(out, "surrogate") && strings.Contains(out, "invalid UTF-8") && strings.Contains(out, "invalid character 'N'")
	})

	for range 20 {
		post("text/csv", "{}", "unsupported Content-Type")
	}
	n.Says(sourcePatience, "refused requests")
	if counted, logged := n.Metric("twg_source_refused_requests_total", `status="415"`), strings.Count(n.Log(), "refused requests"); counted != 20 || logged >= 20 {
		t.Errorf("%v refusals are counted, and %d logged", counted, logged)
	}
}
