package txlog

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

const example = `{"commitInfo":{"timestamp":"any type","operation":"WRITE"}}
{"protocol":{"minReaderVersion":3,"minWriterVersion":7,"readerFeatures":[],"writerFeatures":["domainMetadata"]}}
{"metaData":{"id":"a","name":"n","format":{"provider":"parquet"},"schemaString":"{}","partitionColumns":["p"],"configuration":{"k":"v"}}}
{"add":{"path":"a%20b","partitionValues":{"p":null},"size":1,"stats":"{}","tags":{"t":"1"},"baseRowId":0,"clusteringProvider":"liquid"}}
{"add":{"path":"c","size":2,"deletionVector":{"storageType":"u","pathOrInlineDv":"x","offset":1,"sizeInBytes":3,"cardinality":4}}}
{"remove":{"path":"c","deletionTimestamp":5}}
{"txn":{"appId":"spark","version":6}}
{"domainMetadata":{"domain":"d","configuration":"{}"}}
{"cdc":{"path":"ignored"}}
`

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func exampleState() *State {
	s := newState()
	must(0, s.advance(must(parseEntry("0.json", []byte(example)))))
	return s
}

func TestCheckpointKeepsTheState(t *testing.T) {
	b, want := storetest.NewFaultBucket(), exampleState()
	if len(want.Files) != 2 || want.Files["a b"] == nil || len(want.Tombstones) != 1 {
		t.Fatalf("got %+v", want)
	}
	b.Put(versionPrefix(0)+".checkpoint.parquet", must(encodeCheckpoint(want.actions())))
	b.Put(hintKey, []byte("not JSON"))
	l := &Log{Store: Store{Bucket: b}}
	if err := l.Update(t.Context()); err != nil || !reflect.DeepEqual(l.State, want) {
		t.Errorf("got %+v, %v; want %+v", l.State, err, want)
	}
}

func TestCheckpointsInSeveralFiles(t *testing.T) {
	all := exampleState().actions()
	head, rest := must(encodeCheckpoint(all[:3])), must(encodeCheckpoint(all[3:]))
	for name, files := range map[string]map[string][]byte{
		"parts": {versionPrefix(5) + ".checkpoint.0000000001.0000000002.parquet": head, versionPrefix(5) + ".checkpoint.0000000002.0000000002.parquet": rest,
			versionPrefix(6) + ".checkpoint.0000000001.0000000002.parquet": head},
		"sidecars": {versionPrefix(5) + ".checkpoint.80a083e8.json": append(must(encodeEntry(all[:3])), `{"sidecar":{"path":"s3://b/t/_delta_log/_sidecars/x.parquet"}}`...),
			sidecarDir + "x.parquet": rest},
	} {
		b := storetest.NewFaultBucket()
		for key, data := range files {
			b.Put(key, data)
		}
		b.Put(entryKey(6), []byte(`{"remove":{"path":"a b"}}`))
		l := &Log{Store: Store{Bucket: b}}
		if err := l.Update(t.Context()); err != nil || l.State.Version != 6 || len(l.State.Files) != 1 || l.State.Txn("spark") != 6 {
			t.Errorf("%s: got %+v, %v", name, l.State, err)
		}
	}
}

// endless is a store whose objects have no end.
type endless struct{ objstore.Bucket }

func (endless) ReadRange(_ context.Context, _ string, _, n int64) ([]byte, error) {
	return make([]byte, n), nil
}

func TestOversizedEntryIsNotRead(t *testing.T) {
	if _, err := (Store{Bucket: endless{}}).entry(t.Context(), 3); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "3.json: it exceeds the limit of 256 MiB") {
		t.Errorf("got %v", err)
	}
}

// wholeReads fails the test if an object is read without a limit.
type wholeReads struct {
	objstore.Bucket
	t *testing.T
}

func (b wholeReads) Read(ctx context.Context, key string) ([]byte, error) {
	b.t.Errorf("all of %s was read", key)
	return b.Bucket.Read(ctx, key)
}

func TestConflictReadsOnlyTheStartOfTheOtherEntry(t *testing.T) {
	b, own := storetest.NewFaultBucket(), []Action{{Txn: &Txn{App: "a"}}}
	b.Put(entryKey(1), append(must(encodeEntry(own)), example...))
	l := &Log{Store: Store{Bucket: wholeReads{b, t}}, State: exampleState()}
	if err := l.Commit(t.Context(), own); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v", err)
	}
}

func TestRemovalMatchesAnotherSpellingOfALocalPath(t *testing.T) {
	s := newState()
	for _, a := range []Action{{Add: &Add{Path: "/t/a%20b"}}, {Add: &Add{Path: "file:/t/c"}}, {Remove: &Remove{Path: "file:///t/a%20b"}}, {Remove: &Remove{Path: "/t/c"}}} {
		s.apply(a)
	}
	if len(s.Files) > 0 {
		t.Errorf("%v are left", s.Files)
	}
}

func TestOnlyTheLatestTombstoneOfEachFileIsKept(t *testing.T) {
	s := newState()
	for commit := range int64(10) {
		for file := range int32(20) {
			s.apply(Action{Remove: &Remove{Path: fmt.Sprint(file), Deleted: &commit, Vector: &Vector{Storage: "u", Text: fmt.Sprint("vectors-", commit), Offset: &file}}})
		}
	}
	s.DropRedundant()
	protected := map[string]int64{}
	for _, r := range s.Tombstones {
		protected[r.Path], protected[r.Vector.Text] = max(protected[r.Path], *r.Deleted), *r.Deleted
	}
	if len(s.Tombstones) > 30 || len(protected) != 30 || protected["7"] != 9 || protected["vectors-3"] != 3 {
		t.Errorf("%d tombstones protect %v", len(s.Tombstones), protected)
	}
}

func TestNewHintHasNoStaleChecksum(t *testing.T) {
	s := Store{Bucket: must(objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{}))}
	state := exampleState()
	state.Version = 1
	for _, key := range []string{entryKey(1), Dir + "._last_checkpoint.crc"} {
		must(0, s.Create(t.Context(), key, []byte(example)))
	}
	must(s.WriteCheckpoint(t.Context(), state, 1))
	if left := must(s.List(t.Context(), Dir+".", "")); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte(example))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newState()
		actions, err := parseEntry("0.json", data)
		if err == nil {
			err = s.advance(actions)
		}
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		again := newState()
		err = parseCheckpoint(t.Context(), "0.parquet", must(encodeCheckpoint(s.actions())), func(a Action) error { again.apply(a); return nil })
		if err != nil || len(again.Files) != len(s.Files) || !reflect.DeepEqual(again.Txns, s.Txns) {
			t.Fatalf("a checkpoint has changed the state: %v", err)
		}
	})
}

func FuzzCheckpoint(f *testing.F) {
	f.Add(must(encodeCheckpoint(exampleState().actions())))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newState()
		if err := parseCheckpoint(t.Context(), "0.parquet", data, func(a Action) error { s.apply(a); return nil }); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
