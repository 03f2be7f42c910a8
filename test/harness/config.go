package harness

import (
	"os"
	"path/filepath"
	"testing"

	"go.yaml.in/yaml/v3"
)

// Stream is the configuration of one stream. Its fields are the keys of the file; for empty ones
// the program uses its defaults.
type Stream struct {
	Name   string `yaml:"name"`
	ID     string `yaml:"id,omitempty"`
	Source struct {
		Kafka Kafka          `yaml:"kafka,omitempty"`
		Other map[string]any `yaml:",inline"` // instead of Kafka: the options of another kind, by its key
	} `yaml:"source"`
	Raw        Raw              `yaml:"raw,omitempty"`
	State      map[string]any   `yaml:"state,omitempty,flow"`
	Budget     string           `yaml:"budget,omitempty"`
	Contract   map[string]any   `yaml:"contract,omitempty,flow"`
	Decode     map[string]any   `yaml:"decode,omitempty,flow"`
	Dedup      *Dedup           `yaml:"dedup,omitempty,flow"`
	Functions  []map[string]any `yaml:"functions,omitempty"`
	Lookups    []map[string]any `yaml:"lookups,omitempty"`
	Secrets    []map[string]any `yaml:"secrets,omitempty"`
	Tables     []Table          `yaml:"tables,omitempty"`
	Sinks      []Sink           `yaml:"sinks,omitempty"`
	Quarantine map[string]any   `yaml:"quarantine,omitempty"`
	Recovery   map[string]any   `yaml:"recovery,omitempty"`
	Audit      map[string]any   `yaml:"audit,omitempty,flow"`
}

// Kafka is source.kafka.
type Kafka struct {
	Brokers    []string           `yaml:"brokers,flow"`
	Topics     []string           `yaml:"topics,omitempty,flow"`
	ClusterID  string             `yaml:"cluster_id,omitempty"`
	Regex      string             `yaml:"topics_regex,omitempty"`
	Group      string             `yaml:"group,omitempty"`
	Partitions map[string][]int32 `yaml:"partitions,omitempty,flow"`
	Start      string             `yaml:"start,omitempty"`
	Isolation  string             `yaml:"isolation,omitempty"`
	OnGap      string             `yaml:"on_gap,omitempty"`
	Session    string             `yaml:"session_timeout,omitempty"`
	Fetch      map[string]any     `yaml:"fetch,omitempty,flow"`
	Rack       string             `yaml:"rack,omitempty"`
	SASL       map[string]any     `yaml:"sasl,omitempty,flow"`
}

// Raw is raw.
type Raw struct {
	To          string `yaml:"to"`
	Compression string `yaml:"compression,omitempty"`
	Flush       Flush  `yaml:"flush,omitempty,flow"`
	Fold        string `yaml:"fold,omitempty"`
	Retain      string `yaml:"retain,omitempty"`
}

// Flush is raw.flush.
type Flush struct {
	Bytes   string `yaml:"bytes,omitempty"`
	Records int    `yaml:"records,omitempty"`
	Age     string `yaml:"age,omitempty"`
}

// Dedup is dedup.
type Dedup struct {
	Mode      string   `yaml:"mode"`
	Window    string   `yaml:"window,omitempty"`
	On        string   `yaml:"on,omitempty"`
	Fields    []string `yaml:"fields,omitempty,flow"`
	KeyFields []string `yaml:"key_fields,omitempty,flow"`
	Timeout   string   `yaml:"timeout,omitempty"`
	Entries   int      `yaml:"max_entries,omitempty"`
}

// Deduplicate sets dedup, and declares the contract that dropping needs.
func (c *Stream) Deduplicate(d Dedup) {
	c.Dedup = &d
	if d.Mode == "drop" {
		c.Contract = map[string]any{"unique": true}
	}
}

// Table is one of tables.
type Table struct {
	Name     string            `yaml:"name"`
	SQL      string            `yaml:"sql,omitempty"`
	Expect   map[string]string `yaml:"expect,omitempty,flow"`
	Warn     map[string]string `yaml:"warn,omitempty,flow"`
	Outcomes string            `yaml:"outcomes,omitempty"`
}

// Sink is one of sinks.
type Sink struct {
	Name      string    `yaml:"name"`
	From      string    `yaml:"from,omitempty"`
	Parquet   *Parquet  `yaml:"parquet,omitempty,flow"`
	Postgres  *Postgres `yaml:"postgres,omitempty,flow"`
	Deadline  string    `yaml:"deadline,omitempty"`
	Queue     string    `yaml:"queue,omitempty"`
	MaxRecord string    `yaml:"max_record,omitempty"`

	Other map[string]any `yaml:",inline"` // further keys, such as the options of another kind
}

// Parquet is sinks.parquet.
type Parquet struct {
	To     string `yaml:"to"`
	Rows   string `yaml:"rows,omitempty"`
	Shared bool   `yaml:"shared,omitempty"`
	Roll   Roll   `yaml:"roll,omitempty,flow"`

	Metadata    string         `yaml:"metadata,omitempty"`
	PartitionBy string         `yaml:"partition_by,omitempty"`
	Retain      string         `yaml:"retain,omitempty"`
	Glue        map[string]any `yaml:"glue,omitempty"`
}

// Roll is sinks.parquet.roll.
type Roll struct {
	Bytes string `yaml:"bytes,omitempty"`
	Rows  int    `yaml:"rows,omitempty"`
	Age   string `yaml:"age,omitempty"`
}

// Postgres is sinks.postgres.
type Postgres struct {
	DSN      string         `yaml:"dsn"`
	Table    string         `yaml:"table"`
	Create   *bool          `yaml:"create,omitempty"`
	Rows     string         `yaml:"rows,omitempty"`
	Metadata string         `yaml:"metadata,omitempty"`
	Keep     string         `yaml:"keep,omitempty"`
	Retain   string         `yaml:"retain,omitempty"`
	Key      []string       `yaml:"key,omitempty,flow"`
	KeyFrom  string         `yaml:"key_from,omitempty"`
	Deletes  string         `yaml:"deletes,omitempty"`
	ValueAs  string         `yaml:"value_as,omitempty"`
	NUL      string         `yaml:"nul,omitempty"`
	Batch    map[string]any `yaml:"batch,omitempty,flow"`

	Other map[string]any `yaml:",inline"` // further keys
}

// Stream returns a stream that reads topic into raw, with the topic's name as group and with short
// waits.
func (s *Suite) Stream(topic Topic, raw string) Stream {
	var c Stream
	c.Name = "s"
	c.Source.Kafka = Kafka{Brokers: s.Kafka.Brokers(), Topics: []string{topic.Name}, Group: "g-" + topic.Name, Session: Session(),
		Fetch: map[string]any{"max_wait": "100ms"}}
	c.Raw = Raw{To: raw}
	return c
}

// ToPostgres returns a sink for the table "orders".
func ToPostgres(name, dsn string) Sink {
	return Sink{Name: name, Postgres: &Postgres{DSN: dsn, Table: "orders"}}
}

// ToParquet returns a sink that closes its files after a second.
func ToParquet(name, to string) Sink {
	return Sink{Name: name, Parquet: &Parquet{To: to, Roll: Roll{Age: "1s"}}, Deadline: "5s"}
}

// file writes the configuration of a node.
func (n *Node) file(t testing.TB) string {
	t.Helper()
	node := map[string]any{"id": n.ID, "data_dir": filepath.Join(n.dir, "data"), "http": "127.0.0.1:0", "log": map[string]any{"format": "json", "level": "debug"}}
	for _, s := range n.Streams {
		if s.Raw.Flush.Records > 0 { // the test counts on this number, which the warm-up would scale
			node["flow"] = map[string]int{"warm_up_from": 1}
		}
	}
	if n.Grace != "" {
		node["shutdown_grace"] = n.Grace
	}
	if n.MemoryLimit != "" {
		node["memory_limit"] = n.MemoryLimit
	}
	if n.Ordinal != nil {
		node["ordinal"] = n.Ordinal
	}
	all := map[string]any{"node": node, "streams": n.Streams}
	if len(n.Cluster) > 0 {
		all["cluster"] = n.Cluster
	}
	if len(n.Registries) > 0 {
		all["registries"] = n.Registries
	}
	b, err := yaml.Marshal(all)
	Must(t, err)
	path := filepath.Join(n.dir, "twgd.yaml")
	Must(t, os.WriteFile(path, b, 0o600))
	return path
}
