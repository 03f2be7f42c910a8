package schema

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

func newKept(s Source) (*Kept, *storetest.FaultBucket) {
	b := storetest.NewFaultBucket()
	return &Kept{Bucket: b, Stream: "orders", Registry: "main", Source: s}, b
}

// away is a registry that is gone.
var away = &shelf{failures: 1 << 30}

func TestKept(t *testing.T) {
	s := newShelf()
	s.schemas[Ref{ID: 7}] = Schema{Avro, codec.Schema{Text: `{"type": "array", "items": "Ort"}`, References: []string{`{"type": "enum", "name": "Ort", "symbols": ["ULM"]}`}}}
	k, b := newKept(s)
	for range 2 {
		if _, err := k.keep(t.Context(), Ref{ID: 7}); err != nil {
			t.Fatal(err)
		}
	}
	if s.asked != 1 {
		t.Errorf("the registry was asked %d times", s.asked)
	}
	const key = "orders/_schemas/main/7.json"
	page, err := os.ReadFile("../../docs/internals/formats/schemas.md")
	if err != nil {
		t.Fatal(err)
	}
	if body := string(b.Get(key)); !strings.Contains(string(page), "\n"+body+"\n") {
		t.Errorf("docs/internals/formats/schemas.md does not have\n%s", body)
	}
	k.Source = away
	if got, err := k.Schema(t.Context(), Ref{ID: 7}); err != nil || got.Text != s.schemas[Ref{ID: 7}].Text || len(got.References) != 1 {
		t.Errorf("without the registry: %+v, %v", got, err)
	}
	if _, err := k.Schema(t.Context(), Ref{ID: 8}); !errors.Is(err, errAway) {
		t.Errorf("a schema that is not kept: %v", err)
	}

	b.Put(key, []byte(strings.Replace(string(b.Get(key)), "ULM", "ELM", 1)))
	if _, err := k.Schema(t.Context(), Ref{ID: 7}); !errors.Is(err, errAway) || !errors.Is(err, errUseless) {
		t.Errorf("a damaged copy without the registry: %v", err)
	}
	k.Source = s
	if got, err := k.Schema(t.Context(), Ref{ID: 7}); err != nil || !strings.Contains(got.References[0], "ULM") {
		t.Errorf("a damaged copy: %+v, %v", got, err)
	}
}

func TestKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf()
		s.failures = 5
		kept, b := newKept(s)
		k := NewKeeper(kept, slog.New(slog.DiscardHandler))
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan bool)
		go func() { k.Run(ctx); close(ended) }()
		batch := &record.Batch{Records: []record.Record{
			{Value: []byte("\x00\x00\x00\x00\x07\x02")}, {Value: []byte("\x00\x00\x00\x00\x07\x04")}, {Value: []byte("{}")}, {},
			{Value: []byte("\x00\x00\x00\x00\x05\x02")}, // the registry does not have it yet
			{Value: []byte("\x02"), Headers: []record.Header{{Key: header, Value: append([]byte{1}, guid[:]...)}}},
		}}
		k.Note(batch)
		time.Sleep(20 * time.Second)
		for _, key := range []string{"7", "89791762-2336-4186-9674-299b90a802e2"} {
			if b.Get("orders/_schemas/main/"+key+".json") == nil {
				t.Errorf("%s is not kept", key)
			}
		}
		s.Lock()
		s.schemas[Ref{ID: 5}] = s.schemas[Ref{ID: 7}]
		s.Unlock()
		time.Sleep(time.Minute)
		if b.Get("orders/_schemas/main/5.json") == nil {
			t.Error("a schema that a replica had late is not kept")
		}
		s.Lock()
		asked := s.asked
		s.Unlock()
		k.Note(batch)
		k.Note(&record.Batch{Records: []record.Record{{Value: []byte("\x00\x00\x00\x00\x06\x02")}}})
		time.Sleep(time.Hour)
		stop()
		<-ended
		if s.asked != asked+mostDenials {
			t.Errorf("the registry was asked %d times for a schema that it does not have", s.asked-asked)
		}
	})
}
