package rollout

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestANodeThatOpenedBeforeTheFirstApplyIsCompared(t *testing.T) {
	for seen, refused := range map[int]bool{0: false, 3: true} { // a starting node has seen no entry
		bucket := storetest.NewFaultBucket()
		presence := fmt.Appendf(nil, `{"version":1,"opened":0,"seen":%d,"loaded":{"sections":{"tables":"other"}}}`, seen)
		if err := bucket.Create(t.Context(), "s/_rebuild/nodes/a~1.json", presence); err != nil {
			t.Fatal(err)
		}
		s := &Stream{raw: &pipeline.RawReader{Bucket: bucket}, store: control.Store{Bucket: bucket, Stream: "s"}}
		if err := s.agree(t.Context()); (err != nil) != refused {
			t.Errorf("after entry %d: got %v", seen, err)
		}
	}
}

// A later process of the node does not prove that the earlier one has ended, because that may only be suspended.
func TestOnlyOneChangeWaitsForAKilledProcessAndNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := control.Store{Bucket: storetest.NewFaultBucket(), Stream: "s"}
		for _, id := range []string{"a~killed", "a~stopped"} {
			if err := store.Bucket.Create(t.Context(), "s/_rebuild/nodes/"+id+".json", []byte(`{"version":1,"node":"a"}`)); err != nil {
				t.Fatal(err)
			}
		}
		if err := store.Withdraw(t.Context(), "a~stopped"); err != nil {
			t.Fatal(err)
		}
		restart := func() (progress string, took time.Duration) {
			s := &Stream{Config: &pipeline.Config{Name: "s"}, raw: &pipeline.RawReader{Bucket: store.Bucket}, store: store, absent: map[string]int64{},
				Local: Local{SyncCounts: func(context.Context) {}}, Progress: func(text string) { progress += text + "\n" }}
			began := time.Now()
			if err := s.Holding(t.Context(), "a test", s.Restart); err != nil {
				t.Fatal(err)
			}
			return progress, time.Since(began)
		}
		if progress, took := restart(); took < store.AnswerTime()+control.TrustFor || !strings.Contains(progress, "waiting for a~killed to restart") {
			t.Errorf("the first change took %v:\n%s", took, progress)
		}
		if progress, took := restart(); took > time.Second {
			t.Errorf("the second change took %v:\n%s", took, progress)
		}
	})
}
