package upsert

import (
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// noteOrigin records what tells the source row of record i from others. moved means that it has vacated a key.
func (a *adder) noteOrigin(i int, version *keyed.Version, operation []byte, moved bool) {
	switch o := a.options; {
	case a.batch.Records[i].Key != nil:
		a.merges.NoteKey(a.key.Columns, o.FromValue, a.batch.Values, a.form.key, i)
	case a.keeper.encoder.Deps.ExactCreates && !o.IgnoreDeletes && len(operation) > 0:
		a.merges.NoteKeyless(version, operation[0], moved)
	}
}

// countMerges returns sinks.Receipt.Merged for one version of the table.
func (c *Changes) countMerges(t Table, l *lookup, swept sweeps) (n int64) {
	topics, shared := map[log]string{}, false
	for _, p := range t.Partitions {
		topics[logFor(p)], shared = p.Topic, shared || p.Topic != t.Partitions[0].Topic
	}
	if !shared && !c.merges.WithinTopic() {
		return 0
	}
	var events []keyed.Event
	add := func(v *keyed.Version, deletes, stored bool) {
		if !l.truncated(v) && swept.after(v) == nil {
			events = append(events, keyed.Event{Version: *v, Topic: topics[logOf(v)], Deletes: deletes, Stored: stored})
		}
	}
	l.each(func(h *history, _ []stored) {
		events = events[:0]
		for i := range h.changes {
			if change := &h.changes[i]; change.file >= 0 || change.removesRow() {
				add(&change.version, change.removesRow(), false)
			}
		}
		if h.row != nil {
			add(&h.row.version, false, true)
		}
		for i := range h.entries {
			if !h.entries[i].partial {
				add(&h.entries[i].version, true, true)
			}
		}
		n += c.merges.Count(events)
	})
	return n
}
