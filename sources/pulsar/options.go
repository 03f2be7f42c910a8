// Package pulsar reads Apache Pulsar topics. Each partition is one log of package driver.
//
// Messages always arrive through a temporary subscription, which starts at raw's cursor (feed.go).
// A configured subscription only follows what raw has stored, so that the broker retains the rest
// (subscription.go). Neither can therefore skip a message by being ahead of raw.
package pulsar

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/pulsarconn"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// Config is the section source.pulsar of a stream's configuration. Package config explains the tags.
type Config struct {
	URL          string             `yaml:"url" reach:"none" origin:"true" login:"url" required:"set the service URL of a broker or proxy" example:"pulsar://localhost:6650" doc:"Service URL: pulsar://host:6650, or pulsar+ssl://host:6651 for TLS. Separate several hosts with commas."`
	ListenerName string             `yaml:"listener_name" reach:"none" pernode:"true" default:"" doc:"Advertised listener whose addresses the brokers return in lookups (listenerName). If empty, they choose it."`
	Namespace    string             `yaml:"namespace" reach:"new_records" default:"public/default" doc:"Tenant and namespace of topics_regex, and of topics given by their short name."`
	Topics       []string           `yaml:"topics" reach:"new_records" origin:"true" example:"[orders]" doc:"Topics to read, such as orders or persistent://tenant/namespace/orders."`
	TopicsRegex  string             `yaml:"topics_regex" reach:"new_records" origin:"true" default:"" doc:"Alternative to topics: an unanchored regular expression (RE2) for the short names in namespace."`
	Partitions   map[string][]int32 `yaml:"partitions" reach:"none" pernode:"true" example:"#{orders: [0, 2]}" doc:"The partitions to read, by the short name of their topic. All partitions of other topics are read."`
	Subscription string             `yaml:"subscription" reach:"none" default:"" example:"twgd" doc:"Exclusive subscription that retains messages until raw, or the sink of a stream without raw, has stored them. If empty, twgd is a reader, and only the topic's retention policy keeps messages."`
	KeyValue     string             `yaml:"key_value" reach:"new_rows" default:"whole" enum:"whole|split" doc:"Form of KEY_VALUE messages, and of Avro values with a read offset. whole: the record has the message's own key and payload, which its schema does not decode. split: it has the key and the value inside them. The default is split in version 2, and in a stream that decodes by Pulsar's schemas and has no sink that takes bytes."`
	Prefetch     int                `yaml:"prefetch" reach:"none" default:"1000" min:"1" max:"100000" doc:"Maximum messages requested ahead for each partition (receiverQueueSize). Fewer are requested if they would exceed the stream's memory budget."`
	Discover     config.Duration    `yaml:"discover" reach:"none" default:"30s" min:"100ms" max:"24h" doc:"How often to look for new partitions and matching topics."`
	RateLimit    int                `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second on each node. 0 means no limit."`
	Token        string             `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Authentication token (JWT)."`
	TokenFile    string             `yaml:"token_file" reach:"none" pernode:"true" login:"true" default:"" doc:"Alternative to token: a file that is reread whenever the broker asks for the token."`
	OAuth2       OAuth2Config       `yaml:"oauth2" reach:"none" pernode:"true" login:"true" doc:"Alternative to token: the OAuth 2.0 client credentials flow."`
	TLS          TLSConfig          `yaml:"tls" reach:"none" pernode:"true" doc:"Certificates for a pulsar+ssl URL."`
}

// OAuth2Config configures the client credentials flow.
type OAuth2Config pulsarconn.OAuth2Config

// TLSConfig configures encryption.
type TLSConfig pulsarconn.TLSConfig

func (c *Config) connection() pulsarconn.Options {
	return pulsarconn.Options{URL: c.URL, ListenerName: c.ListenerName, Token: c.Token, TokenFile: c.TokenFile, OAuth2: pulsarconn.OAuth2Config(c.OAuth2), TLS: pulsarconn.TLSConfig(c.TLS)}
}

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.connection().Check(report)
	c.checkTopics(report)
	c.checkPartitions(report)
}

func (c *Config) checkPartitions(report sources.Report) {
	for _, topic := range slices.Sorted(maps.Keys(c.Partitions)) {
		key, numbers := "partitions."+topic, c.Partitions[topic]
		switch {
		case !c.names(topic):
			report(key, "", "neither topics nor topics_regex has a topic with this short name")
		case len(numbers) == 0:
			report(key, "", "list at least one partition")
		}
		for i, n := range numbers {
			if n < 0 || slices.Contains(numbers[:i], n) {
				report(key+"["+strconv.Itoa(i)+"]", strconv.Itoa(int(n)), "partition numbers must be unique and not negative")
			}
		}
	}
}

// names reports whether the stream reads a topic with this short name, if there is one.
func (c *Config) names(short string) bool {
	if c.TopicsRegex != "" {
		matches, err := regexp.MatchString(c.TopicsRegex, short)
		return matches || err != nil // checkTopics reports the error
	}
	return slices.ContainsFunc(c.Topics, func(text string) bool {
		t, _ := pulsarconn.ParseTopic(text, c.Namespace)
		return t.Name == short
	})
}

func (c *Config) checkTopics(report sources.Report) {
	switch {
	case len(c.Topics) > 0 && c.TopicsRegex != "":
		report("topics_regex", "", "topics and topics_regex are mutually exclusive")
	case len(c.Topics) == 0 && c.TopicsRegex == "":
		report("topics", "", "missing required key: set topics or topics_regex")
	case strings.Contains(c.TopicsRegex, "://"):
		report("topics_regex", c.TopicsRegex, "must match short names such as orders; set the tenant and namespace in namespace")
	}
	if _, err := regexp.Compile(c.TopicsRegex); err != nil {
		report("topics_regex", c.TopicsRegex, "the regular expression does not compile")
	}
	if !pulsarconn.ValidNamespace(c.Namespace) {
		report("namespace", c.Namespace, "must have the form tenant/namespace")
		return
	}
	seen := map[string]bool{}
	for i, text := range c.Topics {
		key := "topics[" + strconv.Itoa(i) + "]"
		switch t, err := pulsarconn.ParseTopic(text, c.Namespace); {
		case err != nil:
			report(key, text, err.Error())
		case seen[t.Name]:
			report(key, text, "another topic has the same short name; read it in a separate stream")
		default:
			seen[t.Name] = true
		}
	}
}

// Reads implements sources.Config. Subscriptions of one name are distinct in each namespace.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	s, _ := pulsarconn.ParseService(strings.ToLower(c.URL))
	for _, address := range s.Addresses {
		servers = append(servers, address+"/"+c.Namespace)
	}
	for _, text := range c.Topics {
		if t, _ := pulsarconn.ParseTopic(text, c.Namespace); t.Namespace == c.Namespace {
			text = t.Name
		}
		topics = append(topics, text)
	}
	return servers, c.Subscription, topics, c.TopicsRegex
}

var traits = sources.Traits{Kind: "pulsar", Replayable: true}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	return sources.Description{Traits: traits, Position: sources.PositionInRaw}
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	o, err := newOrigin(*c, deps)
	if err != nil {
		return nil, err
	}
	// The protocol has no cluster id, and the URL may change. Each cursor is verified instead.
	return driver.New(o, driver.Options{Traits: traits, ID: "default", Leased: true, Discover: time.Duration(c.Discover), Rate: float64(c.RateLimit)}, deps), nil
}

// Probe implements sources.Config.
func (c *Config) Probe(ctx context.Context) error {
	o, err := newOrigin(*c, sources.Deps{Client: "twgd-validate"})
	if err != nil {
		return err
	}
	return errors.Join(o.probe(ctx), o.Close())
}

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}
