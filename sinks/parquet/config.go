package parquet

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/glue"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	released "github.com/stream-arrow/twgd/sinks/internal/glue"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Config is the section parquet of a stream's configuration. Package config explains the tags.
type Config struct {
	To               config.Location `yaml:"to" reach:"planned" pernode:"query" reload:"refused" required:"set the location of the Parquet files" example:"file:///data/lake" doc:"Destination directory or bucket. Files are stored in a folder per stream, topic and partition."`
	Shared           bool            `yaml:"shared" reach:"none" default:"false" doc:"Set to true if all nodes mount the same directory. Required for a directory in a multi-node cluster."`
	Roll             RollConfig      `yaml:"roll" reach:"none" pernode:"true" doc:"A file is closed when it reaches any of these limits."`
	Compression      string          `yaml:"compression" reach:"none" default:"zstd" enum:"zstd|snappy|none" doc:"Compression codec."`
	Rows             string          `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" default:"bytes" enum:"bytes|typed" doc:"Row format. bytes stores each value unchanged in one column; typed decodes it and writes a column per field. With from, the default is typed."`
	Retain           config.Duration `yaml:"retain" reach:"new_records" default:"0s" example:"#365d" doc:"Retention period for files; 0s keeps them forever. Only files written by twgd are deleted."`
	Metadata         string          `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|offset|source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. offset: as key, without _twg_record_id, and with __kafka_tombstone only if a row can be a delete. The default in version 2 is source."`
	MetadataPosition string          `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	Types            string          `yaml:"types" reach:"new_rows" default:"auto" enum:"auto|portable|native" doc:"Parquet column types. portable: readable by Spark, and unchanged when a field is widened. native: UUID, TIME, 32-bit numbers and exact decimal precision; not readable by Spark. auto: the types of the existing files, or portable for a new sink."`
	PartitionBy      string          `yaml:"partition_by" reach:"planned" setting:"layout" default:"none" enum:"none|day|hour" doc:"Store files in dt=YYYY-MM-DD and hour=HH folders, by record timestamp in UTC. After an edit, twgd apply converts the files."`
	Glue             released.Config `yaml:"glue" reach:"none" doc:"AWS Glue Data Catalog with a table for each topic. Needs an s3:// location."`

	volatile bool
	stream   metacol.Stream
}

// RollConfig says when a file is closed: at a size in Bytes, a number of Rows, or an Age.
type RollConfig filesink.RollConfig

var (
	_ sinks.Completer = (*Config)(nil)
	_ sinks.Deriving  = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	c.volatile = stream.Volatile
	if stream.Derived && !given("rows") {
		c.Rows = "typed"
	}
	c.stream = metacol.Complete(stream, given, c.Typed(), &c.Metadata, &c.MetadataPosition)
}

// CheckDerived implements sinks.Deriving.
func (*Config) CheckDerived(bool) string { return "" }

// CheckVolatile implements sinks.VolatileChecker.
func (c *Config) CheckVolatile() string { return filesink.Partitionings[c.PartitionBy].CheckVolatile() }

// Check reports keys that do not fit together.
func (c *Config) Check(report func(key, found, problem string)) {
	topicname.CheckPlaceholders(report, "to", string(c.To), topicname.URL)
	c.metadata().Check(c.Typed(), report)
	if c.Types == "native" && (filesink.Partitionings[c.PartitionBy] != 0 || c.Glue.Database != "") {
		report("types", "", "partition_by and glue need portable types; remove types: native")
	}
	g := glue.Config(c.Glue)
	g.RenameTopic = nil
	switch {
	case g.Database == "" && (g != glue.Config{} && g != glue.Config{Table: "{topic}", Manage: true} || !c.Glue.RenameTopic.Empty()):
		report("glue.database", "", "required if any other glue key is set")
	case g.Database != "" && c.To != "" && c.To.Scheme() != "s3":
		report("glue", "", "Glue tables need files in S3; set to: s3://bucket/prefix")
	}
	switch {
	case g.UseTypes && !c.Typed():
		report("glue.use_types", "", "needs rows: typed")
	case g.UseTypes && strings.Contains(g.Table, "{topic_id}"):
		report("glue.use_types", "", "needs a glue.table without {topic_id}; to take the types from another table, use `twgd init --columns`")
	}
	c.Glue.RenameTopic.Check(c.Glue.Table, func(key, found, problem string) { report("glue."+key, found, problem) })
	c.Glue.AWS.Check(func(key, found, problem string) { report("glue.aws."+key, found, problem) })
}

// TypesKey implements ability.TypeTaker.
func (c *Config) TypesKey() string {
	if c.Glue.UseTypes {
		return "glue.use_types"
	}
	return ""
}

// Target returns the folder of the stream's files.
func (c *Config) Target(stream string) string {
	if c.To == "" {
		return ""
	}
	return string(c.To.Below(stream))
}

// Apart implements sinks.Config: a local directory that is not shared differs on each node.
func (c *Config) Apart() bool { return c.To.Scheme() == "file" && !c.Shared }

// RollAge returns the age at which a file is closed.
func (c *Config) RollAge() time.Duration { return time.Duration(c.Roll.Age) }

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Stream: c.stream}
}

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	return sinks.Roll{Rows: int64(c.Roll.Rows), Bytes: int64(c.Roll.Bytes), Age: time.Duration(c.Roll.Age)}
}

// New implements sinks.Config.
func (c *Config) New(ctx context.Context, d sinks.Deps) (sinks.Sink, error) {
	to, err := url.Parse(string(c.To))
	if err != nil {
		return nil, errors.New("the location is not a URL")
	}
	bucket, err := objstore.Open(ctx, string(c.To), objstore.Options{SpoolDir: d.SpoolDir, Later: true})
	if err != nil {
		return nil, err
	}
	s, err := New(Options{Bucket: bucket, Stream: d.Stream, Compression: c.Compression, Target: string(c.To), RowGroup: rowGroup(d.Queue), Typed: c.Typed(), Retain: time.Duration(c.Retain),
		Indexed: d.Indexed, Volatile: c.volatile, Types: c.Types, ReadOnly: d.ReadOnly, Log: d.Log, PartitionBy: c.PartitionBy, SpoolDir: d.SpoolDir})
	if err != nil {
		return nil, errors.Join(err, bucket.Close())
	}
	s.lake.Name, s.lake.Resumes = d.Name, d.Resumes
	s.lake.UsePolicy(c.metadata())
	if c.Glue.Database != "" {
		s.useGlue(glue.Config(c.Glue), to)
		s.lake.Cataloged = true
	}
	return s, nil
}

// rowGroup is the memory after which a file's rows are written to its stage: a share of the queue,
// so that several partitions have a file open without the lane having to close them early.
func rowGroup(queue int64) int64 { return min(max(queue/8, 1<<20), DefaultRowGroup) }
