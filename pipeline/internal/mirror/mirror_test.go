package mirror

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcestore"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

func TestOnlyClustersThatContinueTheStreamAreAdmitted(t *testing.T) {
	const original = "MkU3OEVBNTcwNTJENDM2Qg"
	type visit struct {
		cluster, topic string
		id             byte
		admitted       bool
	}
	for name, c := range map[string]struct {
		override string
		stored   byte // the id of the topic orders in raw
		visits   []visit
	}{
		"a mirror":                      {original, 1, []visit{{"b", "orders", 2, false}, {"b", "eu.orders", 2, false}, {"b", "orders", 0, false}}},
		"a recreated topic":             {original, 1, []visit{{original, "orders", 2, true}}},
		"a new id for the same cluster": {original, 1, []visit{{"b", "orders", 1, true}, {"b", "orders", 2, true}}},
		"a chosen name":                 {"prod", 1, []visit{{"b", "orders", 2, false}, {"a", "orders", 1, true}, {"a", "orders", 3, true}, {"b", "new", 2, false}}},
		"a chosen name, another topic":  {"prod", 1, []visit{{"a", "new", 2, true}}},
		"brokers that get ids":          {"prod", 0, []visit{{"", "orders", 0, true}, {"a", "orders", 1, true}, {"b", "orders", 2, false}}},
	} {
		t.Run(name, func(t *testing.T) {
			bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer bucket.Close()
			store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null"})
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			p := record.Partition{Cluster: c.override, Topic: "orders", TopicID: [16]byte{c.stored}}
			if _, err := store.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil }); err != nil {
				t.Fatal(err)
			}
			guard := Guard{store, sourcestore.New(bucket, "s")}
			for _, v := range c.visits {
				p.Topic, p.TopicID = v.topic, [16]byte{v.id}
				if err := guard.Admit(t.Context(), sources.Cluster{ID: v.cluster, Override: c.override, Partitions: []record.Partition{p}}); (err == nil) != v.admitted {
					t.Errorf("%+v: %v", v, err)
				}
			}
		})
	}
}
