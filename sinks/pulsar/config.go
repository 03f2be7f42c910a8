package pulsar

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/pulsarconn"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// Config is the section pulsar of a sink. Package config explains the tags.
type Config struct {
	sinks.Defaults

	URL              string           `yaml:"url" reach:"none" login:"url" required:"set the service URL of a broker or proxy" example:"pulsar://localhost:6650" doc:"Service URL: pulsar://host:6650, or pulsar+ssl://host:6651 for TLS. Separate several hosts with commas."`
	ListenerName     string           `yaml:"listener_name" reach:"none" pernode:"true" default:"" doc:"Advertised listener whose addresses the brokers return in lookups (listenerName). If empty, they choose it."`
	Topic            string           `yaml:"topic" reach:"new_records" required:"set the topic to write to" example:"copy" doc:"Topic to write to, such as copy or persistent://tenant/namespace/copy. {topic} stands for the topic that a record was read from."`
	RenameTopic      *topicname.Rules `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Namespace        string           `yaml:"namespace" reach:"new_records" default:"public/default" doc:"Tenant and namespace of a topic that is given by its short name."`
	Create           bool             `yaml:"create" reach:"none" default:"true" doc:"Let the broker create a missing topic, as its policy for automatic creation says."`
	Rows             string           `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" default:"bytes" enum:"bytes|typed" doc:"Message format. bytes forwards each value, with the schema that its source has given it. typed decodes it and sends Avro. With from, the default is typed."`
	Partitioner      string           `yaml:"partitioner" reach:"new_records" default:"key" enum:"key|key_murmur3|source" doc:"key hashes the key like the Java client (JavaStringHash), and key_murmur3 like any client with Murmur3_32Hash. source, and both for records without a key, use the source partition's number modulo the topic's partitions."`
	Metadata         string           `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key" doc:"all forwards each record's key and headers. key sends neither, and keeps only the properties of record_id_property, as other sinks keep only the columns that identify a row."`
	RecordIDProperty bool             `yaml:"record_id_property" reach:"new_rows" default:"true" doc:"Add the property _twg_record_id, by which consumers can recognize repeats."`
	Compression      string           `yaml:"compression" reach:"none" default:"lz4" enum:"none|lz4|zstd" doc:"Codec of batches."`
	Batch            BatchConfig      `yaml:"batch" reach:"none" pernode:"true" doc:"Send thresholds; the first one reached applies."`
	AdminURL         string           `yaml:"admin_url" reach:"none" default:"" example:"#http://localhost:8080" doc:"Address of the admin API, where twgd validate --connect asks whether the topic has deduplication. A running sink finds out without it."`
	Token            string           `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Authentication token (JWT)."`
	TokenFile        string           `yaml:"token_file" reach:"none" pernode:"true" login:"true" default:"" doc:"Alternative to token: a file that is reread whenever the broker asks for the token."`
	OAuth2           OAuth2Config     `yaml:"oauth2" reach:"none" pernode:"true" login:"true" doc:"Alternative to token: the OAuth 2.0 client credentials flow."`
	TLS              TLSConfig        `yaml:"tls" reach:"none" pernode:"true" doc:"Certificates for a pulsar+ssl URL."`

	KeyColumn   string    `yaml:"key_column" reach:"new_rows" default:"" doc:"Column of the row whose value replaces the record's key. It needs from or rows: typed."`
	TopicColumn string    `yaml:"topic_column" reach:"new_records" default:"" doc:"Column of the row whose value replaces {column} in topic. A record with a null or invalid value is rejected."`
	TopicValues *[]string `yaml:"topic_values" reach:"new_records" doc:"The allowed values of topic_column. A record with another is rejected. If empty, any value is allowed."`
	MaxTopics   int       `yaml:"max_topics" reach:"none" default:"100" min:"1" max:"10000" doc:"Number of topics that topic_column may give. One more blocks the sink."`
}

// BatchConfig limits how long records are collected, and how they are grouped.
type BatchConfig struct {
	Rows  int             `yaml:"rows" reload:"live" default:"50000" min:"1" doc:"Records."`
	Age   config.Duration `yaml:"age" reload:"live" default:"100ms" min:"1ms" max:"1h" doc:"Time since the first unsent record."`
	ByKey bool            `yaml:"by_key" default:"false" doc:"Put only messages with the same key into one Pulsar batch, as Key_Shared subscriptions require. It is much slower if keys alternate."`
}

// OAuth2Config configures the client credentials flow.
type OAuth2Config pulsarconn.OAuth2Config

// TLSConfig configures encryption.
type TLSConfig pulsarconn.TLSConfig

var (
	_ sinks.Config          = (*Config)(nil)
	_ sinks.Completer       = (*Config)(nil)
	_ sinks.Deriving        = (*Config)(nil)
	_ sinks.VolatileChecker = (*Config)(nil)
	_ sinks.Inspectable     = (*Config)(nil)
)

// Placeholder in Topic is replaced with the source topic.
const Placeholder = topicname.Placeholder

func (c *Config) connection() pulsarconn.Options {
	return pulsarconn.Options{URL: c.URL, ListenerName: c.ListenerName, Token: c.Token, TokenFile: c.TokenFile, OAuth2: pulsarconn.OAuth2Config(c.OAuth2), TLS: pulsarconn.TLSConfig(c.TLS)}
}

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	if stream.Derived && !given("rows") {
		c.Rows = "typed"
	}
}

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "topic", c.Topic, topicname.Plain, Placeholder, forward.ColumnPlaceholder)
	c.connection().Check(report)
	switch _, err := pulsarconn.ParseTopic(c.Topic, c.Namespace); {
	case !pulsarconn.ValidNamespace(c.Namespace):
		report("namespace", c.Namespace, "must have the form tenant/namespace")
	case strings.HasPrefix(c.Topic, "non-persistent://"):
		report("topic", c.Topic, "non-persistent topics are not supported, because they acknowledge messages without storing them")
	case c.Topic != "" && err != nil:
		report("topic", c.Topic, err.Error())
	}
	needs := "from, or rows: typed"
	if c.Typed() {
		needs = ""
	}
	c.routing().Check(needs, report)
	if c.withholds() && c.KeyColumn == "" && c.Partitioner == "key_murmur3" {
		report("partitioner", c.Partitioner, "messages have no key with metadata: key; remove one of the two options")
	}
	if u, err := url.Parse(c.AdminURL); c.AdminURL != "" && (err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http") {
		report("admin_url", "", "must be an https:// or http:// URL without a user")
	}
}

// CheckDerived implements sinks.Deriving.
func (c *Config) CheckDerived(indexed bool) string {
	if !c.Typed() {
		return "it needs rows: typed"
	}
	if indexed && c.routing().Computed() {
		return "key_column and topic_column cannot be used below unnest, because Pulsar stores a record's messages as a whole only within one partition"
	}
	return ""
}

// CheckVolatile implements sinks.VolatileChecker. The rows of a record are stored together or not at all.
func (c *Config) CheckVolatile() string {
	if c.routing().Computed() {
		return "key_column and topic_column cannot be used with a sidecar: if a repeated record got another answer, its new partition could drop it as a duplicate"
	}
	return ""
}

// withholds reports whether messages lack the key and the headers of their records.
func (c *Config) withholds() bool { return c.Metadata == "key" }

// template returns the option topic, with its Placeholder.
func (c *Config) template() pulsarconn.Topic {
	t, _ := pulsarconn.ParseTopic(c.Topic, c.Namespace) // Check has reported an error
	return t
}

// topicFor returns the topic that receives the records of a source topic.
func (c *Config) topicFor(source string) pulsarconn.Topic {
	t := c.template()
	t.Name = c.RenameTopic.Expand(t.Name, source)
	return t
}

func (c *Config) routing() forward.Routing {
	r := forward.Routing{Topic: cmp.Or(c.template().Name, c.Topic), Rename: c.RenameTopic, KeyColumn: c.KeyColumn, TopicColumn: c.TopicColumn, MaxTopics: c.MaxTopics}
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
	s, _ := pulsarconn.ParseService(strings.ToLower(c.URL))
	slices.Sort(s.Addresses)
	t := c.template()
	return s.String() + "/" + t.Namespace + "/" + t.Name
}

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	return sinks.Roll{Rows: int64(c.Batch.Rows), Bytes: 8 << 20, Age: time.Duration(c.Batch.Age)}
}

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	s, err := newSink(*c, d)
	if err != nil {
		return nil, err
	}
	return s, nil
}
