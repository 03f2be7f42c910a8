package intake

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestBudget(t *testing.T) {
	// Steps of a script: +n takes n bytes, !n is refused, -n returns n bytes.
	f := func(cap int64, script string, want int64) {
		t.Helper()
		b := byteBudget{Cap: cap}
		for step := range strings.FieldsSeq(script) {
			var n int64
			fmt.Sscan(step[1:], &n)
			switch step[0] {
			case '-':
				b.Give(n)
			default:
				if got := b.TryTake(n); got != (step[0] == '+') {
					t.Errorf("cap %d, %q: TryTake(%d) is %v at %q", cap, script, n, got, step)
				}
			}
		}
		if b.InFlight() != want {
			t.Errorf("cap %d, %q: %d in flight, want %d", cap, script, b.InFlight(), want)
		}
	}
	f(10, "", 0)
	f(10, "+10 !1 -4 +4 !1", 10)
	f(10, "+3 +3 +3 !2 +1", 10)
	f(10, "+11", 11)                             // larger than the budget, alone
	f(10, "+1 !11 -1 +11 !1 -11 +1", 1)          // it waits until nothing else is in flight
	f(10, "+11 +0 -11", 0)                       // 0 bytes always pass
	f(0, "+5 !5 -5 +5", 5)                       // one at a time
	f(1<<62, "+9223372036854775807 !1", 1<<63-1) // no overflow
}

func TestBudgetPanics(t *testing.T) {
	f := func(what string, do func(*byteBudget)) {
		t.Helper()
		defer func() {
			if recover() == nil {
				t.Errorf("%s is let pass", what)
			}
		}()
		b := byteBudget{Cap: 10}
		b.TryTake(5)
		do(&b)
	}
	f("giving more than was taken", func(b *byteBudget) { b.Give(6) })
	f("giving less than nothing", func(b *byteBudget) { b.Give(-1) })
	f("taking less than nothing", func(b *byteBudget) { b.TryTake(-1) })
}

func TestBudgetQueueTakesTurns(t *testing.T) {
	// Waiting pieces are written a3: partition and bytes. The budget has room for cap bytes each
	// time.
	f := func(cap int64, waiting, want string) {
		t.Helper()
		b, l := byteBudget{Cap: cap}, budgetQueue{}
		for w := range strings.FieldsSeq(waiting) {
			var n int64
			fmt.Sscan(w[1:], &n)
			l.Wait(numbered(int32(w[0])), n)
		}
		var got []string
		for !l.Empty() {
			k, n, ok := l.Next(&b)
			if !ok {
				b.Give(b.InFlight())
				got = append(got, "|")
				continue
			}
			got = append(got, fmt.Sprintf("%c%d", k.Number, n))
		}
		if g := strings.Join(got, " "); g != want {
			t.Errorf("%q leaves as %q, want %q", waiting, g, want)
		}
	}
	f(10, "a1 a2 a3 b4", "a1 b4 a2 a3")
	f(100, "a1 a2 a3 b1 b2 c1", "a1 b1 c1 a2 b2 a3")
	f(5, "a5 b9 c1 a1", "a5 | b9 | c1 a1") // the large one passes alone, and no other overtakes it
	f(5, "a3 b3 c1", "a3 | b3 c1")         // c would fit beside a, but it is b's turn
}

func TestBudgetQueueDrop(t *testing.T) {
	b, l := byteBudget{Cap: 100}, budgetQueue{}
	for range 3 {
		l.Wait(numbered(1), 10)
		l.Wait(numbered(2), 10)
		l.Wait(numbered(3), 10)
	}
	if n := l.Drop(numbered(2)); n != 3 || l.Drop(numbered(2)) != 0 || l.Waiting(numbered(2)) != 0 {
		t.Errorf("%d pieces dropped", n)
	}
	var got []int32
	for k, _, ok := l.Next(&b); ok; k, _, ok = l.Next(&b) {
		got = append(got, k.Number)
	}
	if fmt.Sprint(got) != "[1 3 1 3 1 3]" || b.InFlight() != 60 {
		t.Errorf("left as %v with %d in flight", got, b.InFlight())
	}
}

// In any order of pieces, the budget is kept, every partition gets its turn, and its pieces keep
// their order.
func TestBudgetQueueUnderLoad(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	b, l := byteBudget{Cap: 50}, budgetQueue{}
	type piece struct{ n, number int64 }
	waiting, arrived := map[record.Partition][]piece{}, 0
	var flying []int64
	for i := range 20_000 {
		if arrived < 15_000 && rng.IntN(2) == 0 {
			k, n := numbered(rng.Int32N(5)), 1+rng.Int64N(60)
			l.Wait(k, n)
			waiting[k] = append(waiting[k], piece{n, int64(i)})
			arrived++
		}
		for k, n, ok := l.Next(&b); ok; k, n, ok = l.Next(&b) {
			if waiting[k][0].n != n {
				t.Fatalf("%v: %d bytes leave, %d were first", k, n, waiting[k][0].n)
			}
			waiting[k] = waiting[k][1:]
			flying = append(flying, n)
			if b.InFlight() > b.Cap && len(flying) > 1 {
				t.Fatalf("%d in flight in %d pieces", b.InFlight(), len(flying))
			}
		}
		if len(flying) > 0 {
			j := rng.IntN(len(flying))
			b.Give(flying[j])
			flying = append(flying[:j], flying[j+1:]...)
		}
	}
	for !l.Empty() {
		if _, n, ok := l.Next(&b); ok {
			flying = append(flying, n)
			continue
		}
		if len(flying) == 0 {
			t.Fatal("somebody waits, nothing is in flight, and nothing moves")
		}
		b.Give(flying[0])
		flying = flying[1:]
	}
}

func TestLargeRecordNeedsRoomForItsCopies(t *testing.T) {
	b := byteBudget{Cap: 64 << 20}
	got := [...]bool{b.TryTake(30 << 20), b.TryTake(30 << 20), b.TryTake(10 << 20), b.TryTake(1 << 20)}
	if want := [...]bool{true, false, true, true}; got != want {
		t.Errorf("taken: %v, want %v", got, want)
	}
}
