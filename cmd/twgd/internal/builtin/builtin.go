// Package builtin lists the sources, sinks and schema registries that twgd includes.
package builtin

import (
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/schema/apicurio"
	"github.com/stream-arrow/twgd/pipeline/schema/confluent"
	"github.com/stream-arrow/twgd/pipeline/schema/glue"
	"github.com/stream-arrow/twgd/sinks/delta"
	filesink "github.com/stream-arrow/twgd/sinks/files"
	flightsink "github.com/stream-arrow/twgd/sinks/flight"
	"github.com/stream-arrow/twgd/sinks/iceberg"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/postgres"
	pulsarsink "github.com/stream-arrow/twgd/sinks/pulsar"
	"github.com/stream-arrow/twgd/sinks/zerobus"
	"github.com/stream-arrow/twgd/sources/amqp"
	"github.com/stream-arrow/twgd/sources/deltasharing"
	filesource "github.com/stream-arrow/twgd/sources/files"
	"github.com/stream-arrow/twgd/sources/flight"
	"github.com/stream-arrow/twgd/sources/httppush"
	icebergsource "github.com/stream-arrow/twgd/sources/iceberg"
	"github.com/stream-arrow/twgd/sources/kafka"
	postgressource "github.com/stream-arrow/twgd/sources/postgres"
	"github.com/stream-arrow/twgd/sources/pulsar"
	"github.com/stream-arrow/twgd/sources/rabbitmq"
	"github.com/stream-arrow/twgd/sources/rest"
	"github.com/stream-arrow/twgd/sources/websocket"
)

// Kinds returns a new copy of the list. A new kind is a package and a line here.
func Kinds() map[string][]config.Kind {
	return map[string][]config.Kind{
		"source": {
			{Name: "kafka", Doc: "Apache Kafka or a compatible broker.", New: func() any { return new(kafka.Config) }},
			{Name: "http", Doc: "JSON, CloudEvents or Arrow in HTTP POST requests.", New: func() any { return new(httppush.Config) }},
			{Name: "flight", Doc: "Arrow Flight uploads, or a download from a Flight server.", New: func() any { return new(flight.Config) }},
			{Name: "files", Doc: "NDJSON, CSV, Parquet, Avro or Arrow files in a directory or a bucket.", New: func() any { return new(filesource.Config) }},
			{Name: "pulsar", Doc: "Apache Pulsar.", New: func() any { return new(pulsar.Config) }},
			{Name: "rabbitmq", Doc: "A RabbitMQ queue (AMQP 0.9.1).", New: func() any { return new(rabbitmq.Config) }},
			{Name: "amqp", Doc: "A queue of an AMQP 1.0 broker, such as ActiveMQ Artemis.", New: func() any { return new(amqp.Config) }},
			{Name: "iceberg", Doc: "An Apache Iceberg table in a REST catalog.", New: func() any { return new(icebergsource.Config) }},
			{Name: "delta_sharing", Doc: "A table on a Delta Sharing server.", New: func() any { return new(deltasharing.Config) }},
			{Name: "rest", Doc: "Pages of a JSON API, by polling.", New: func() any { return new(rest.Config) }},
			{Name: "websocket", Doc: "A WebSocket feed.", New: func() any { return new(websocket.Config) }},
			{Name: "postgres", Doc: "PostgreSQL tables, by logical replication.", New: func() any { return new(postgressource.Config) }},
		},
		"sink": {
			{Name: "parquet", Doc: "Parquet files in a directory or a bucket.", New: func() any { return new(parquet.Config) }},
			{Name: "postgres", Doc: "A PostgreSQL table.", New: func() any { return new(postgres.Config) }},
			{Name: "iceberg", Doc: "An Apache Iceberg table in a REST catalog.", New: func() any { return new(iceberg.Config) }},
			{Name: "delta", Doc: "A Delta Lake table in a directory or a bucket.", New: func() any { return new(delta.Config) }},
			{Name: "kafka", Doc: "A Kafka topic.", New: func() any { return new(kafkasink.Config) }},
			{Name: "pulsar", Doc: "A Pulsar topic.", New: func() any { return new(pulsarsink.Config) }},
			{Name: "flight", Doc: "Uploads to an Arrow Flight server.", New: func() any { return new(flightsink.Config) }},
			{Name: "zerobus", Doc: "A Delta table, through Databricks Zerobus Ingest.", New: func() any { return new(zerobus.Config) }},
			{Name: "files", Doc: "Arrow, Avro or NDJSON files in a directory or a bucket.", New: func() any { return new(filesink.Config) }},
		},
		"quarantine": {
			{Name: "kafka", Doc: "A Kafka topic that also receives the rejected records.", New: func() any { return new(kafkasink.Config) }},
		},
		"registry": {
			{Name: "confluent", Doc: "Confluent Schema Registry or a compatible registry.", New: func() any { return new(confluent.Config) }},
			{Name: "glue", Doc: "AWS Glue Schema Registry.", New: func() any { return new(glue.Config) }},
			{Name: "apicurio", Doc: "Apicurio Registry, for records of its own serializers.", New: func() any { return new(apicurio.Config) }},
		},
	}
}
