//go:build linux && e2e

package chaos

import (
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v3"
)

// streamTable returns the streams, each with its producer and what is expected of its sinks.
func (s *soak) streamTable() []*stream {
	return []*stream{
		{
			Name: "orders", Dedup: true, source: s.kafkaSource("orders", kafkaOptions{repeatEvery: 6}),
			extra: "{contract: {unique: true}, dedup: {mode: drop, on: fields, fields: [id], window: 10m, max_entries: 100000}}",
			Sinks: []sink{s.parquet("lake").with("partition_by", "day"), s.postgres("db", "order_items").unnested(),
				s.iceberg("ice", "orders").with("partition_by", []string{"day(at)"}), s.files("avro").with("partition_by", "day"),
				s.kafkaSink("once", "orders-once").with("delivery", "exactly_once").ordered(), s.pulsarSink("pulsar", "orders-copy"),
				s.delta("delta", "orders").with("partition_by", []string{"day(at)"})},
		},
		{
			Name: "accounts", Latest: true, source: s.kafkaSource("accounts", kafkaOptions{keyed: true}),
			Sinks: []sink{s.postgres("db", "accounts").latest(), s.iceberg("ice", "accounts").latest().with("format_version", 3), s.delta("delta", "accounts").latest()},
		},
		{
			Name: "ledger", Latest: true, Table: true, source: s.postgresSource("ledger").migrating(),
			Sinks: []sink{s.postgres("db", "ledger").latest(), s.iceberg("ice", "ledger").latest().with("partition_by", []string{"day(at)"}), s.delta("delta", "ledger").latest()},
		},
		{
			Name: shopStream, Latest: true, Table: true, source: s.shopSource(),
			Sinks: []sink{s.postgres("db", "{topic}").latest().byTable(), s.delta("delta", "{topic}").latest().byTable(), s.postgres("history", "history_{topic}").byTable()},
		},
		{
			Name: "clicks", source: s.httpSource("127.0.0.1:8080"),
			Sinks: []sink{s.postgres("db", "clicks"), s.files("arrow"), s.parquet("lake"), s.kafkaSink("copy", "clicks-copy")},
		},
		{
			Name: "drops", source: s.filesSource("in"),
			Sinks: []sink{s.postgres("db", "drops"), s.files("ndjson"), s.iceberg("ice", "drop_items").unnested()},
		},
		{
			Name: "direct", WithoutRaw: true, source: s.kafkaSource("direct", kafkaOptions{}),
			Sinks: []sink{s.parquet("lake")},
		},
	}
}

// stream is one row of the table. The checker gets the exported fields.
type stream struct {
	Name       string `json:"name"`
	Dedup      bool   `json:"dedup"`       // a record that was sent again may be left out
	Latest     bool   `json:"latest"`      // sinks have the last record of each key
	Table      bool   `json:"table"`       // the source is the Postgres table of the same name, or the tables that the journal names
	WithoutRaw bool   `json:"without_raw"` // which rules out forget and rebuild
	Sinks      []sink `json:"sinks"`

	source  source
	extra   string // further keys of the configuration, in YAML
	audited bool   // in the background, every 30 seconds
	// rawRetention is raw.retain, or empty. The checker's model has no retention.
	rawRetention string

	bed     *bed
	people  people
	reloads atomic.Int64 // each changes the configuration
	edits   atomic.Int64 // each makes `twgd apply` rewrite all sinks
}

// source is the configuration of a source, and the producer that feeds it.
type source struct {
	config object
	// seed is like send, and runs once before the nodes start. It may be nil.
	seed func(*producer)
	// ready reports whether send may begin. It may be nil.
	ready func() (seen string, ok bool)
	// send sends a few records, and journals them and their acknowledgement.
	send func(*producer)
	// lose runs when raw is restored, and returns the records that the source will not deliver again. It may be nil.
	lose func(*producer) (ids []int64)
	// notice is how long twgd may take to see an acknowledged record in the source. It is 0 if twgd
	// itself acknowledges.
	notice time.Duration
	// server is the resource whose faults hide the source from twgd.
	server string
}

// sink is the configuration of a sink, and what the checker must know about it.
type sink struct {
	Name     string `json:"name"`
	Kind     string `json:"kind"`     // key in the configuration, and of the reader in readers.py
	Place    string `json:"place"`    // table, topic or folder
	Latest   bool   `json:"latest"`   // it has the last record of each key
	Unnested bool   `json:"unnested"` // it has a row for each item of a record
	Forwards bool   `json:"forwards"` // neither forget nor rebuild applies, and delivery is at least once unless it is ordered
	Ordered  bool   `json:"ordered"`  // it has each record once, in the order of its source partition

	deadline string
	options  object
}

type object = map[string]any

func (k sink) with(key string, value any) sink {
	k.options[key] = value
	return k
}

func (k sink) latest() sink {
	k.Latest = true
	return k.with("keep", "latest").with("key", []string{"person"})
}

// byTable makes {topic} the name of the source's table, without its schema.
func (k sink) byTable() sink { return k.with("rename_topic", []object{{"match": `^public\.`}}) }

func (k sink) ordered() sink {
	k.Ordered = true
	return k
}

func (k sink) unnested() sink {
	k.Unnested = true
	return k
}

func (s *soak) parquet(name string) sink {
	return sink{Name: name, Kind: "parquet", Place: name, deadline: "12s", options: object{"to": s.bed.location(name), "rows": "typed", "roll": object{"age": "3s"}}}
}

// files returns a sink that is named after its format.
func (s *soak) files(format string) sink {
	return sink{Name: format, Kind: "files", Place: format, deadline: "12s", options: object{"to": s.bed.location(format), "format": format, "roll": object{"age": "3s"}}}
}

func (s *soak) postgres(name, table string) sink {
	return sink{Name: name, Kind: "postgres", Place: table, deadline: "6s", options: object{"dsn": s.bed.viaProxy(s.t, s.bed.dsn), "table": table, "rows": "typed"}}
}

func (s *soak) iceberg(name, table string) sink {
	table = "soak." + table
	return sink{Name: name, Kind: "iceberg", Place: table, deadline: "15s", options: object{"table": table, "roll": object{"age": "4s"},
		"snapshots": object{"keep": 20}, "catalog": object{"uri": "http://" + s.bed.catalog.Addr(), "storage": storage(s.bed.endpoint)}}}
}

func (s *soak) delta(name, table string) sink {
	folder := "delta/" + table
	return sink{Name: name, Kind: "delta", Place: folder, deadline: "15s", options: object{"to": s.bed.location(folder), "roll": object{"age": "4s"}}}
}

func (s *soak) kafkaSink(name, topic string) sink {
	s.createTopic(topic, 1)
	return sink{Name: name, Kind: "kafka", Place: topic, Forwards: true, deadline: "6s", options: object{"brokers": s.bed.kafka.FaultyBrokers(), "topic": topic}}
}

// itemsQuery is the derived table of unnested sinks. model.py has its model.
const itemsQuery = "select id, i->>'sku' as sku, amount * (i->>'qty')::integer as total from %s, unnest(json_elements(items)) as i"

// MarshalYAML returns the stream's current configuration.
func (st *stream) MarshalYAML() (any, error) {
	out := object{"name": st.Name, "source": st.source.config}
	if !st.Table {
		out["decode"] = object{"value": object{"format": "json",
			"column_options": object{"at": object{"empty_as_null": st.edits.Load()%2 == 1}}, // no record has an empty time
			"columns":        object{"id": "bigint", "person": "text", "amount": "decimal(12,2)", "at": "timestamp", "note": "text", "items": "json"}}}
	}
	if st.WithoutRaw {
		out["state"] = object{"to": st.bed.location("state")}
	} else {
		raw := object{"to": st.bed.location("raw"), "fold": "30s"} // an erasure takes up to three folds
		if st.source.notice > 0 {
			raw["flush"] = object{"age": "1s"}
		}
		if st.rawRetention != "" {
			raw["retain"] = st.rawRetention
		}
		out["raw"] = raw
	}
	var sinks []object
	for _, k := range st.Sinks {
		one := object{"name": k.Name, "deadline": k.deadline, "max_record": "1MiB", k.Kind: k.options}
		if k.Unnested {
			one["from"] = "items"
			out["tables"] = []object{{"name": "items", "sql": fmt.Sprintf(itemsQuery, st.Name)}}
		}
		sinks = append(sinks, one)
	}
	out["sinks"] = sinks
	if st.audited {
		out["audit"] = object{"every": "30s", "end_to_end": st.WithoutRaw}
	}
	// A change of this option restarts the stream, and nodes need not agree on it.
	out["quarantine"] = object{"budget": fmt.Sprintf("%dKiB", 64<<10+st.reloads.Load())}
	var extra object
	err := yaml.Unmarshal([]byte(st.extra), &extra)
	maps.Copy(out, extra)
	return out, err
}
