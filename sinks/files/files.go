// Package files is the sink that writes Arrow IPC, Avro or NDJSON files. It names, partitions, rolls, audits and
// erases them as package parquet does. docs/internals/formats/files-sink.md describes the files.
package files

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/rowfile"
)

// Config is the section files of a sink's configuration. Package config explains the tags.
type Config struct {
	To               config.Location `yaml:"to" reach:"planned" pernode:"query" reload:"refused" required:"set the location of the files" example:"file:///data/out" doc:"Destination directory or bucket. Files are stored in a folder per stream, topic and partition."`
	Format           string          `yaml:"format" reach:"planned" setting:"layout" required:"set it to arrow, avro or ndjson" enum:"arrow|avro|ndjson" example:"arrow" doc:"File format: the Arrow IPC file format, Avro object container files, or one JSON object per line. After an edit, twgd apply converts the files."`
	Shared           bool            `yaml:"shared" reach:"none" default:"false" doc:"Set to true if all nodes mount the same directory. Required for a directory in a multi-node cluster."`
	Roll             RollConfig      `yaml:"roll" reach:"none" pernode:"true" doc:"A file is closed when it reaches any of these limits."`
	Compression      string          `yaml:"compression" reach:"none" default:"" enum:"|none|zstd|lz4|deflate|snappy|gzip" doc:"Compression codec. arrow: none (default), zstd or lz4. avro: deflate (default), snappy, zstd or none. ndjson: none (default), gzip or zstd; after an edit of that, twgd apply converts the files."`
	Rows             string          `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" default:"bytes" enum:"bytes|typed" doc:"Row format. bytes stores each value unchanged in one column; typed decodes it and writes a column per field. The default is typed if the stream decodes its values, and with from."`
	Retain           config.Duration `yaml:"retain" reach:"new_records" default:"0s" example:"#365d" doc:"Retention period for files; 0s keeps them forever. Only files written by twgd are deleted."`
	Metadata         string          `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|offset|source" doc:"Metadata columns of typed rows, as for parquet. The default in version 2 is source."`
	MetadataPosition string          `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	PartitionBy      string          `yaml:"partition_by" reach:"planned" setting:"layout" default:"none" enum:"none|day|hour" doc:"Store files in dt=YYYY-MM-DD and hour=HH folders, by record timestamp in UTC. After an edit, twgd apply converts the files."`

	volatile bool
	stream   metacol.Stream
}

// RollConfig says when a file is closed: at a size in Bytes, a number of Rows, or an Age.
type RollConfig filesink.RollConfig

var (
	_ sinks.Completer       = (*Config)(nil)
	_ sinks.Deriving        = (*Config)(nil)
	_ sinks.VolatileChecker = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	c.volatile = stream.Volatile
	if (stream.Decodes || stream.Derived) && !given("rows") {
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
	if known := rowfile.Compressions(c.Format); known != nil && c.Compression != "" && !slices.Contains(known, c.Compression) {
		report("compression", config.Quote(c.Compression), fmt.Sprintf("%s files take one of %s", c.Format, strings.Join(known, ", ")))
	}
}

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Stream: c.stream}
}

// Target returns the folder of the stream's files. It leaves out the format, so that two sinks cannot share it.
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

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	return sinks.Roll{Rows: int64(c.Roll.Rows), Bytes: int64(c.Roll.Bytes), Age: c.RollAge()}
}

// Scratch implements ability.Rehearsable.
func (c *Config) Scratch(name string) ability.Scratch { return filesink.Scratch(c.To, name, "format") }

// New implements sinks.Config.
func (c *Config) New(ctx context.Context, d sinks.Deps) (sinks.Sink, error) {
	bucket, err := objstore.Open(ctx, string(c.To), objstore.Options{SpoolDir: d.SpoolDir, Later: true})
	if err != nil {
		return nil, err
	}
	s, err := c.newSink(bucket, d)
	if err != nil {
		return nil, errors.Join(err, bucket.Close())
	}
	return s, nil
}

func (c *Config) newSink(bucket objstore.Bucket, d sinks.Deps) (*filesink.Sink, error) {
	by := filesink.Partitionings[c.PartitionBy]
	files, err := rowfile.New(rowfile.Options{Bucket: bucket, Format: c.Format, Compression: c.Compression, FolderKeys: by.Keys()})
	if err != nil {
		return nil, err
	}
	f := &format{Format: files, bucket: bucket}
	f.sink = filesink.New(filesink.Options{Kind: "files", Target: string(c.To), Bucket: bucket, Stream: d.Stream, Suffix: files.Suffix(),
		Typed: c.Typed(), Indexed: d.Indexed, Volatile: c.volatile, Retain: time.Duration(c.Retain), ReadOnly: d.ReadOnly, Log: d.Log,
		Schemaless: c.Format == "ndjson", By: by, SpoolDir: d.SpoolDir, SpillMemory: min(max(d.Queue/16, 512<<10), 16<<20)}, f)
	f.sink.Name, f.sink.Resumes = d.Name, d.Resumes
	f.sink.UsePolicy(c.metadata())
	return f.sink, nil
}

// format implements filesink.Format.
type format struct {
	*rowfile.Format
	sink   *filesink.Sink
	bucket objstore.Bucket
}

// Open also reads the files that a conversion from another format replaces.
func (f *format) Open(ctx context.Context, e filesink.Entry) (filesink.File, error) {
	_, suffix, _ := strings.Cut(e.Key[strings.LastIndexByte(e.Key, '-')+1:], ".")
	name, packed, _ := strings.Cut(suffix, ".")
	if !f.sink.Converting() || rowfile.Compressions(name) == nil {
		return f.Format.Open(ctx, e)
	}
	former, err := rowfile.New(rowfile.Options{Bucket: f.bucket, Format: name, Compression: map[string]string{"gz": "gzip", "zst": "zstd"}[packed]})
	if err != nil {
		return nil, err
	}
	return former.Open(ctx, e)
}

func (f *format) Prepare(ctx context.Context) error { return f.sink.Claim(ctx) }
