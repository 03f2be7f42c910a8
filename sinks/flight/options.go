// Package flight is the sink that uploads rows to an Arrow Flight server with DoPut. Delivery is at
// least once.
package flight

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/arrowput"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Config is the section flight of a sink's configuration. Package config explains the tags.
type Config struct {
	To               string               `yaml:"to" reach:"planned" pernode:"query" reload:"refused" required:"set the address of the Flight server" example:"grpc://localhost:8815" doc:"Server address, as grpc://host:port or grpc+tls://host:port."`
	Path             string               `yaml:"path" reach:"new_records" auto:"the stream's name" example:"orders" doc:"Path descriptor. Slashes separate its elements; write a literal slash as %2F. {topic} is replaced with the record's topic."`
	RenameTopic      *topicname.Rules     `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Command          string               `yaml:"command" reach:"new_records" opaque:"true" default:"" doc:"Command descriptor, as an alternative to path."`
	Token            config.Secret        `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" pattern:"^[ -~]*$" form:"printable ASCII" example:"#${file:/run/secrets/flight}" doc:"Bearer token that is sent with each call."`
	TLS              TLSConfig            `yaml:"tls" reach:"none" pernode:"true" doc:"Encryption for grpc+tls:// addresses."`
	Confirm          string               `yaml:"confirm" reach:"none" default:"call" enum:"call|batch" doc:"What acknowledges rows. call: the successful end of their DoPut call. batch: also one PutResult for each record batch."`
	Rows             string               `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" auto:"typed if the stream decodes, otherwise bytes" enum:"bytes|typed" example:"#typed" doc:"Row format: bytes sends the value in __kafka_value; typed sends a column per field."`
	Metadata         string               `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. The default in version 2 is source."`
	MetadataPosition string               `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	MaxMessage       config.Size          `yaml:"max_message" reach:"none" default:"16MiB" min:"64KiB" max:"1GiB" doc:"Largest gRPC message that the server accepts. A row that needs a larger one is quarantined."`
	Batch            arrowput.BatchConfig `yaml:"batch" reach:"none" pernode:"true" doc:"A DoPut call is made when any of these limits is reached."`

	stream metacol.Stream
}

// TLSConfig configures encryption.
type TLSConfig struct {
	CAFile     string `yaml:"ca_file" default:"" doc:"PEM file of trusted CAs. If empty, the system CAs are used."`
	CertFile   string `yaml:"cert_file" default:"" doc:"PEM client certificate chain."`
	KeyFile    string `yaml:"key_file" default:"" doc:"PEM private key of cert_file."`
	ServerName string `yaml:"server_name" default:"" doc:"Name to verify in the server's certificate. If empty, the host name is used."`
}

func (t TLSConfig) files() *tlsfiles.Files {
	return &tlsfiles.Files{CA: t.CAFile, Cert: t.CertFile, Key: t.KeyFile, ServerName: t.ServerName}
}

var (
	_ sinks.Config    = (*Config)(nil)
	_ sinks.Completer = (*Config)(nil)
	_ sinks.Deriving  = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	if !given("rows") {
		c.Rows = arrowput.DefaultRows(stream)
	}
	c.stream = metacol.Complete(stream, given, c.Typed(), &c.Metadata, &c.MetadataPosition)
	if c.Path == "" && c.Command == "" {
		c.Path = stream.Name
	}
}

// CheckDerived implements sinks.Deriving.
func (*Config) CheckDerived(bool) string { return "" }

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "path", c.Path, topicname.URL, topicname.Placeholder)
	c.TLS.files().Check(report)
	c.RenameTopic.Check(c.Path, report)
	c.metadata().Check(c.Typed(), report)
	switch connection, err := c.connection(); {
	case c.To == "":
	case err != nil:
		report("to", "", err.Error())
	case connection.TLS == nil && c.TLS != TLSConfig{}:
		report("to", "", "the tls keys need a grpc+tls:// address")
	}
	if c.Path != "" && c.Command != "" {
		report("command", "", "path and command are mutually exclusive")
	}
}

func (c *Config) connection() (arrowput.Connection, error) {
	if u, err := url.Parse(c.To); err == nil && u.Hostname() != "" && u.Port() != "" && strings.TrimSuffix(c.To, "/") == u.Scheme+"://"+u.Host {
		switch u.Scheme {
		case "grpc", "grpc+tcp":
			return arrowput.Connection{Host: u.Host}, nil
		case "grpc+tls":
			return arrowput.Connection{Host: u.Host, TLS: c.TLS.files()}, nil
		}
	}
	return arrowput.Connection{}, errors.New("expected grpc://host:port or grpc+tls://host:port")
}

func (c *Config) format() arrowput.Format {
	return arrowput.Format{Typed: c.Typed()}
}

// Target implements sinks.Config. Streams may share a descriptor, since the sink keeps nothing at the server.
func (c *Config) Target(stream string) string {
	if _, err := c.connection(); err != nil {
		return ""
	}
	return c.destination() + " (stream " + stream + ")"
}

func (c *Config) destination() string {
	return strings.TrimSuffix(c.To, "/") + "/" + c.Path + url.PathEscape(c.Command)
}

// Apart implements sinks.Config.
func (c *Config) Apart() bool { return false }

// RollAge implements sinks.Config.
func (c *Config) RollAge() time.Duration { return 0 }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll { return c.Batch.Roll() }

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Stream: c.stream}
}

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	connection, err := c.connection()
	if err != nil {
		return nil, err
	}
	return arrowput.New(arrowput.Options{Kind: "flight", Target: c.destination(), Protocol: &protocol{config: c, Connection: connection},
		Format: c.format(), Metadata: c.metadata(), Notes: d.Notes, ByTopic: strings.Contains(c.Path, topicVariable), MaxMessage: int64(c.MaxMessage)}), nil
}
