package sourcetest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/sources"
)

// NumberedCases returns the cases for a source that is built on package driver. They append
// records with only a value, which is a decimal number. For a source that acknowledges its sender,
// Log.Append must return without waiting for that, and deliver the records in order once the source
// is open.
func NumberedCases(replayable bool) []Case {
	cases := []Case{
		{"in order and without a hole", inOrder},
		{"continues at the stored cursor", resumes},
		{"paused", paused},
		{"next ends with its context, close ends next", ends},
	}
	if replayable {
		cases = append(cases, Case{"goes back to an earlier cursor", rewinds})
	}
	return cases
}

func rewinds(t *testing.T, log Log) {
	appendNumbers(t, log, 0, 10)
	r := Read(t, log.New(t), NewGate())
	defer r.Close()
	p := r.Only()
	r.Until("the first records", func() bool { return r.Total() == 10 })
	start, epoch := r.Gate.start(p), r.Assigned[p].Epoch
	want := appendNumbers(t, log, 10, 20)
	r.Until("the later records", func() bool { return r.Total() == 20 })
	r.Revoked = func(e sources.Revoked) { // no earlier, because a batch with only a cursor may still be queued
		r.Gate.Store(p, start)
		e.Done()
	}
	r.Source.Seek(p, start.Next)
	r.Until("the later records again", func() bool { return r.Total() == 30 })
	if now := r.Assigned[p]; now.Epoch <= epoch || now.Next != start.Next || !slices.Equal(r.Values[p][20:], want) {
		t.Fatalf("assigned as %+v after epoch %d, read %v", now, epoch, r.Values[p])
	}
}

func (g *Gate) start(p sources.Partition) sources.Start {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stored[p]
}

// Services keeps in memory what a stream stores for its source. Pass the same one to successive
// sources, as raw outlives a process. The zero value is ready, and safe for concurrent use.
type Services struct {
	mu      sync.Mutex
	objects map[string][]byte
	schemas map[string]string
}

// Deps returns dependencies with this Store and Schema.
func (s *Services) Deps() sources.Deps {
	return sources.Deps{Client: "test", Stream: "test", Store: s, Schema: s.embed}
}

func (s *Services) embed(_ context.Context, avro string) (sources.Header, error) {
	sum := sha256.Sum256([]byte(avro))
	h := sources.Header{Key: "__value_schema_id", Value: append([]byte{1}, sum[:16]...)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.schemas == nil {
		s.schemas = map[string]string{}
	}
	s.schemas[string(h.Value)] = avro
	return h, nil
}

// SchemaOf returns the Avro schema that a record names, or an empty text.
func (s *Services) SchemaOf(r *sources.Record) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.schemas[string(r.Header("__value_schema_id"))]
}

// Create implements sources.Store.
func (s *Services) Create(_ context.Context, name string, body []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, taken := s.objects[name]; taken {
		return fmt.Errorf("%s: %w", name, fs.ErrExist)
	}
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	s.objects[name] = slices.Clone(body)
	return nil
}

// Read implements sources.Store.
func (s *Services) Read(_ context.Context, name string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, ok := s.objects[name]
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	return slices.Clone(body), nil
}

// List implements sources.Store.
func (s *Services) List(_ context.Context, folder string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool { return !strings.HasPrefix(name, folder) }), nil
}

// Delete implements sources.Store.
func (s *Services) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, name)
	return nil
}
