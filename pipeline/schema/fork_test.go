package schema

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/process/recent"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

func TestAReleasedTopicIsDroppedOnceItIsIdleAndThenContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := valuesOf(t, "{key: {format: json}, value: {format: json, others: infer}}").Decoder(false)
		fork := d.Fork()
		released, quiet, busy := keyed(`{"id":1}`, `{"a":1}`), keyed(`{"id":2}`, `{"b":2}`), keyed(`{"id":3}`, `{"c":3}`)
		quiet.Partition.Topic, busy.Partition.Topic = "quiet", "busy"
		decodeBatch(t, d, quiet)
		want := decodeBatch(t, fork, released)
		values, keys := weak.Make(d.topicOf(released.Partition)), weak.Make(d.keyDecoder.topicOf(released.Partition))
		d.Release(released.Partition)
		d.Release(busy.Partition)
		decodeBatch(t, fork, busy)

		for range 4 {
			time.Sleep(recent.Period)
			if _, _, ok := fork.Decode(busy); !ok {
				t.Fatal("a released topic was dropped while it was in use")
			}
		}
		runtime.GC()
		if values.Value() != nil || keys.Value() != nil {
			t.Error("the decoders still refer to the released topic")
		}
		if _, _, ok := d.Decode(quiet); !ok {
			t.Error("an idle topic was dropped without a release")
		}
		same(t, decodeBatch(t, fork, released), want...)
	})
}

func TestOldSchemasOfATopicAreDroppedAndReadAgainFromRaw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, last = 1000, 1600
		registry := newShelf()
		d := registryValues(storetest.NewFaultBucket(), registry).Decoder(false)
		value := func(id uint32) string { return string(binary.BigEndian.AppendUint32([]byte{0}, id)) + "\x02" }
		const steady = `{"type":"record","name":"R","fields":[{"name":"steady","type":"long"}]}`
		registry.schemas[Ref{ID: 1}] = Schema{Avro, codec.Schema{Text: steady}}
		decode(t, d, value(1))
		kept := d.topicOf(visits).programs

		const every = 10 * time.Second
		for id := uint32(first); id <= last; id++ {
			text := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"long","default":%d}]}`, id%3, id)
			registry.schemas[Ref{ID: id}] = Schema{Avro, codec.Schema{Text: text}}
			same(t, decode(t, d, value(id)), fmt.Sprintf(`{"f%d":1}`, id%3))
			if kept[Ref{ID: 1}] == nil {
				t.Fatal("a schema was dropped while it was in use")
			}
			same(t, decode(t, d, value(1)), `{"steady":1}`)
			time.Sleep(every)
		}
		if most := fewSchemas + int(2*schemaLife/every); len(kept) > most {
			t.Errorf("the topic keeps %d schemas, want at most %d", len(kept), most)
		}
		clear(registry.schemas)
		same(t, decode(t, d, value(first)), `{"f1":1}`)
	})
}
