package restore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
)

func numbers(from, to int) (out []int) {
	for n := from; n < to; n++ {
		out = append(out, n)
	}
	return out
}

// has expects exactly these numbers, and an ordered sink to have got them in order.
func (s *site) has(d *destination, want ...[]int) {
	s.Helper()
	got := slices.Clone(d.numbers)
	if !d.traits.Ordered {
		slices.Sort(got)
	}
	if !slices.Equal(got, slices.Concat(want...)) {
		s.Errorf("the %s has %v, want %v", d.traits.Kind, got, want)
	}
}

// hasAtLeastOnce expects exactly these numbers, in any order and with any repeats.
func (s *site) hasAtLeastOnce(d *destination, want []int) {
	s.Helper()
	got := slices.Compact(slices.Sorted(slices.Values(d.numbers)))
	if !slices.Equal(got, want) {
		s.Errorf("the %s has %v, want %v", d.traits.Kind, got, want)
	}
}

func (s *site) finds(acceptGaps bool, want ...string) {
	s.Helper()
	if got := s.findings(acceptGaps); !slices.Equal(got, want) {
		s.Errorf("the audit finds %q, want %q", got, want)
	}
}

// loseFive leaves raw with 5 records, and the sinks that are not down with 10.
func (s *site) loseFive(down ...*destination) {
	s.load(5)
	s.backup()
	s.load(5, down...)
	s.restore()
}

func TestNewRecordsFollowTheOffsetsThatSinksHave(t *testing.T) {
	onSites(t, func(s *site) {
		s.loseFive()
		s.finds(true, "ahead")
		s.load(8)
		s.has(s.table, numbers(0, 18))
		s.has(s.topic, numbers(0, 18))
		s.finds(false, "gap")
		s.finds(true)
	})
}

func TestSinksThatWereDownAtTheRestoreCatchUp(t *testing.T) {
	onSites(t, func(s *site) {
		s.loseFive()
		s.load(8, s.table, s.topic)
		s.load(1, s.table, s.topic)
		s.table.set(false, false)
		s.finds(true, "ahead", "missing")
		s.load(1)
		s.has(s.table, numbers(0, 20))
		s.has(s.topic, numbers(0, 20))
		s.finds(false, "gap")
		s.finds(true)
	})
}

func TestCopiesAreNotCopiedAgain(t *testing.T) {
	onSites(t, func(s *site) {
		s.loseFive()
		s.load(8, s.table, s.topic)
		s.load(2, s.topic)
		s.load(0)
		s.has(s.topic, numbers(0, 20))
		// 15 records, a fence and 5 copies for the table, and a fence and the copies of 10 records and the first fence.
		if got := s.topic.covered.String(); got != "[0, 33)" {
			s.Errorf("the offsets are %s", got)
		}
	})
}

func TestSinkThatWasNotConfiguredAtTheRestoreCatchesUp(t *testing.T) {
	onSites(t, func(s *site) {
		s.loseFive(s.table)
		s.config.Sinks = s.config.Sinks[:1]
		s.load(8)
		s.config.Sinks = s.config.Sinks[:2]
		s.load(1)
		s.has(s.table, numbers(0, 5), numbers(10, 19))
		s.has(s.topic, numbers(0, 19))
	})
}

func TestOutageAtTheStartIsNoRestore(t *testing.T) {
	onSites(t, func(s *site) {
		s.load(5)
		s.load(5, s.table, s.topic)
		s.load(5)
		s.has(s.topic, numbers(0, 15))
		s.finds(false)
		if got := s.table.covered.String(); got != "[0, 15)" {
			s.Errorf("the offsets are %s", got)
		}
	})
}

func TestBackupFromAnOutageDuplicatesNothing(t *testing.T) {
	onSites(t, func(s *site) {
		for _, down := range []*destination{s.table, s.topic} {
			s.load(5)
			s.load(5, down)
			s.backup()
			s.load(5)
			s.restore()
			s.load(5)
		}
		s.has(s.table, numbers(0, 40))
		s.has(s.topic, numbers(0, 40))
		s.finds(true)
	})
}

func TestSinkThatIsDownAcrossTwoRestoresSkipsNothing_Slow(t *testing.T) {
	for _, between := range []int{2, 8} { // the second backup ends before the topic does, or after it
		t.Run(fmt.Sprint(between), func(t *testing.T) {
			onSites(t, func(s *site) {
				s.load(5)
				s.backup()
				s.load(1)
				s.load(4, s.table)
				s.restore()
				s.load(between, s.topic)
				s.backup()
				s.load(5, s.topic)
				s.restore()
				s.load(1)
				s.has(s.topic, numbers(0, 10+between), numbers(15+between, 16+between))
			})
		})
	}
}

func TestRepeatedRecordsRefillRaw(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		s.loseFive(s.topic)
		s.load(8)
		s.restore()
		s.load(1, s.topic)
		s.load(1)
		s.has(s.table, numbers(0, 20))
		s.has(s.topic, numbers(0, 20))
		s.finds(false)
	})
}

func TestRepeatedRecordsAreNotCopiedForALateTable(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		s.loseFive(s.topic)
		s.load(8, s.table)
		s.load(1)
		s.has(s.table, numbers(0, 19))
		s.has(s.topic, numbers(0, 19))
		s.finds(true)
	})
}

func TestRepeatedRecordsAreNotDoubledInATableThatFailsBeforeTheRefill(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		s.loseFive(s.topic)
		s.run(func() { time.Sleep(500 * time.Millisecond) }) // the table says where it ends, and the source delivers nothing yet
		s.load(2, s.table)
		s.load(1)
		s.has(s.table, numbers(0, 13))
		s.has(s.topic, numbers(0, 13))
		s.finds(true)
	})
}

func TestRepeatedRecordsAreNotDoubledInALateTableIfATopicShowsTheRestore(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		s.loseFive()
		s.load(2, s.table)
		s.load(1)
		s.has(s.table, numbers(0, 13))
		s.has(s.topic, numbers(0, 10), numbers(5, 13)) // it cannot be read back
		s.finds(true)
	})
}

func TestRepeatedRecordsAreNotDoubledInALateTableThatHasMoreThanAReachableOne(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		late := s.addTable()
		s.load(5)
		s.backup()
		s.load(2)
		s.load(3, s.table)
		s.restore()
		s.load(2, late) // the topic shows that offsets up to 10 were used, and the table shows their records up to 7
		s.load(1)
		s.has(s.table, numbers(0, 13))
		s.has(late, numbers(0, 13))
		s.finds(true)
	})
}

func TestPausingATableThatCannotBeReadEndsTheRefill(t *testing.T) {
	onSites(t, func(s *site) {
		s.list.replayable = true
		s.loseFive(s.topic)
		s.table.denies = errors.New("permission denied")
		s.topic.set(false, false)
		s.run(func() {
			s.send(0)
			if reason := s.stream.Status().Reason; !strings.Contains(reason, "permission denied; repair it, or run `twgd sink pause s/table`") {
				s.Fatalf("the status says %q", reason)
			}
			r, err := pipeline.OpenRaw(s.Context(), s.config)
			s.must(err)
			defer r.Close()
			s.must(r.SetSinkPaused(s.Context(), "table", true))
			s.send(0)
			s.send(2)
		})
		s.has(s.topic, numbers(0, 12))
	})
}

func TestInterruptedCopyIsFinishedFirst_Slow(t *testing.T) {
	onSites(t, func(s *site) {
		s.config.Raw.Shared = false
		s.loseFive(s.table)
		s.load(8, s.topic)
		covered, had, tableCovered := s.topic.covered.Clone(), len(s.topic.numbers), s.table.covered.Clone()
		s.load(0)

		// Undo everything from the commit of the copy on, as if the node had been killed during it.
		files, _ := filepath.Glob(s.dir + "/raw/s/t~*/0/*.avro")
		info, err := os.Stat(files[len(files)-1])
		s.must(err)
		s.must(os.Truncate(files[len(files)-1], info.Size()-100))
		s.topic.covered, s.topic.numbers, s.table.covered = covered, s.topic.numbers[:had], tableCovered

		s.load(2)
		s.has(s.table, numbers(0, 5), numbers(10, 20))
		s.has(s.topic, numbers(0, 20))
	})
}

// TestModelOfRestores_Slow applies random restores, restarts and outages. A sink must end with each record that raw has kept
// or that it once had, exactly once.
func TestModelOfRestores_Slow(t *testing.T) {
	restoreAtRandom(t, false, func(s *site, kept []int) {
		for _, d := range []*destination{s.table, s.topic} {
			s.has(d, slices.Compact(slices.Sorted(slices.Values(slices.Concat(kept, d.numbers)))))
		}
	})
}

// With a source that repeats its records, the table must end with each record once. The topic cannot be read back, so
// it may get some twice.
func TestModelOfRestoresWithRepeatedRecords_Slow(t *testing.T) {
	restoreAtRandom(t, true, func(s *site, _ []int) {
		sent := numbers(0, s.list.sent)
		s.has(s.table, sent)
		s.hasAtLeastOnce(s.topic, sent)
	})
}

// Two tables and the topic have outages at random. As the manual requires, the second restore uses a backup that was taken
// after the sinks had caught up with the first. Each table must end with each record once.
func TestModelOfRestoresWithTwoTables_Slow(t *testing.T) {
	forSeeds(t, func(s *site, dice *rand.Rand) {
		s.list.replayable = true
		second := s.addTable()
		work := func() {
			for range 1 + dice.IntN(3) {
				s.disturb(dice)
				s.run(func() { s.send(dice.IntN(9)); s.disturb(dice); s.send(dice.IntN(9)) })
			}
		}
		s.load(dice.IntN(9))
		for range 2 {
			s.backup()
			work()
			s.Log("restoring raw")
			s.restore()
			work()
			s.load(0)
		}
		sent := numbers(0, s.list.sent)
		s.has(s.table, sent)
		s.has(second, sent)
		s.hasAtLeastOnce(s.topic, sent)
		s.finds(true)
	})
}

// disturb makes each sink reachable or not, at random.
func (s *site) disturb(dice *rand.Rand) {
	for _, d := range s.destinations {
		d.set(dice.IntN(2) == 0, dice.IntN(3) == 0)
	}
}

// forSeeds runs a test on new sites for each seed.
func forSeeds(t *testing.T, test func(*site, *rand.Rand)) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 4
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onSites(t, func(s *site) { test(s, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

// restoreAtRandom calls check at the end of each seed, with the numbers that no restore has removed from raw.
func restoreAtRandom(t *testing.T, replayable bool, check func(s *site, kept []int)) {
	forSeeds(t, func(s *site, dice *rand.Rand) {
		s.list.replayable = replayable
		var kept, saved []int
		send := func() {
			n := dice.IntN(9)
			kept = append(kept, numbers(s.list.sent, s.list.sent+n)...)
			s.send(n)
		}
		for step := range 8 {
			if step == 0 || dice.IntN(6) == 0 {
				s.load(0)
				s.backup()
				saved = slices.Clone(kept)
			} else if dice.IntN(2) == 0 {
				s.Log("restoring raw")
				s.restore()
				kept = slices.Clone(saved)
			}
			s.disturb(dice)
			s.run(func() { send(); s.disturb(dice); send() })
		}
		s.load(0)
		check(s, kept)
		s.finds(true)
	})
}
