// Package httppush is the source http. It accepts JSON, NDJSON, CloudEvents and Arrow IPC streams in
// POST requests, and responds once they are durable in raw.
package httppush

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/tlsfiles"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/push"
)

// Config is the section source.http of a stream's configuration. Package config explains the tags.
type Config struct {
	Listen     config.Address  `yaml:"listen" required:"set the address to listen on" example:"127.0.0.1:8080" doc:"Address on which every node accepts POST /."`
	Token      config.Secret   `yaml:"token" default:"" secret:"true" empty:"refused" example:"#${file:/run/secrets/ingest}" doc:"Bearer token that requests must carry. If empty, anyone who can connect may write."`
	TLS        TLSConfig       `yaml:"tls" doc:"Encryption."`
	Topic      string          `yaml:"topic" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the posted records. If empty, the stream's name is used."`
	Key        string          `yaml:"key" default:"" doc:"Top-level field that becomes the record key, which twgd forget --key selects by. For a CloudEvent, a field of its data or else an attribute."`
	MaxRequest config.Size     `yaml:"max_request" default:"16MiB" min:"1KiB" max:"64MiB" doc:"Largest request body, both as sent and after decompression. Larger ones get status 413."`
	Buffer     config.Size     `yaml:"buffer" default:"64MiB" min:"64KiB" doc:"Memory for all requests that are not stored yet. When it is full, requests get status 429."`
	Timeout    config.Duration `yaml:"timeout" default:"30s" min:"100ms" max:"1h" doc:"Time allowed for receiving a request, and again for storing it."`
	Window     push.Window     `yaml:"window" doc:"How far back a node recognizes an Idempotency-Key or a CloudEvent's source and id."`
	RateLimit  float64         `yaml:"rate_limit" default:"0" min:"0" doc:"Maximum records per second on each node; requests wait for their turn. 0 means no limit."`
}

// TLSConfig names the server's certificate.
type TLSConfig struct {
	CertFile string `yaml:"cert_file" default:"" doc:"PEM certificate chain, reread when it changes. If empty, plain HTTP is served."`
	KeyFile  string `yaml:"key_file" default:"" doc:"PEM private key."`
}

func (t TLSConfig) files() tlsfiles.Files { return tlsfiles.Files{Cert: t.CertFile, Key: t.KeyFile} }

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.TLS.files().Check(report)
	if c.Buffer < 3*c.MaxRequest {
		report("buffer", c.Buffer.String(), "must be at least three times max_request, to hold a body and its records")
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	return push.Describe("http", "an Idempotency-Key or CloudEvents id that the node remembers",
		push.Access{Listen: c.Listen, Token: c.Token != "", TLS: c.TLS.CertFile != ""})
}

// Reads implements sources.Config.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", nil, ""
}

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}

// Probe implements sources.Config.
func (c *Config) Probe(ctx context.Context) error {
	return push.Probe(ctx, string(c.Listen), c.TLS.files())
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	return push.New(push.Options{
		Description: c.Describe(), Listen: string(c.Listen), TLS: c.TLS.files(), Topic: c.Topic,
		Rate: c.RateLimit, Buffer: int64(c.Buffer), Window: c.Window,
		NewServer: func(inbox *push.Inbox, config *tls.Config) push.Server { return newServer(c, deps, inbox, config) },
	}, deps), nil
}
