package nodeconfig

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
)

// A streamDefault is the value of a stream's option if the file does not set it.
type streamDefault struct {
	option string // a path below the stream, in the syntax of config.File.Default
	value  string // in YAML

	// applies selects the streams; nil selects all. It sees a stream as it is written, before any completion.
	applies func(*pipeline.Config) bool
}

// version2 holds every difference between versions 1 and 2. Each has a row in docs/reference/version-2.md.
var version2 = []streamDefault{
	{option: "table_misfits", value: "reject", applies: hasTables},
	{option: "sinks[].parquet.metadata", value: "source"},
	{option: "sinks[].parquet.metadata_position", value: "last"},
	{option: "sinks[].files.metadata", value: "source"},
	{option: "sinks[].files.metadata_position", value: "last"},
	{option: "sinks[].iceberg.metadata", value: "source"},
	{option: "sinks[].iceberg.metadata_position", value: "last"},
	{option: "sinks[].iceberg.types", value: "portable"},
	{option: "sinks[].postgres.metadata", value: "source"},
	{option: "sinks[].postgres.metadata_position", value: "last"},
	{option: "sinks[].flight.metadata", value: "source"},
	{option: "sinks[].flight.metadata_position", value: "last"},
	{option: "sinks[].zerobus.metadata", value: "source"},
	{option: "sinks[].zerobus.metadata_position", value: "last"},
	{option: "sinks[].kafka.delivery", value: "exactly_once"},
	{option: "sinks[].kafka.partitioner", value: "auto"},
	{option: "sinks[].kafka.topic_settings", value: "source", applies: readsKafka},
	{option: "decode.value.infer_numbers", value: "double"},
	{option: "decode.value.infer_times", value: "timestamp"},
	{option: "decode.value.infer_from_tables", value: "true"},
	{option: "decode.value.truncates", value: "apply", applies: unwrapsDebezium},
	{option: "decode.key.infer_numbers", value: "double"},
	{option: "source.pulsar.key_value", value: "split"},
	{option: "source.files.sample_types", value: "true"},
	{option: "source.files.folder_columns", value: "true"},
	{option: "source.files.csv.short_rows", value: "detect"},
	{option: "source.files.csv.empty_rows", value: "keep"},
	{option: "decode.value.nano_timestamps", value: "timestamp", applies: readsFiles},
	{option: "decode.value.nanoseconds", value: "truncate", applies: readsFiles},
}

func readsFiles(s *pipeline.Config) bool { return s.Source.Kind == "files" }

func unwrapsDebezium(s *pipeline.Config) bool { return s.Decode.Value.Unwrap == "debezium" }

func hasTables(s *pipeline.Config) bool { return len(s.Tables) > 0 }

// setVersionDefaults sets the options whose defaults depend on the version. Nothing else depends on it.
func (c *Config) setVersionDefaults(d *config.File) {
	if c.Version < 2 {
		return
	}
	for i := range c.Streams {
		for _, row := range version2 {
			if row.applies == nil || row.applies(&c.Streams[i]) {
				d.Default(fmt.Sprintf("streams[%d].%s", i, row.option), row.value)
			}
		}
	}
}

// VersionNotes recommends version 2 for the streams of a version 1 configuration.
func (c *Config) VersionNotes() []string {
	if c.Version >= 2 || len(c.Streams) == 0 {
		return nil
	}
	return []string{"this configuration uses the defaults of version 1; for better column types and fewer metadata columns, set version: 2 (see docs/reference/version-2.md)"}
}
