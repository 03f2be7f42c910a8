package fsm

import (
	"bytes"
	"errors"
	"strconv"
	"testing"

	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/lease"
)

func setLevel(s *script, level int) {
	s.entry(RouteSettings, 0, settings.Set(settings.FeatureLevel, strconv.Itoa(level)))
}

func TestAdmit(t *testing.T) {
	f := New()
	forget := members.Command{Op: members.OpForget, ID: "n1~a"}.Encode()
	for route, cmd := range map[byte][]byte{RouteMembers: forget, RouteLease: lease.Epoch(1), RouteSettings: settings.Set("k", "v"), RouteDedup: claim(1, 1)} {
		if err := f.Admit(route, cmd); err != nil {
			t.Errorf("route %d: %v", route, err)
		}
		if err := f.Admit(route, []byte{9, 99}); !errors.Is(err, ErrCommand) {
			t.Errorf("route %d, unknown command: %v", route, err)
		}
	}
	for _, route := range []byte{routeTick, 5} {
		if err := f.Admit(route, nil); !errors.Is(err, ErrRoute) {
			t.Errorf("route %d: %v", route, err)
		}
	}
}

func TestUnsupportedLevelHaltsTheReplica(t *testing.T) {
	s := newScript(t)
	setLevel(s, HighestLevel())
	if err := s.f.Halted(); err != nil {
		t.Fatal(err)
	}
	setLevel(s, HighestLevel()+1)
	if err := s.f.Admit(RouteLease, lease.Epoch(1)); !errors.Is(err, ErrHalted) {
		t.Errorf("after the entry: %v", err)
	}
	var data bytes.Buffer
	if _, write := s.f.Export(); write(&data) != nil {
		t.Fatal("export failed")
	}
	other := New()
	if err := restore(other, data.Bytes()); err != nil || !errors.Is(other.Halted(), ErrHalted) {
		t.Errorf("after a snapshot: %v, halted by %v", err, other.Halted())
	}
}

// Replicas that word a refusal differently have the same checksum from level 1 on. Level 0 must
// hash the text, as the first release does.
func TestRefusalTextInTheChecksum(t *testing.T) {
	for level, same := range []bool{false, true} {
		var sums [2][32]byte
		for i := range sums {
			s := newScript(t)
			setLevel(s, level)
			found := func(id byte) []byte {
				return members.Command{Op: members.OpFound, Facts: members.Facts{ClusterID: members.ClusterID{id}, Incarnation: 1}}.Encode()
			}
			s.f.mu.tables.Members.Apply(0, found(byte(i+1))) // the refusal names this id
			if members.ParseReply(s.body(s.entry(RouteMembers, 0, found(9)))) == nil {
				t.Fatal("a second founding was accepted")
			}
			_, sums[i] = s.f.Sum()
		}
		if got := sums[0] == sums[1]; got != same {
			t.Errorf("level %d: equal checksums: %v", level, got)
		}
	}
}

func TestSnapshotWithFormerSectionNames(t *testing.T) {
	s := filled(t)
	old := s.f.pin()
	old.tables[0].name, old.tables[2].name = "roster", "tuning"
	var data bytes.Buffer
	if err := old.write(&data); err != nil {
		t.Fatal(err)
	}
	f := New()
	if err := restore(f, data.Bytes()); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotOf(t, f), snapshotOf(t, s.f)) {
		t.Error("the restored tables differ")
	}
}
