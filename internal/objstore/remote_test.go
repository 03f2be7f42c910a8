package objstore_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// listen serves s on a loopback address, and returns a function that opens a prefix there. clients gets the
// address of each connection.
func (s *fakeS3) listen(t *testing.T, clients *sync.Map) func(prefix string) objstore.Bucket {
	credentials(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		clients.Store(r.RemoteAddr, true)
		resp, _ := s.RoundTrip(r)
		maps.Copy(w.Header(), resp.Header)
		w.WriteHeader(resp.StatusCode)
		io.Copy(w, resp.Body)
	}))
	t.Cleanup(server.Close)
	return func(prefix string) objstore.Bucket {
		b := open(t, "s3://bucket/"+prefix+"?use_path_style=true&endpoint="+server.URL, objstore.Options{})
		t.Cleanup(func() { b.Close() })
		return b
	}
}

func TestPrefixesShareConnections(t *testing.T) {
	var clients sync.Map
	at := newFakeS3().listen(t, &clients)
	at("stays-open")
	for i := range 20 {
		b := at(fmt.Sprint(i))
		wantIs(t, b.Delete(t.Context(), "k"), nil)
		b.Close()
	}
	connections := 0
	for range clients.Range {
		connections++
	}
	if connections > 10 { // usually 1, but the transport may dial before a connection is back in its pool
		t.Errorf("%d connections for 20 requests in a row", connections)
	}
}

func TestBucketIsRacedOnceAndEachPrefixIsChecked(t *testing.T) {
	s, racers := newFakeS3(), 0
	s.fault = func(op, key string) fault {
		if op == "put" && strings.HasSuffix(key, "-race") {
			racers++
		}
		if strings.HasPrefix(key, "no-"+op+"/") {
			return denied
		}
		return none
	}
	at := s.listen(t, new(sync.Map))
	var probing sync.WaitGroup
	for i := range 10 {
		b := at(fmt.Sprint(i))
		probing.Go(func() {
			if err := b.Probe(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	probing.Wait()
	for _, op := range []string{"put", "get", "delete"} {
		wantIs(t, at("no-"+op).Probe(t.Context()), objstore.ErrPermission)
	}
	wantIs(t, at("allowed").Probe(t.Context()), nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	if racers != 8 {
		t.Errorf("%d racing writes, want the 8 of one race", racers)
	}
}

func TestRaceWithoutAWinnerIsRepeated(t *testing.T) {
	onS3(t, func(t *testing.T, s *fakeS3, b objstore.Bucket) {
		s.fault = func(op, key string) fault {
			if op == "put" && strings.HasSuffix(key, "-race") {
				return conflict
			}
			return none
		}
		wantIs(t, b.Probe(t.Context()), nil)
		s.fault, s.racy = nil, true
		wantIs(t, b.Probe(t.Context()), objstore.ErrPermission)
	})
}
