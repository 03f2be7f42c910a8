// Package rabbitmq is the source rabbitmq. It consumes a classic or quorum queue over AMQP 0.9.1.
package rabbitmq

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/broker"
)

const kind = "rabbitmq"

// Config is the section source.rabbitmq of a stream's configuration. Package config explains the tags.
type Config struct {
	URL         config.Secret    `yaml:"url" reach:"none" origin:"true" login:"url" required:"set the URL of the broker" secret:"true" example:"amqp://localhost:5672" doc:"amqp://host:5672/vhost, or amqps://host:5671/vhost for TLS. It may contain user:password@. The default virtual host is /."`
	Queue       string           `yaml:"queue" reach:"new_records" origin:"true" required:"set the name of the queue" example:"orders" doc:"Classic or quorum queue to consume. twgd does not declare it."`
	User        string           `yaml:"user" reach:"none" pernode:"true" login:"user" default:"" doc:"User name. Without one, twgd logs in with its client certificate, or else as guest."`
	Password    config.Secret    `yaml:"password" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Password. Prefer a file reference: ${file:/run/secrets/broker}."`
	TLS         broker.TLSConfig `yaml:"tls" reach:"none" pernode:"true" doc:"Certificates for an amqps URL."`
	Topic       string           `yaml:"topic" reach:"new_rows" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the records. If empty, it is the queue's name, with underscores for characters that a topic cannot have."`
	Key         string           `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field of a JSON body that becomes the record key, which twgd forget --key selects by."`
	KeyHeader   string           `yaml:"key_header" reach:"new_rows" default:"" doc:"Alternative to key: the record header that becomes the key, such as __amqp_routing_key."`
	Prefetch    int              `yaml:"prefetch" reach:"none" default:"5000" min:"1" max:"65535" doc:"Maximum unacknowledged messages (basic.qos). At most this many are stored per write to raw."`
	Buffer      config.Size      `yaml:"buffer" reach:"none" default:"32MiB" min:"64KiB" doc:"Memory for prefetched messages, in addition to the stream's budget. When it is full, twgd stops reading from the connection."`
	MaxMessage  config.Size      `yaml:"max_message" reach:"none" default:"16MiB" min:"1KiB" max:"120MiB" doc:"Largest message, with its headers. A larger one blocks the stream and stays in the queue."`
	Window      int64            `yaml:"window" reach:"none" default:"50000" min:"2" max:"10000000" doc:"Number of latest records among which a redelivery is recognized. They are read from raw on each connection, and take up to 200 bytes of memory each."`
	DropRepeats string           `yaml:"drop_repeats" reach:"new_records" default:"redelivered" enum:"redelivered|all" doc:"Which repeats of a stored message are dropped: only those that the broker marks as redelivered, or all, which includes a publisher's retries."`
	RateLimit   float64          `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second. 0 means no limit. A limit also lowers prefetch to the records of five seconds."`
}

func (c *Config) options(report sources.Report) broker.Options {
	endpoint := broker.ParseEndpoint(string(c.URL), c.User, string(c.Password), c.TLS, report)
	return broker.Options{Kind: kind, Queue: c.Queue, Endpoint: endpoint, Topic: c.Topic, Key: c.Key, KeyHeader: c.KeyHeader,
		Prefetch: c.Prefetch, Buffer: int64(c.Buffer), MaxMessage: int64(c.MaxMessage), Window: c.Window, Rate: c.RateLimit, Repeats: c.DropRepeats}
}

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.options(report).Check(report)
	if len(c.Queue) > 255 {
		report("queue", "", "must have at most 255 bytes")
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description { return broker.Describe(kind) }

// Reads implements sources.Config.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	return c.options(broker.Ignore).Reads()
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	return broker.New(c.options(broker.Ignore), consume, deps), nil
}

// Probe implements sources.Config.
func (c *Config) Probe(ctx context.Context) error {
	return broker.Probe(ctx, c.options(broker.Ignore), consume)
}

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}
