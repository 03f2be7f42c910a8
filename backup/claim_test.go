package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func claimOf(n byte) Claim {
	return Claim{ServerID: fmt.Sprintf("n%d~abc", n), ClusterID: members.ClusterID{1, n}}
}

// TestClaimIsResumedAfterAKill kills a node after its claim. It returns with another cluster id, and
// gets its own claim with the former id. Another node sees the claim and does not win.
func TestClaimIsResumedAfterAKill(t *testing.T) {
	buckets(t, func(t *testing.T, b objstore.Bucket) {
		f := func(c Claim, want Claim, won bool) {
			t.Helper()
			got, w, err := place(t, b, Options{}).Claim(t.Context(), 1, c)
			if err != nil || w != won || got != want {
				t.Errorf("%+v got %+v, %v, %v", c, got, w, err)
			}
		}
		f(claimOf(1), claimOf(1), true)
		f(claimOf(1), claimOf(1), true)
		f(Claim{claimOf(1).ServerID, members.ClusterID{9}}, claimOf(1), true)
		f(claimOf(2), claimOf(1), false)
	})
}

// TestLostRepliesOfClaims checks that a claim that was reported as won is stored, whatever happens
// to the requests, and that another call settles the other cases.
func TestLostRepliesOfClaims(t *testing.T) {
	f := func(won, failed bool, faults ...storetest.Fault) {
		t.Helper()
		b := storetest.NewFaultBucket()
		p := place(t, b, Options{})
		b.Script("create", faults...)
		got, w, err := p.Claim(t.Context(), 1, claimOf(1))
		if w != won || (err != nil) != failed || w && got != claimOf(1) {
			t.Errorf("%v: %+v, %v, %v", faults, got, w, err)
		}
		for b.Pending() > 0 {
			b.Land(0, false)
		}
		if got, w, err := p.Claim(t.Context(), 1, claimOf(1)); err != nil || !w || got != claimOf(1) {
			t.Errorf("%v, and asked again: %+v, %v, %v", faults, got, w, err)
		}
		if n := len(b.Keys()); n != 1 {
			t.Errorf("%v: %d objects", faults, n)
		}
	}
	const none, refuse, lost, mine, vanish, late = storetest.None, storetest.Refuse, storetest.Lost, storetest.Mine, storetest.Vanish, storetest.LandsLater
	f(true, false, none)
	f(true, false, lost)
	f(true, false, mine)
	f(true, false, vanish, none)
	f(true, false, vanish, vanish, lost)
	f(true, false, late, none)
	f(true, false, late, late, mine)
	f(false, true, refuse)
	f(false, true, vanish, refuse)
	f(false, true, vanish, vanish, vanish)
	f(false, true, late, late, late)
}

// TestALateClaimIsTheOthers stores our claim after another node has won. The other node's claim
// remains.
func TestALateClaimIsTheOthers(t *testing.T) {
	b := storetest.NewFaultBucket()
	p := place(t, b, Options{})
	b.Script("create", storetest.LandsLater, storetest.Refuse)
	if _, won, err := p.Claim(t.Context(), 1, claimOf(1)); won || err == nil {
		t.Fatalf("a claim whose outcome is unknown: %v, %v", won, err)
	}
	if _, won, err := p.Claim(t.Context(), 1, claimOf(2)); !won || err != nil {
		t.Fatalf("the other: %v, %v", won, err)
	}
	if b.Land(0, false) {
		t.Fatal("the late claim found its place free")
	}
	if got, won, err := p.Claim(t.Context(), 1, claimOf(1)); won || err != nil || got != claimOf(2) {
		t.Errorf("%+v, %v, %v", got, won, err)
	}
}

func TestOneOfManyGetsTheClaim(t *testing.T) {
	buckets(t, func(t *testing.T, b objstore.Bucket) {
		p := place(t, b, Options{})
		var wg sync.WaitGroup
		var wins [16]bool
		var told [16]Claim
		for i := range wins {
			wg.Go(func() {
				var err error
				if told[i], wins[i], err = p.Claim(t.Context(), 3, claimOf(byte(i))); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		winner := slices.Index(wins[:], true)
		if winner < 0 || slices.Contains(wins[winner+1:], true) {
			t.Fatalf("winners: %v", wins)
		}
		for i, c := range told {
			if c != claimOf(byte(winner)) {
				t.Errorf("%d was told %+v", i, c)
			}
		}
	})
}

func TestLatestIsTheGreatestNumber(t *testing.T) {
	buckets(t, func(t *testing.T, b objstore.Bucket) {
		p := place(t, b, Options{})
		f := func(want uint64) {
			t.Helper()
			n, c, ok, err := p.Latest(t.Context())
			if err != nil || n != want || ok != (want > 0) || ok && c != claimOf(byte(want)) {
				t.Errorf("%d, %+v, %v, %v", n, c, ok, err)
			}
		}
		f(0)
		for _, n := range []uint64{1, 2, 9, 10} {
			if _, won, err := p.Claim(t.Context(), n, claimOf(byte(n))); !won || err != nil {
				t.Fatal(won, err)
			}
			f(n)
		}
		for _, other := range []string{"incarnation-11x", "incarnation-012", "incarnation-", "incarnation--3"} {
			if err := b.Create(t.Context(), "prod/"+other, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		f(10)
	})
}

// TestDamagedClaimsAndNotes checks that a truncated claim or note, or one with a flipped bit, is
// refused.
func TestDamagedClaimsAndNotes(t *testing.T) {
	b := storetest.NewFaultBucket()
	p := place(t, b, Options{})
	ctx := t.Context()
	if _, won, err := p.Claim(ctx, 1, claimOf(1)); !won || err != nil {
		t.Fatal(won, err)
	}
	if err := p.WriteNote(ctx, []string{"n1", "n2"}); err != nil {
		t.Fatal(err)
	}
	for key, read := range map[string]func() error{
		"prod/incarnation-1": func() error { _, _, err := p.Claim(ctx, 1, claimOf(1)); return err },
		"prod/voters":        func() error { _, err := p.Note(ctx); return err },
	} {
		whole := b.Get(key)
		for i := range whole {
			for bit := range 8 {
				bad := bytes.Clone(whole)
				bad[i] ^= 1 << bit
				b.Put(key, bad)
				if err := read(); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrVersion) {
					t.Errorf("%s flipped at %d: %v", key, i, err)
				}
			}
			b.Put(key, whole[:i])
			if err := read(); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s cut at %d: %v", key, i, err)
			}
		}
		b.Put(key, whole)
		if err := read(); err != nil {
			t.Error(err)
		}
	}
}

func TestClaimsOfAnotherPlaceAreNotOurs(t *testing.T) {
	b := storetest.NewFaultBucket()
	p := place(t, b, Options{})
	if _, _, err := p.Claim(t.Context(), 1, claimOf(1)); err != nil {
		t.Fatal(err)
	}
	b.Put("prod/incarnation-2", b.Get("prod/incarnation-1"))
	b.Put("test/incarnation-1", b.Get("prod/incarnation-1"))
	if _, won, err := p.Claim(t.Context(), 2, claimOf(1)); won || !errors.Is(err, ErrDamaged) {
		t.Errorf("a claim under another number: %v, %v", won, err)
	}
	other, err := Open(b, "test", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, ok, err := other.Latest(t.Context()); ok || !errors.Is(err, ErrDamaged) {
		t.Errorf("a claim of another cluster: %v, %v", ok, err)
	}
}

func TestTheNoteIsReplacedWhole(t *testing.T) {
	buckets(t, func(t *testing.T, b objstore.Bucket) {
		p := place(t, b, Options{})
		f := func(want ...string) {
			t.Helper()
			if got, err := p.Note(t.Context()); err != nil || !slices.Equal(got, want) {
				t.Errorf("the note says %v, %v; want %v", got, err, want)
			}
		}
		write := func(names ...string) {
			t.Helper()
			if err := p.WriteNote(t.Context(), names); err != nil {
				t.Fatal(err)
			}
		}
		f()
		write("n2", "n1", "n2")
		f("n1", "n2")
		write("n3")
		f("n3")
		write()
		f()
	})
}

// TestLostRepliesOfTheNote checks that the note is stored if WriteNote succeeds.
func TestLostRepliesOfTheNote(t *testing.T) {
	f := func(ok bool, fault storetest.Fault, want string) {
		t.Helper()
		b := storetest.NewFaultBucket()
		p := place(t, b, Options{})
		if err := p.WriteNote(t.Context(), []string{"old"}); err != nil {
			t.Fatal(err)
		}
		b.Script("replace", fault)
		err := p.WriteNote(t.Context(), []string{"new"})
		got, rerr := p.Note(t.Context())
		if (err == nil) != ok || rerr != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("fault %d: %v, and the note says %v, %v", fault, err, got, rerr)
		}
	}
	f(true, storetest.None, "new")
	f(true, storetest.Lost, "new")
	f(false, storetest.Vanish, "old")
	f(false, storetest.Refuse, "old")
}

func TestClaimsNeedTheirWords(t *testing.T) {
	p := place(t, storetest.NewFaultBucket(), Options{})
	for n, c := range map[uint64]Claim{0: claimOf(1), 1: {}} {
		if _, _, err := p.Claim(t.Context(), n, c); err == nil {
			t.Errorf("incarnation %d of %+v was claimed", n, c)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, won, err := p.Claim(ctx, 1, claimOf(1)); won || !errors.Is(err, context.Canceled) {
		t.Errorf("a claim after the end: %v, %v", won, err)
	}
}

// TestClaimFormats reads a claim with the former field name, and checks that a new claim has the
// bytes that released versions expect.
func TestClaimFormats(t *testing.T) {
	const (
		start   = `{"value":{"version":1,"cluster":"prod","incarnation":1,"server_id":"node-1~5f0c6a1e9b2d4873",`
		former  = start + `"founding":"000102030405060708090a0b0c0d0e0f"},"sha256":"4a83e7cb07f4fdddae8ef7b93853a88df2d2bf1253084cdce4f915f7864b46ce"}` + "\n"
		current = start + `"cluster_id":"000102030405060708090a0b0c0d0e0f"},"sha256":"f2122ed3bb29fa4b624137678bef1d42948fc6739a35d333468a38dc879925bb"}` + "\n"
	)
	want := Claim{"node-1~5f0c6a1e9b2d4873", members.ClusterID{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}}
	b := storetest.NewFaultBucket()
	p := place(t, b, Options{})
	if _, _, err := p.Claim(t.Context(), 1, want); err != nil || string(b.Get("prod/incarnation-1")) != current {
		t.Errorf("wrote %s, %v", b.Get("prod/incarnation-1"), err)
	}
	b.Put("prod/incarnation-1", []byte(former))
	if n, got, ok, err := p.Latest(t.Context()); n != 1 || got != want || !ok || err != nil {
		t.Errorf("Latest: %d, %+v, %v, %v", n, got, ok, err)
	}
	if got, won, err := p.Claim(t.Context(), 1, Claim{want.ServerID, members.ClusterID{9}}); got != want || !won || err != nil {
		t.Errorf("resuming the claim: %+v, %v, %v", got, won, err)
	}
}
