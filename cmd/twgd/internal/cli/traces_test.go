package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record's trace goes on through raw into the sink.
func TestTraceOfARecord(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var mu sync.Mutex
	var spans []byte
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		spans = append(spans, body...)
	}))
	defer collector.Close()
	file := l.config("one", "", "")
	text, err := os.ReadFile(file)
	l.must(err)
	l.must(os.WriteFile(file, bytes.Replace(text, []byte("http: "), []byte("traces: {to: \""+collector.URL+"\"}, http: "), 1), 0o644))
	stop := l.start(file)
	l.produce("untraced")
	l.must(l.client.ProduceSync(t.Context(), &kgo.Record{Value: []byte("traced"),
		Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")}}}).FirstErr())
	l.covered(2)
	stop() // which sends them
	id := []byte("\x0a\xf7\x65\x19\x16\xcd\x43\xdd\x84\x48\xeb\x21\x1c\x80\x31\x9c")
	if n := bytes.Count(spans, id); n != 2 || !bytes.Contains(spans, []byte("store in raw")) || !bytes.Contains(spans, []byte("write to lake")) {
		t.Errorf("%d spans: %q", n, spans)
	}
}
