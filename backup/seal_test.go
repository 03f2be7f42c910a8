package backup

import (
	"errors"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func TestFirstClaimOfASealDecidesItsUse(t *testing.T) {
	buckets(t, func(t *testing.T, b objstore.Bucket) {
		p := place(t, b, Options{})
		claim := func(id SealID, use, want SealUse) {
			t.Helper()
			if got, err := p.ClaimSeal(t.Context(), id, "n1~a", use); got != want || err != nil {
				t.Errorf("claiming %v as %s: %q, %v; want %s", id, use, got, err, want)
			}
		}
		write := func(id SealID, backup string) {
			t.Helper()
			if err := p.WriteSeal(t.Context(), id, "n1~a", backup); err != nil {
				t.Fatal(err)
			}
		}
		newest := func(incarnation uint64, want Seal) {
			t.Helper()
			if got, ok, err := p.NewestSeal(t.Context(), incarnation); got != want || ok != (want != Seal{}) || err != nil {
				t.Errorf("the newest seal is %+v, %v, %v; want %+v", got, ok, err, want)
			}
		}
		first, second := SealID{1, 9}, SealID{1, 10}
		newest(1, Seal{})

		// A quick restart claims the seal before its last leader has stored it.
		claim(first, SealResumed, SealResumed)
		write(first, "first")
		newest(1, Seal{SealID: first, Use: SealResumed})
		claim(first, SealRestored, SealResumed)

		write(second, "second")
		write(second, "second")
		write(SealID{11, 50}, "of another incarnation")
		newest(1, Seal{SealID: second, Backup: "second"})
		claim(second, SealRestored, SealRestored)
		claim(second, SealResumed, SealRestored)
		newest(1, Seal{SealID: second, Use: SealRestored})
		newest(2, Seal{})
	})
}

func TestSealUnderAnotherNameIsDamaged(t *testing.T) {
	b := storetest.NewFaultBucket()
	p := place(t, b, Options{})
	id := SealID{1, 2}
	if err := p.WriteSeal(t.Context(), id, "n1~a", "final"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"seal-1-2.claim", "seal-1-3"} {
		if err := b.Create(t.Context(), p.key(name), b.Get(p.key(id.name()))); err != nil {
			t.Fatal(err)
		}
		if s, _, err := p.NewestSeal(t.Context(), 1); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}
}
