package kafka

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func (w *world) routeBySKU() {
	w.config.derived, w.config.Create, w.config.Topic, w.config.TopicColumn = true, true, "to.{column}", "sku"
}

// all returns the values of a topic, partition by partition.
func (w *world) all(topic string) (values []string) {
	for _, p := range w.cluster.PartitionInfos(topic) {
		for _, r := range w.read(topic, p.Partition) {
			values = append(values, string(r.Value))
		}
	}
	return values
}

func (w *world) wantsBlocked(err error, text string) {
	w.Helper()
	if err == nil || sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), text) {
		w.Errorf("got %v, want a blocked sink with %q", err, text)
	}
}

func TestComputedKeyReplacesTheOriginal(t *testing.T) {
	bubble(t, 1000, func(w *world) {
		w.config.derived, w.config.KeyColumn, w.config.Partitioner = true, "sku", "auto"
		w.commit(derived(w.sink(), false, []string{"abc"}, []string{""}, []string{"tombstone"}))
		// Kafka's own tests have this murmur2 hash of abc.
		if got := w.read("copy", 479470107%1000); len(got) != 1 || string(got[0].Key) != "abc" {
			w.Errorf("the key's partition has %+v", got)
		}
		if got := w.read("copy", 0); len(got) != 1 || got[0].Key != nil {
			w.Errorf("the source's partition has %+v, want one null key", got)
		}
	})
}

func TestInvalidTopicValuesRejectTheirRecords(t *testing.T) {
	eachDelivery(t, func(t *testing.T, delivery string) {
		bubble(t, 1, func(w *world) {
			w.deliver(delivery)
			w.routeBySKU()
			w.config.KeyColumn = "sku"
			l := derived(w.sink(), false, []string{"a"}, []string{""}, []string{"a b"}, []string{strings.Repeat("x", 247)}, []string{"b"}, []string{"a"})
			var rejected []int64
			receipt := must(l.Commit(w.Context(), func(_ context.Context, rejects []sinks.Reject) error {
				for _, r := range rejects {
					if rejected = append(rejected, r.Offset); string(r.Record.Key) != "old key" || string(r.Record.Value) != "original" || !strings.Contains(r.Detail, "topic_column") {
						w.Errorf("the reject is %+v, because %s", r.Record, r.Detail)
					}
				}
				return nil
			}))
			if a, b := w.all("to.a"), w.all("to.b"); len(a) != 2 || !slices.Equal(b, []string{`{"sku":"b"}`}) || !slices.Equal(rejected, []int64{1, 2, 3}) || receipt.Rows != 3 {
				w.Errorf("to.a has %q, to.b has %q, %v are rejected, and the receipt is %+v", a, b, rejected, receipt)
			}
		})
	})
}

func TestRecordWithSeveralKeysIsRejectedAsAWhole(t *testing.T) {
	transactional(t, func(w *world) {
		w.config.derived, w.config.KeyColumn = true, "sku"
		huge := hex.EncodeToString(noise(1 << 20))
		l := derived(w.sink(), true, []string{"a", "b"}, []string{"c", huge, "d", huge}, []string{"e", "e"})
		var rejects int
		receipt := must(l.Commit(w.Context(), func(_ context.Context, r []sinks.Reject) error { rejects += len(r); return nil }))
		var keys []string
		for _, r := range w.read("copy", 0) {
			keys = append(keys, string(r.Key))
		}
		if got := fmt.Sprintf("%.5s", keys); got != "[a b e e]" || rejects != 1 || receipt.Rows != 4 || receipt.Rejected != 1 {
			w.Errorf("the keys are %s, with %d rejects and the receipt %+v", got, rejects, receipt)
		}
	})
}

func TestTopicLimitHoldsAcrossRestarts(t *testing.T) {
	bubble(t, 1, func(w *world) {
		w.routeBySKU()
		w.config.MaxTopics, w.deps.Notes = 2, &notes{}
		w.commit(derived(w.sink(), false, []string{"a"}, []string{"b"}))
		w.wantsBlocked(w.try(derived(w.sink(), false, []string{"a"}, []string{"c"})), "max_topics")
		if w.cluster.TopicInfo("to.c") != nil || len(w.all("to.a")) != 1 {
			w.Error("the blocked sink has created a topic or sent a row")
		}
		w.config.TopicValues = &[]string{"a", "b"}
		w.commit(derived(w.sink(), false, []string{"a"}, []string{"c"}))
		if len(w.all("to.a")) != 2 || len(w.rejects) != 1 {
			w.Errorf("to.a has %q, and the rejects are %q", w.all("to.a"), w.rejects)
		}
	})
}

func TestTransactionsNoticeAChangedOrDeletedComputedTopic(t *testing.T) {
	transactional(t, func(w *world) {
		w.routeBySKU()
		w.deps.Notes = &notes{}
		for range 2 { // as after a crash
			w.commit(derived(w.sink(), false, []string{"a"}, []string{"b"}))
		}
		if a, b := w.all("to.a"), w.all("to.b"); len(a) != 1 || len(b) != 1 {
			w.Errorf("to.a has %q, and to.b has %q", a, b)
		}
		s, req := w.sink(), kmsg.NewPtrDeleteTopicsRequest()
		req.TopicNames, req.Topics = []string{"to.a"}, []kmsg.DeleteTopicsRequestTopic{{Topic: new("to.a")}}
		must(req.RequestWith(w.Context(), s.client))
		w.wantsBlocked(w.try(derived(s, false, []string{"a"}, []string{"b"}, []string{"a"})), "to.a was deleted")
		w.config.Topic = "other.{column}"
		_, err := w.sink().Coverage(w.Context(), record.Partition{Topic: "orders"})
		w.wantsBlocked(err, "restore the option topic")
	})
}
