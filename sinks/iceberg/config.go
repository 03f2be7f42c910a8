package iceberg

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Config is the section iceberg of a stream's configuration. Package config explains the tags.
type Config struct {
	Catalog          catalog.Config    `yaml:"catalog" reach:"planned" doc:"Connection to the catalog."`
	Table            string            `yaml:"table" reach:"planned" reload:"refused" required:"set the destination table" pattern:"." form:"namespace.table" example:"sales.orders" doc:"Destination table. {topic} stands for the topic's name, and gives each topic its own table. Without a namespace, default is used."`
	RenameTopic      *topicname.Rules  `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Create           bool              `yaml:"create" reach:"none" default:"true" doc:"Create the namespace and table if they are missing, and add and widen columns. If false, the sink blocks until the table fits."`
	Columns          string            `yaml:"columns" reach:"new_rows" since:"0.6.0" default:"all" enum:"all|filled|existing" doc:"Which fields get a column. all: every field of the topic or the query. filled: each field as soon as a row has a value for it. existing: none; fields and members of structs that the table lacks are not stored, not even in _extra. A table without columns for fields gets those of its first rows. The last two need keep: all."`
	Location         string            `yaml:"location" reach:"none" default:"" pattern:"^([a-z0-9]+://[^?#]+)?$" form:"a URL without a query, such as s3://bucket/warehouse" example:"#s3://lake/warehouse" doc:"Folder below which new tables are stored, as namespace/table. If empty, the catalog decides; Glue then needs a database that has a location."`
	FormatVersion    int               `yaml:"format_version" reach:"none" default:"2" min:"2" max:"3" doc:"Iceberg format version of a table that the sink creates. Version 3 has row lineage and default values, and fewer engines read it. It is the default for keep: latest on Unity Catalog. To upgrade an existing table, set its property format-version."`
	Types            string            `yaml:"types" reach:"new_rows" auto:"portable on Unity Catalog, otherwise native" enum:"native|portable" example:"#portable" doc:"Types of the metadata columns that the sink creates. portable: those that every major catalog accepts, with _twg_record_id as binary and no required nested fields. native: _twg_record_id is a uuid. Existing columns keep their types. The default in version 2 is portable."`
	Rows             string            `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" auto:"typed if the stream decodes its values, otherwise bytes" enum:"bytes|typed" example:"#typed" doc:"Row format: bytes stores the value in __kafka_value; typed stores each field in its own column."`
	Metadata         string            `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|offset|source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. offset: as key, without _twg_record_id, and with __kafka_tombstone only if a row can be a delete. The default in version 2 is source."`
	MetadataPosition string            `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	Keep             string            `yaml:"keep" reach:"planned" setting:"layout" default:"all" enum:"all|latest" doc:"all appends a row for each record. latest keeps one row per key: a later record replaces it, and a delete removes it. It needs typed rows."`
	Key              []string          `yaml:"key" reach:"planned" setting:"layout" default:"" example:"#[id]" doc:"Columns that identify a row with keep: latest. Default: the key that the table already has, or its identifier fields; for a new table, all fields of decode.key, or else the bytes of the key."`
	KeyFrom          string            `yaml:"key_from" reach:"planned" setting:"layout" default:"key" enum:"key|value" doc:"Whether the key columns are filled from the record's key or from its value. value requires key, and either unwrap: debezium or deletes: ignore."`
	Deletes          string            `yaml:"deletes" reach:"planned" setting:"row" default:"apply" enum:"apply|ignore" doc:"Whether tombstones and Debezium's deletes remove the row with keep: latest."`
	AllowMerges      bool              `yaml:"allow_merges" reach:"new_records" default:"false" example:"#true" doc:"With keep: latest, records with different keys or topics are meant to replace each other's rows, and times in a key may be cut to microseconds. Otherwise the sink counts such rows and warns, or blocks the topic if it can tell in advance."`
	PartitionBy      []string          `yaml:"partition_by" reach:"planned" setting:"layout" default:"" example:"#[day(__kafka_timestamp)]" doc:"Partitioning of a table that the sink creates: columns, or the transforms year, month, day, hour, bucket and truncate. An existing table keeps its own until twgd apply."`
	Overrides        override.Rules    `yaml:"overrides" reach:"planned" setting:"layout" since:"0.6.0" example:"#" doc:"With a table per topic, gives the tables that match a pattern their own partition_by, key or key_from. The first match applies."`
	SortBy           []string          `yaml:"sort_by" reach:"planned" since:"0.7.0" default:"" example:"#[customer_id, __kafka_timestamp desc]" doc:"Sort order of the rows in each data file: columns or the transforms of partition_by, each optionally followed by asc or desc, and by nulls first or nulls last. An existing table keeps its own until twgd apply."`
	Properties       map[string]string `yaml:"properties" reach:"planned" since:"0.7.0" example:"#{history.expire.max-snapshot-age-ms: \"86400000\"}" doc:"Table properties, with numbers and booleans in quotes. A new table gets them, in place of twgd's defaults. twgd apply sets them on existing tables, and removes none."`
	Retain           config.Duration   `yaml:"retain" reach:"new_records" since:"0.6.0" default:"0s" example:"#90d" doc:"Retention period for rows; 0s keeps them forever. A row is deleted once its record and all earlier records of its partition are older than this. If the sink has rows, a new or shorter period takes effect only after twgd apply --allow-loss."`
	Roll             RollConfig        `yaml:"roll" reach:"none" pernode:"true" doc:"Commit thresholds. A snapshot is committed when any of them is reached."`
	Compression      string            `yaml:"compression" reach:"none" default:"zstd" enum:"zstd|snappy|none" doc:"Compression codec of the data files."`
	Snapshots        SnapshotsConfig   `yaml:"snapshots" reach:"none" doc:"Snapshot expiry."`
	Compact          bool              `yaml:"compact" reach:"none" default:"true" doc:"Merge the small data files that twgd has written. On S3 Tables and Unity Catalog, which compact their tables, the default is false."`
	MergeManifests   bool              `yaml:"merge_manifests" reach:"none" default:"true" doc:"Merge small manifests."`
	LostCoverage     string            `yaml:"lost_coverage" reach:"none" default:"block" enum:"block|rebuild|trust" doc:"What to do if the sink's snapshots have expired and the table does not show whether its latest rows were deleted or rolled back: block; rebuild the coverage from the remaining rows and write all others again; or trust the recorded coverage and write none again."`

	stream metacol.Stream
}

// adding has the values of the option columns.
var adding = map[string]mapping.Adding{"all": mapping.AddsAll, "filled": mapping.AddsFilled, "existing": mapping.AddsFirst}

// Values of lost_coverage.
const (
	blockLost   = "block"
	rebuildLost = "rebuild"
	trustLost   = "trust"
)

// withoutRebuild returns lost_coverage for a commit that does not write missing rows.
func (c *Config) withoutRebuild() string {
	if c.LostCoverage == rebuildLost {
		return blockLost
	}
	return c.LostCoverage
}

// RollConfig says when a snapshot is committed.
type RollConfig struct {
	Bytes config.Size     `yaml:"bytes" reload:"live" default:"128MiB" min:"64KiB" max:"4GiB" doc:"Size of the data files."`
	Rows  int             `yaml:"rows" reload:"live" default:"5000000" min:"1" max:"20000000" doc:"Number of rows."`
	Age   config.Duration `yaml:"age" reload:"live" default:"1m" min:"1s" max:"1d" doc:"Time since the first record."`
}

// SnapshotsConfig configures expiry.
type SnapshotsConfig struct {
	Keep int `yaml:"keep" default:"100" min:"0" max:"100000" doc:"Number of snapshots to keep. Older ones expire, including those of other writers, unless the retention policy of the table or its main branch keeps them. Their files are deleted. 0 leaves expiry to other tools, and is the default on Unity Catalog."`
}

var (
	_ sinks.Config     = (*Config)(nil)
	_ sinks.Completer  = (*Config)(nil)
	_ sinks.Deriving   = (*Config)(nil)
	_ sinks.Folder     = (*Config)(nil)
	_ sinks.ValueKeyed = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	if c.Rows == "" && (stream.Decodes || stream.Derived) {
		c.Rows = "typed"
	} else if c.Rows == "" {
		c.Rows = "bytes"
	}
	c.adoptService(given)
	c.stream = metacol.Complete(stream, given, c.Typed(), &c.Metadata, &c.MetadataPosition)
	for _, table := range c.TableOptions().All() {
		for _, text := range table.PartitionBy {
			term, _ := mapping.ParseTerm(text) // Check reports the error
			c.stream.Absent &^= metacol.PartOf(term.Column)
		}
	}
	for _, text := range c.SortBy {
		key, _ := mapping.ParseSortKey(text) // Check reports the error
		c.stream.Absent &^= metacol.PartOf(key.Column)
	}
}

// SharesTable implements ability.TableSharer.
func (c *Config) SharesTable() bool { return !strings.Contains(c.Table, topicVariable) }

// CheckDerived implements sinks.Deriving.
func (*Config) CheckDerived(bool) string { return "" }

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "table", c.Table, topicname.Identifier, topicname.Placeholder)
	topicname.CheckPlaceholders(report, "location", c.Location, topicname.Plain)
	c.Catalog.Check("catalog", report)
	if _, err := catalog.ParseName(c.Table); c.Table != "" && err != nil {
		report("table", "", "invalid table name: "+err.Error())
	}
	c.RenameTopic.Check(c.Table, report)
	c.checkService(report)
	c.checkKeep(report)
	if adding[c.Columns] != mapping.AddsAll && (c.KeepsLatest() || !c.Typed()) {
		report("columns", "", c.Columns+" needs rows: typed and keep: all; for a replica, select the fields in a derived table")
	}
	c.metadata().Check(c.Typed(), report)
	c.checkPartitionBy(c.PartitionBy, report)
	c.checkSortBy(report)
	c.checkProperties(report)
	c.Overrides.Check(c.Table, report, c.checkOverride)
}

func (c *Config) checkPartitionBy(items []string, report config.Report) {
	for i, text := range items {
		key := fmt.Sprintf("partition_by[%d]", i)
		term, err := mapping.ParseTerm(text)
		c.checkTerm(key, text, term, err, report)
	}
}

func (c *Config) checkSortBy(report config.Report) {
	for i, text := range c.SortBy {
		sortKey, err := mapping.ParseSortKey(text)
		c.checkTerm(fmt.Sprintf("sort_by[%d]", i), text, sortKey.Term, err, report)
	}
}

// checkTerm reports an item of partition_by or sort_by that has a syntax error, or whose column no row can have.
func (c *Config) checkTerm(key, text string, term mapping.Term, syntax error, report config.Report) {
	known := slices.ContainsFunc(parquetfile.Columns(c.Typed()), func(f column.Field) bool { return f.Name == term.Column }) &&
		c.metadata().New().HasColumn(term.Column)
	switch {
	case syntax != nil:
		report(key, text, syntax.Error()+`; in a [list], put an item with a comma in quotes`)
	case !known && (!c.Typed() || strings.HasPrefix(term.Column, "__kafka_")):
		report(key, text, "the rows have no such column; the fields of values need rows: typed, and most metadata columns need metadata: all")
	}
}

// TableOptions implements ability.Overridable.
func (c *Config) TableOptions() override.Options {
	return override.Options{Sink: override.Table{PartitionBy: c.PartitionBy, Key: c.Key, FromValue: c.KeyFrom == "value"}, Rules: c.Overrides, Rename: c.RenameTopic}
}

func (c *Config) checkOverride(rule override.Rule, report config.Report) {
	if rule.PartitionBy != nil {
		c.checkTransforms(*rule.PartitionBy, report)
		c.checkPartitionBy(*rule.PartitionBy, report)
	}
	if rule.Key != nil {
		keyed.CheckOverride(rule.ApplyTo(c.TableOptions().Sink), c.KeepsLatest(), report)
	}
}

func (c *Config) latest() *keyed.Options {
	return &keyed.Options{Key: c.Key, FromValue: c.KeyFrom == "value", IgnoreDeletes: c.Deletes == "ignore", AllowMerges: c.AllowMerges}
}

func (c *Config) checkKeep(report config.Report) {
	if c.KeepsLatest() && !c.Typed() {
		report("keep", "", "latest needs rows: typed; set decode.value, for example to {format: json}")
		return
	}
	c.latest().Check(c.KeepsLatest(), c.Typed(), report)
}

// KeepsLatest implements sinks.Folder.
func (c *Config) KeepsLatest() bool { return c.Keep == "latest" }

// Keying implements sinks.Keyed.
func (c *Config) Keying() sinks.Keying {
	return sinks.Keying{Columns: c.Key, FromValue: c.KeyFrom == "value", IgnoreDeletes: c.Deletes == "ignore", Rereads: true, AllowMerges: c.AllowMerges}
}

// DeletesBy implements sinks.ValueKeyed.
func (c *Config) DeletesBy() []string { return c.latest().DeletesBy() }

// Target implements sinks.Config.
func (c *Config) Target(string) string {
	name, err := catalog.ParseName(c.Table)
	if err != nil || c.Catalog.Address() == "" {
		return ""
	}
	return "iceberg:" + strings.TrimSuffix(c.Catalog.Address()+"/"+c.Catalog.Warehouse, "/") + "/" + name.String()
}

// Apart returns false: all nodes use the same catalog.
func (c *Config) Apart() bool { return false }

// RollAge implements sinks.Config.
func (c *Config) RollAge() time.Duration { return time.Duration(c.Roll.Age) }

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Latest: c.KeepsLatest(), Stream: c.stream}
}

// RetainsRows returns the period of the option retain, or 0 if rows are kept forever.
func (c *Config) RetainsRows() time.Duration { return time.Duration(c.Retain) }

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	return sinks.Roll{Age: c.RollAge(), Bytes: int64(c.Roll.Bytes), Rows: int64(c.Roll.Rows)}
}

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	s, err := newSink(*c, d)
	if err != nil {
		return nil, fmt.Errorf("iceberg: %w", err)
	}
	if s.perTopic() {
		return topicTables{s}, nil
	}
	return s, nil
}
