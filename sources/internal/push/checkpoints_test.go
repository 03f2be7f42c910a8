package push

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

func TestStartupReadsOnlyTheRequestsAfterACheckpoint(t *testing.T) {
	bubble(t, Window{Identities: 5000, Records: 5000}, func(t *testing.T, r *rig) {
		const requests = 1050
		for n := range requests {
			r.submit(fmt.Sprint(n), "a")
			time.Sleep(time.Second)
		}
		r.restart()
		if r.Scanned() > checkpointRequests {
			t.Errorf("read %d records", r.Scanned())
		}
		for n := range requests {
			r.expect(r.submit(fmt.Sprint(n), "a"), Result{Duplicates: 1}, nil)
		}
		r.expect(r.submit("0", "b"), Result{}, ErrReused)
	})
}

func TestIdentitiesOfRecordsThatRawLacksAreDiscarded(t *testing.T) {
	event := func(id string) sources.Record {
		return sources.Record{Headers: []sources.Header{RecordIdentity("source", id)}}
	}
	start := driver.Start{Cursor: "1", Recent: func(_ context.Context, _ int64, f func(*sources.Record)) error {
		f(new(event("stored")))
		return nil
	}}
	previous := &identities{window: wide, known: map[name]fingerprint{}}
	previous.replay(new(event("lost")))
	s, err := loadIdentities(t.Context(), wide, start, previous, new(checkpoints))
	if err != nil {
		t.Fatal(err)
	}
	fresh, _ := s.admit([]sources.Record{event("stored"), event("lost")}, nil)
	if !reflect.DeepEqual(fresh, []sources.Record{event("lost")}) {
		t.Errorf("admitted %v", fresh)
	}
}

func FuzzDecodeIdentities(f *testing.F) {
	valid := (&identities{order: []placed{{name{1}, 3}}, next: 4}).encode()
	f.Add(valid[:len(valid)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(slices.Clone(b), crc32.ChecksumIEEE(b))
		if s := decodeIdentities(b); s != nil && len(s.known) == len(s.order) && !bytes.Equal(s.encode(), b) {
			t.Errorf("%x is encoded as %x", b, s.encode())
		}
	})
}
