//go:build e2e

package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func (d *database) perTopic(table, sink string) *topicTables {
	d.t.Helper()
	m := newTopicTables(d.sink(func(o *Options) { o.Table, o.Sink = table, sink }))
	if err := m.Open(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	return m
}

func ofTopic(topic string) record.Partition { return record.Partition{Cluster: "c", Topic: topic} }

// topicsLoad has one record of each topic, whose value is the topic's name.
func topicsLoad(t *testing.T, s sinks.Sink, topics ...string) sinks.Writer {
	t.Helper()
	w, err := s.Begin()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Discard)
	for _, topic := range topics {
		if err := w.Add(batchOf(ofTopic(topic), 0, 1, values(topic))); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func TestTablePerTopic(t *testing.T) {
	d := newDatabase(t, server)
	d.exec("CREATE SCHEMA cdc")
	m := d.perTopic("cdc.{topic}", "db")
	topics := []string{"shop.public.Orders", "shop.public.orders", `a"; b'\`, "{topic}"}
	commits(t, topicsLoad(t, m, topics[0]))
	if r := commits(t, topicsLoad(t, m, topics...)); r.Rows != 4 || len(r.Holds) != 4 {
		t.Errorf("the receipt is %+v, want four rows and partitions", r)
	}
	m = d.perTopic("cdc.{topic}", "db")
	for _, topic := range topics {
		d.ask("SELECT __kafka_value FROM cdc."+quote(topic), topic)
	}
	for topic, want := range map[string]int64{topics[0]: 1, "unseen": 0} {
		covered, err := m.Coverage(t.Context(), ofTopic(topic))
		counts, countErr := m.Count(t.Context(), ofTopic(topic), []record.Span{{To: 9}})
		if err != nil || countErr != nil || covered.Len() != want || counts[0] != want {
			t.Errorf("%s: coverage %v (%v), count %v (%v); want %d", topic, covered, err, counts, countErr, want)
		}
	}
	d.ask("SELECT to_regclass('cdc.unseen')::text", "<nil>")
	if got, err := m.Search(t.Context(), ofTopic(topics[1]), sinks.Query{Filter: sinks.NewFilter([]byte("k")), Below: 1, Erase: true}); err != nil || got.Rows != 1 {
		t.Errorf("Search: %+v, %v; want one row", got, err)
	}
	d.ask(`SELECT count(*) FROM cdc."shop.public.Orders"`, "1")

	d.exec(`DROP TABLE cdc."shop.public.Orders"`)
	_, err := d.perTopic("cdc.{topic}", "db").Coverage(t.Context(), ofTopic(topics[0]))
	fails(t, err, sinks.Blocked, "table missing")
	fails(t, newTopicTables(d.sink(func(o *Options) { o.Table = "cdc.x_{topic}" })).Open(t.Context()), sinks.Blocked, "RENAME TO")
}

func TestTopicWithoutUsableTableName(t *testing.T) {
	d := newDatabase(t, server)
	commits(t, topicsLoad(t, d.perTopic("eu_{topic}", "eu"), "orders"))
	m := d.perTopic("{topic}", "db")
	for topic, want := range map[string]string{
		strings.Repeat("x", 64): "has 64 bytes, and PostgreSQL allows 63",
		"_twg_coverage":         "reserved",
		"eu_orders":             "already holds topic orders, written by sink s/eu",
		"eu_orders_pkey":        "is not a table",
	} {
		_, err := topicsLoad(t, m, "good", topic).Commit(t.Context(), noReport(t))
		fails(t, err, sinks.Blocked, want)
		if e, ok := errors.AsType[*sinks.TopicError](err); !ok || e.Partition.Topic != topic {
			t.Errorf("the error is %v, want one of topic %s", err, topic)
		}
	}
	commits(t, topicsLoad(t, m, "good"))
	d.ask("SELECT topic FROM _twg_coverage WHERE sink = 'db'", "good")
}

func TestNotDurableCommits(t *testing.T) {
	d := newDatabase(t, server)
	d.opened(nil)
	d.exec("ALTER TABLE orders ADD mode text DEFAULT current_setting('synchronous_commit')")
	rs := values("relaxed", "durable")
	relaxed := d.opened(func(o *Options) { o.NotDurable = true })
	commits(t, loaded(t, relaxed, orders0, rs[:1]))
	commits(t, loaded(t, d.opened(nil), orders0, rs[1:]))
	d.ask("SELECT __kafka_value, mode FROM orders ORDER BY 1", "durable|on", "relaxed|off")
}
