package kafka

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/kafkaconn"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// Config is the section kafka of a sink. Package config explains the tags.
type Config struct {
	Brokers        []config.Address `yaml:"brokers" reach:"none" pernode:"true" required:"list at least one bootstrap broker" example:"[localhost:9092]" doc:"Bootstrap brokers."`
	Topic          string           `yaml:"topic" reach:"new_records" required:"set the topic to write to" example:"copy" doc:"Topic to write to. {topic} stands for the topic that a record was read from."`
	RenameTopic    *topicname.Rules `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Create         bool             `yaml:"create" reach:"none" default:"true" doc:"Create a missing topic."`
	TopicSettings  string           `yaml:"topic_settings" reach:"none" default:"broker" enum:"broker|source" doc:"Settings of a created topic: the brokers' defaults, or the partition count, cleanup policy, retention and max.message.bytes of the Kafka topic that it copies."`
	Partitioner    string           `yaml:"partitioner" reach:"new_records" default:"source" enum:"source|key|auto" doc:"source uses the source partition's number, modulo the topic's partitions. key hashes the key like the Java producer, and treats records without a key like source. auto is source for records from Kafka, and key for others. With key_column, auto and the default are key."`
	Metadata       string           `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key" doc:"all forwards each record's key and headers. key sends neither, and keeps only the headers of record_id_header, as other sinks keep only the columns that identify a row."`
	RecordIDHeader bool             `yaml:"record_id_header" reach:"new_rows" default:"true" doc:"Append the header _twg_record_id, by which consumers can recognize repeats."`
	Compression    string           `yaml:"compression" reach:"none" default:"snappy" enum:"none|gzip|snappy|lz4|zstd" doc:"Codec of record batches (compression.type)."`
	MaxRequest     config.Size      `yaml:"max_request" reach:"none" default:"4MiB" min:"1KiB" max:"64MiB" doc:"Maximum bytes of records per produce request (max.request.size). A larger record is sent alone."`
	Batch          BatchConfig      `yaml:"batch" reach:"none" pernode:"true" when:"sink" doc:"Send thresholds; the first one reached applies."`
	TLS            TLSConfig        `yaml:"tls" reach:"none" pernode:"true" doc:"Encryption."`
	SASL           SASLConfig       `yaml:"sasl" reach:"none" pernode:"true" doc:"Authentication."`

	Delivery            string `yaml:"delivery" reach:"new_records" default:"at_least_once" enum:"at_least_once|exactly_once" doc:"exactly_once writes in transactions, so that consumers with isolation.level=read_committed get no repeats."`
	CoverageTopic       string `yaml:"coverage_topic" reach:"none" default:"_twgd_coverage" doc:"With exactly_once: the compacted topic that stores the sink's position. Sinks can share it."`
	TransactionalPrefix string `yaml:"transactional_prefix" reach:"none" default:"twgd-" doc:"With exactly_once: the start of the sink's transactional ids, for ACLs."`

	KeyColumn   string    `yaml:"key_column" reach:"new_rows" default:"" doc:"Column of the row whose value replaces the record's key. It needs from."`
	TopicColumn string    `yaml:"topic_column" reach:"new_records" default:"" doc:"Column of the row whose value replaces {column} in topic. A record with a null or invalid value is rejected."`
	TopicValues *[]string `yaml:"topic_values" reach:"new_records" doc:"The allowed values of topic_column. A record with another is rejected. If empty, any value is allowed."`
	MaxTopics   int       `yaml:"max_topics" reach:"none" default:"100" min:"1" max:"10000" doc:"Number of topics that topic_column may give. One more blocks the sink."`

	derived  bool    // the sink takes a derived table
	anyCodec bool    // compression is not set, so an oversized record may be sent with zstd
	source   *Source // nil unless the stream reads Kafka
}

// BatchConfig limits how long records are collected before they are sent.
type BatchConfig struct {
	Rows int             `yaml:"rows" reload:"live" when:"sink" default:"50000" min:"1" doc:"Records."`
	Age  config.Duration `yaml:"age" reload:"live" when:"sink" default:"100ms" min:"1ms" max:"1h" doc:"Time since the first unsent record (linger.ms)."`
}

// TLSConfig configures encryption.
type TLSConfig = kafkaconn.TLSConfig

// SASLConfig configures authentication.
type SASLConfig = kafkaconn.SASLConfig

var _ sinks.Config = (*Config)(nil)

// placeholder in Topic is replaced with the source topic.
const placeholder = topicname.Placeholder

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "topic", c.Topic, topicname.Plain, placeholder, forward.ColumnPlaceholder)
	c.connection().Check(report)
	if c.Topic != "" && !kafkaconn.ValidTopic(strings.NewReplacer(placeholder, "t", forward.ColumnPlaceholder, "t").Replace(c.Topic)) {
		report("topic", c.Topic, kafkaconn.InvalidTopic+", and optionally "+placeholder+" or "+forward.ColumnPlaceholder)
	}
	needs := "from, the name of a derived table"
	if c.derived {
		needs = ""
	}
	c.routing().Check(needs, report)
	if c.withholds() && c.KeyColumn == "" && c.Partitioner == "key" {
		report("partitioner", c.Partitioner, "messages have no key with metadata: key; remove one of the two options")
	}
	c.checkTransactions(report)
}

// The defaults of the options that only transactions use, as in their tags.
const (
	defaultCoverageTopic       = "_twgd_coverage"
	defaultTransactionalPrefix = "twgd-"
)

func (c *Config) checkTransactions(report config.Report) {
	const unused = "this option needs delivery: exactly_once"
	switch {
	case !c.ExactlyOnce():
		if c.CoverageTopic != "" && c.CoverageTopic != defaultCoverageTopic {
			report("coverage_topic", c.CoverageTopic, unused)
		}
		if c.TransactionalPrefix != "" && c.TransactionalPrefix != defaultTransactionalPrefix {
			report("transactional_prefix", c.TransactionalPrefix, unused)
		}
	case !kafkaconn.ValidTopic(c.CoverageTopic):
		report("coverage_topic", c.CoverageTopic, kafkaconn.InvalidTopic)
	case c.CoverageTopic == c.Topic:
		report("coverage_topic", c.CoverageTopic, "the records and the coverage need separate topics")
	case c.TransactionalPrefix != "" && !kafkaconn.ValidTopic(c.TransactionalPrefix):
		report("transactional_prefix", c.TransactionalPrefix, "use at most 249 letters, digits, dots, underscores and hyphens")
	}
}

// ExactlyOnce reports whether the sink writes in transactions.
func (c *Config) ExactlyOnce() bool { return c.Delivery == "exactly_once" }

// LikeSource reports whether a created topic takes the settings of its source.
func (c *Config) LikeSource() bool { return c.TopicSettings == "source" }

// withholds reports whether messages lack the key and the headers of their records.
func (c *Config) withholds() bool { return c.Metadata == "key" }

func (c *Config) connection() kafkaconn.Options {
	return kafkaconn.Options{Brokers: c.Brokers, TLS: c.TLS, SASL: c.SASL}
}

// TopicFor returns the topic that receives the records of a source topic. With topic_column, it still has {column}.
func (c *Config) TopicFor(source string) string {
	return c.RenameTopic.Expand(c.Topic, source)
}

// TopicPattern returns a regular expression for the topics that the sink may write.
func (c *Config) TopicPattern() string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(c.Topic), regexp.QuoteMeta(placeholder), ".+") + "$"
}

func (c *Config) routing() forward.Routing {
	r := forward.Routing{Topic: c.Topic, Rename: c.RenameTopic, KeyColumn: c.KeyColumn, TopicColumn: c.TopicColumn, MaxTopics: c.MaxTopics}
	if c.TopicValues != nil {
		r.TopicValues = *c.TopicValues
	}
	return r
}

// Reach returns the topics that the sink may write: some names, or else a regular expression. sources are the topics
// of the stream, or nil if a pattern selects them.
func (c *Config) Reach(sources []string) (names []string, pattern string) {
	return c.routing().Reach(sources)
}

func (c *Config) fixedTopic() bool { return c.routing().Fixed() }

// Target implements sinks.Config. It includes the stream, because several streams may share a topic.
func (c *Config) Target(stream string) string {
	return c.address() + c.RenameTopic.String() + c.TopicColumn + " from " + stream
}

func (c *Config) address() string {
	var brokers []string
	for _, b := range c.Brokers {
		brokers = append(brokers, strings.ToLower(b.String()))
	}
	slices.Sort(brokers)
	return "kafka://" + strings.Join(brokers, ",") + "/" + c.Topic
}

// Apart implements sinks.Config.
func (*Config) Apart() bool { return false }

// RollAge returns 0: the sink writes no files.
func (*Config) RollAge() time.Duration { return 0 }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	roll := sinks.Roll{Rows: int64(c.Batch.Rows), Bytes: 8 << 20, Age: time.Duration(c.Batch.Age)}
	if c.ExactlyOnce() { // each transaction costs three more round trips
		roll.Bytes *= 2
	}
	return roll
}

// Typed implements sinks.Config. Values are forwarded as they are, unless the sink takes a derived table.
func (c *Config) Typed() bool { return c.derived }

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	s, err := newSink(*c, d, nil)
	if err != nil {
		return nil, err
	}
	return s, nil
}
