//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

func TestRESTEndToEndAudit(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var records []string
	edit := func(f func()) {
		mu.Lock()
		defer mu.Unlock()
		f()
	}
	order := func(id int, name string) string { return fmt.Sprintf(`{"id":%d,"name":%q}`, id, name) }
	for id := range 12 {
		records = append(records, order(id, fmt.Sprint("row-", id)))
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		edit(func() {
			from, _ := strconv.Atoi(r.FormValue("from"))
			if from+5 < len(records) {
				w.Header().Set("Link", fmt.Sprintf("<?from=%d>; rel=next", from+5))
			}
			fmt.Fprintf(w, "[%s]", strings.Join(records[from:min(from+5, len(records))], ","))
		})
	}))
	defer api.Close()
	r := &sourceRig{t: t, source: func(int) map[string]any {
		return map[string]any{"rest": map[string]any{"url": api.URL, "key": "id", "poll": "24h"}}
	}}
	r.start(1)
	r.expect(12)
	audit := func(want int, texts ...string) {
		t.Helper()
		code, out := r.nodes[0].Ask("audit", "--end-to-end")
		if code != want || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
			t.Errorf("audit exits with code %d, want %d and %q:\n%s", code, want, texts, out)
		}
	}
	edit(func() { records = append(records, order(12, "later")) })
	audit(0, "12 records read again", "0 differences", "1 records of the API are after the stream's position")

	edit(func() { records[6], records[8] = order(6, "changed"), order(99, "skipped") })
	audit(3, "2 differences", "record number 2 on page 2 of the list", "record number 4 on page 2 of the list")
}
