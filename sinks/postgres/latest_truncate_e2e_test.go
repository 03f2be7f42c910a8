//go:build e2e

package postgres

import (
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
)

func truncateAt(offset int64) event { return event{offset: offset, time: offset, op: "t"} }

func (e event) in(partition int32) event {
	e.partition = partition
	return e
}

// topicLoad is changeLoad for another topic.
func topicLoad(t *testing.T, s *Sink, topic string, events ...event) *load {
	t.Helper()
	shape := changeShape("a")
	var batches []*sinks.Batch
	for _, e := range events {
		b := e.batch(t, shape)
		b.Partition.Topic, batches = topic, append(batches, b)
	}
	return typedLoad(t, s, batches...)
}

func TestTruncateRemovesEarlierRecordsInAnyOrder(t *testing.T) {
	t.Parallel()
	late := put(4, 4, "a", "late clock")
	late.time = 99
	events := []event{put(0, 1, "a", "old"), truncateAt(1), put(2, 2, "a", "old").in(1), put(3, 3, "a", "old"), late, truncateAt(5),
		put(6, 1, "a", "new"), put(7, 5, "a", "new").in(1), put(8, 1, "a", "unchanged")}
	random, shape, d := rand.New(rand.NewPCG(1, 0)), changeShape("a"), newDatabase(t, server)
	for round := range 6 {
		name := "t" + string(rune('0'+round))
		s := d.opened(func(o *Options) { latestSink(o); o.Table, o.Sink = name, name })
		for rest := events; len(rest) > 0; {
			n := 1 + random.IntN(min(len(rest), 1+2*round))
			commits(t, changeLoad(t, s, shape, rest[:n]...))
			rest = rest[n:]
		}
		d.ask("SELECT id, a FROM "+name+" ORDER BY id", "1|new", "5|new")
		again := changeLoad(t, s, shape, put(3, 3, "a", "old"), truncateAt(1))
		again.rewrite = (*writer).updateSQL
		commits(t, again)
		d.ask("SELECT id, a FROM "+name+" ORDER BY id", "1|new", "5|new")
		random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	}
}

func TestTruncateBeforeTheFirstKeyIsRemembered(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	s := d.opened(latestSink)
	commits(t, changeLoad(t, s, changeShape("a"), truncateAt(1)))
	commits(t, changeLoad(t, s, changeShape("a"), put(0, 1), put(2, 2)))
	d.ask("SELECT id FROM orders", "2")
	err := s.Snapshot(t.Context(), func(v sinks.Snapshot) error {
		if before, after := put(0, 1).record(), put(2, 2).record(); !v.DeletedAfter(orders0, &before) || v.DeletedAfter(orders0, &after) {
			t.Error("the snapshot must report exactly the records before the truncate as deleted")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestTruncateSparesOtherTopicsAndIgnoredDeletes(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	d.exec("CREATE TABLE orders (id bigint PRIMARY KEY, a text); INSERT INTO orders VALUES (9, 'taken over')")
	s := d.opened(latestSink)
	commits(t, topicLoad(t, s, "a", put(0, 1), truncateAt(1), put(2, 2)))
	d.ask("SELECT id FROM orders", "2")

	d.exec("INSERT INTO orders VALUES (9, 'of either topic')")
	commits(t, topicLoad(t, s, "b", put(0, 3)))
	commits(t, topicLoad(t, s, "a", truncateAt(3)))
	d.ask("SELECT id FROM orders ORDER BY id", "3", "9")

	commits(t, topicLoad(t, d.opened(func(o *Options) { latestSink(o); o.Latest.IgnoreDeletes = true }), "b", truncateAt(1)))
	d.ask("SELECT id FROM orders ORDER BY id", "3", "9")
}
