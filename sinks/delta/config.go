package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Config is the section delta of a stream's configuration. Package config explains the tags.
type Config struct {
	To               config.Location  `yaml:"to" reach:"planned" pernode:"query" reload:"refused" required:"set the location of the table" example:"file:///data/orders" doc:"Folder of the table, in a directory or bucket. {topic} stands for the topic's name, and gives each topic its own table."`
	RenameTopic      *topicname.Rules `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Shared           bool             `yaml:"shared" reach:"none" default:"false" doc:"Set to true if all nodes mount the same directory. Required for a directory in a multi-node cluster."`
	Create           bool             `yaml:"create" reach:"none" default:"true" doc:"Create the table if it is missing, and add columns. If false, the sink blocks until the table fits."`
	Rows             string           `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" auto:"typed if the stream decodes its values, otherwise bytes" enum:"bytes|typed" example:"#typed" doc:"Row format: bytes stores the value in __kafka_value; typed stores each field in its own column."`
	Keep             string           `yaml:"keep" reach:"planned" setting:"layout" default:"all" enum:"all|latest" doc:"all appends a row for each record. latest keeps one row per key: a later record replaces it, and a delete removes it. It needs typed rows, and readers that support deletion vectors."`
	Key              []string         `yaml:"key" reach:"planned" setting:"layout" default:"" example:"#[id]" doc:"Columns that identify a row with keep: latest. Default: the key that the table already has; for a new table, all fields of decode.key, or else the bytes of the key."`
	KeyFrom          string           `yaml:"key_from" reach:"planned" setting:"layout" default:"key" enum:"key|value" doc:"Whether the key columns are filled from the record's key or from its value. value requires key, and either unwrap: debezium or deletes: ignore."`
	Deletes          string           `yaml:"deletes" reach:"planned" setting:"row" default:"apply" enum:"apply|ignore" doc:"Whether tombstones and Debezium's deletes remove the row with keep: latest."`
	AllowMerges      bool             `yaml:"allow_merges" reach:"new_records" default:"false" example:"#true" doc:"With keep: latest, records with different keys or topics are meant to replace each other's rows, and times in a key may be cut to microseconds. Otherwise the sink counts such rows and warns, or blocks the topic if it can tell in advance."`
	Metadata         string           `yaml:"metadata" reach:"new_rows" default:"source" enum:"all|key|offset|source" example:"#source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. offset: as key, without _twg_record_id, and with __kafka_tombstone only if a row can be a delete."`
	MetadataPosition string           `yaml:"metadata_position" reach:"new_rows" default:"last" enum:"first|last" example:"#last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination."`
	PartitionBy      []string         `yaml:"partition_by" reach:"planned" setting:"layout" default:"" example:"#[day]" doc:"Partitioning of a table that the sink creates: columns, and year, month, day or hour of the record's timestamp or of a column, as in day(created). An existing table keeps its own until twgd apply."`
	Overrides        override.Rules   `yaml:"overrides" reach:"planned" setting:"layout" since:"0.6.0" example:"#" doc:"With a table per topic, gives the tables that match a pattern their own partition_by, key or key_from. The first match applies."`
	Retain           config.Duration  `yaml:"retain" reach:"new_records" since:"0.6.0" default:"0s" example:"#90d" doc:"Retention period for rows; 0s keeps them forever. A row is deleted once its record and all earlier records of its partition are older than this. If the sink has rows, a new or shorter period takes effect only after twgd apply --allow-loss."`
	Roll             RollConfig       `yaml:"roll" reach:"none" pernode:"true" doc:"Commit thresholds. A version is committed when any of them is reached."`
	Compression      string           `yaml:"compression" reach:"none" default:"zstd" enum:"zstd|snappy|none" doc:"Compression codec of the data files."`
	Compact          bool             `yaml:"compact" reach:"none" default:"true" doc:"Merge the small data files that twgd has written."`
	Vacuum           config.Duration  `yaml:"vacuum" reach:"none" default:"7d" doc:"How long twgd's files are kept after they have left the table. A new table gets this retention; a longer retention of an existing table takes precedence. Log entries are deleted after the table's delta.logRetentionDuration. 0s deletes neither."`

	stream metacol.Stream
}

// RollConfig says when a version is committed.
type RollConfig struct {
	Bytes config.Size     `yaml:"bytes" reload:"live" default:"128MiB" min:"64KiB" max:"4GiB" doc:"Size of the data files."`
	Rows  int             `yaml:"rows" reload:"live" default:"5000000" min:"1" max:"20000000" doc:"Number of rows."`
	Age   config.Duration `yaml:"age" reload:"live" default:"1m" min:"1s" max:"1d" doc:"Time since the first record."`
}

var (
	_ sinks.Completer       = (*Config)(nil)
	_ sinks.Deriving        = (*Config)(nil)
	_ sinks.Folder          = (*Config)(nil)
	_ sinks.ValueKeyed      = (*Config)(nil)
	_ sinks.VolatileChecker = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	if stream.Decodes || stream.Derived {
		c.Rows = cmp.Or(c.Rows, "typed")
	}
	c.Rows = cmp.Or(c.Rows, "bytes")
	c.stream = metacol.Complete(stream, given, c.Typed(), &c.Metadata, &c.MetadataPosition)
	for _, table := range c.TableOptions().All() {
		for _, text := range table.PartitionBy {
			term, _ := definition.ParseTerm(text) // Check reports the error
			c.stream.Absent &^= metacol.PartOf(term.Column)
		}
	}
}

// SharesTable implements ability.TableSharer.
func (c *Config) SharesTable() bool { return !strings.Contains(c.template(), topicname.Placeholder) }

// CheckDerived implements sinks.Deriving.
func (*Config) CheckDerived(bool) string { return "" }

// CheckVolatile implements sinks.VolatileChecker. Of several commits with the same offsets, only one succeeds.
func (*Config) CheckVolatile() string { return "" }

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "to", string(c.To), topicname.URL, topicname.Placeholder)
	c.RenameTopic.Check(c.template(), report)
	c.metadata().Check(c.Typed(), report)
	if c.KeepsLatest() && !c.Typed() {
		report("keep", "", "latest needs rows: typed; set decode.value, for example to {format: json}")
	} else {
		c.latest().Check(c.KeepsLatest(), c.Typed(), report)
	}
	if bucket, _ := c.split(); strings.Contains(bucket, topicname.Placeholder) {
		report("to", "", topicname.Placeholder+" must be in the path")
	}
	if c.Vacuum != 0 && time.Duration(c.Vacuum) < time.Minute {
		report("vacuum", "", "expected at least 1m, so that running queries keep their files, or 0s to delete nothing")
	}
	c.checkPartitionBy(c.PartitionBy, report)
	c.Overrides.Check(c.template(), report, c.checkOverride)
}

func (c *Config) checkPartitionBy(items []string, report config.Report) {
	columns := map[string]bool{}
	for i, text := range items {
		key := fmt.Sprintf("partition_by[%d]", i)
		term, err := definition.ParseTerm(text)
		if err != nil {
			report(key, text, err.Error())
			continue
		}
		own := slices.ContainsFunc(parquetfile.Columns(c.Typed()), func(f column.Field) bool { return f.Name == term.Column })
		name := strings.ToLower(cmp.Or(definition.PeriodColumn(term), term.Column))
		if own && !c.metadata().New().HasColumn(term.Column) || !own && (!c.Typed() || metacol.Own(term.Column)) {
			report(key, text, "the rows have no such column; the fields of values need rows: typed, and the timestamp is not part of metadata: key or offset")
		} else if columns[name] {
			report(key, text, "an earlier item has the same partition column, "+name)
		}
		columns[name] = true
	}
}

// TableOptions implements ability.Overridable.
func (c *Config) TableOptions() override.Options {
	return override.Options{Sink: override.Table{PartitionBy: c.PartitionBy, Key: c.Key, FromValue: c.KeyFrom == "value"}, Rules: c.Overrides, Rename: c.RenameTopic}
}

func (c *Config) checkOverride(rule override.Rule, report config.Report) {
	if rule.PartitionBy != nil {
		c.checkPartitionBy(*rule.PartitionBy, report)
	}
	if rule.Key != nil {
		keyed.CheckOverride(rule.ApplyTo(c.TableOptions().Sink), c.KeepsLatest(), report)
	}
}

func (c *Config) latest() *keyed.Options {
	return &keyed.Options{Key: c.Key, FromValue: c.KeyFrom == "value", IgnoreDeletes: c.Deletes == "ignore", AllowMerges: c.AllowMerges}
}

// Keying implements sinks.Keyed.
func (c *Config) Keying() sinks.Keying {
	return sinks.Keying{Columns: c.Key, FromValue: c.KeyFrom == "value", IgnoreDeletes: c.Deletes == "ignore", Rereads: true, AllowMerges: c.AllowMerges}
}

// KeepsLatest implements sinks.Folder.
func (c *Config) KeepsLatest() bool { return c.Keep == "latest" }

// DeletesBy implements sinks.ValueKeyed.
func (c *Config) DeletesBy() []string { return c.latest().DeletesBy() }

// template returns To with the placeholder as it was before a tool percent-encoded it.
func (c *Config) template() string {
	return strings.ReplaceAll(string(c.To), url.PathEscape(topicname.Placeholder), topicname.Placeholder)
}

// split divides To into the location of the folder that holds all tables, and the path of a table within it.
func (c *Config) split() (bucket, table string) {
	place, query, _ := strings.Cut(c.template(), "?")
	before, _, perTopic := strings.Cut(place, topicname.Placeholder)
	if !perTopic || strings.Count(before, "/") < 3 {
		return string(c.To), ""
	}
	at := strings.LastIndexByte(before, '/')
	return strings.TrimSuffix(place[:at]+"/?"+query, "?"), txlog.Unescape(strings.Trim(place[at:], "/")) + "/"
}

// Target implements sinks.Config.
func (c *Config) Target(string) string { return string(c.To) }

// Apart implements sinks.Config: a local directory that is not shared differs on each node.
func (c *Config) Apart() bool { return c.To.Scheme() == "file" && !c.Shared }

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
func (c *Config) New(ctx context.Context, d sinks.Deps) (sinks.Sink, error) {
	location, _ := c.split()
	bucket, err := objstore.Open(ctx, location, objstore.Options{SpoolDir: d.SpoolDir, Later: true})
	if err != nil {
		return nil, fmt.Errorf("delta: %w", err)
	}
	s, err := newSink(*c, d, bucket)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("delta: %w", err), bucket.Close())
	}
	if s.perTopic() {
		return topicTables{s}, nil
	}
	return s, nil
}
