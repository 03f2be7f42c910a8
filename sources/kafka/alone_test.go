package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
)

func TestAnotherMemberOfAGroupThatHasRawForItselfIsTold(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.open(func(o *Options) { o.Alone = true })
		a.For(20 * time.Second)
		if len(a.Held) > 0 {
			t.Fatalf("held while alone: %v", a.Held)
		}
		b := w.open(func(o *Options) { o.Client = "node~2" })
		a.Until("a word of the other", func() bool { return strings.Contains(a.Away(), "node~2") })
		b.Close()
		a.Until("the end of it", func() bool { return len(a.Held) == 0 })
	}, kfake.SeedTopics(2, "orders"))
}

func TestNewcomerWithItsOwnRawStaysOutOfAnOccupiedGroup(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.open(func(o *Options) { o.Alone = true })
		a.For(20 * time.Second)
		b := w.open(func(o *Options) { o.Client, o.Alone = "node~2", true })
		b.Until("advice", func() bool { return strings.Contains(b.Away(), "Set source.kafka.group") })
		a.For(time.Minute)
		if len(a.Held) > 0 {
			t.Fatalf("the first member is held: %v", a.Held)
		}
		a.Close()
		b.Until("an empty group", func() bool { return len(b.Held) == 0 })
	}, kfake.SeedTopics(2, "orders"))
}

func TestNewcomerJoinsAGroupThatReadsOtherTopics(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.open(func(o *Options) { o.Topics = []string{"refunds"} })
		a.For(20 * time.Second)
		b := w.open(func(o *Options) { o.Client, o.Alone = "node~2", true })
		a.For(20 * time.Second)
		b.Until("the warning of a member", func() bool { return strings.Contains(b.Away(), "will miss that member's partitions") })
	}, kfake.SeedTopics(2, "orders", "refunds"))
}
