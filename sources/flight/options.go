// Package flight is the source flight. It accepts Arrow Flight uploads (DoPut), or downloads a flight
// from a server (DoGet).
package flight

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/push"
)

// Config is the section source.flight of a stream's configuration. Package config explains the tags.
type Config struct {
	Listen  config.Address `yaml:"listen" reach:"none" origin:"true" pernode:"true" example:"127.0.0.1:8815" doc:"Address on which every node accepts DoPut calls."`
	From    string         `yaml:"from" reach:"none" origin:"true" default:"" example:"#grpc://localhost:8815" doc:"Alternative to listen: the server to download from, as grpc://host:port or grpc+tls://host:port. Needs one of path, command and ticket."`
	Path    string         `yaml:"path" reach:"new_records" origin:"true" default:"" doc:"Path descriptor for GetFlightInfo. Slashes separate its elements; write a literal slash as %2F."`
	Command string         `yaml:"command" reach:"new_records" opaque:"true" default:"" doc:"Command descriptor for GetFlightInfo."`
	Ticket  string         `yaml:"ticket" reach:"new_records" opaque:"true" default:"" doc:"Ticket for a single DoGet, without GetFlightInfo."`

	Token      config.Secret `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" empty:"refused" example:"#${file:/run/secrets/flight}" doc:"Bearer token that uploads must carry, or that is sent to the server. With listen and no token, anyone who can connect may write."`
	TLS        TLSConfig     `yaml:"tls" reach:"none" pernode:"true" doc:"Encryption."`
	Topic      string        `yaml:"topic" reach:"new_rows" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the rows. If empty, the stream's name is used."`
	Key        string        `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field that becomes the record key, which twgd forget --key selects by."`
	MaxBatch   config.Size   `yaml:"max_batch" reach:"none" default:"16MiB" min:"1KiB" max:"1GiB" doc:"Largest record batch, both as sent and after decompression. It also limits the dictionaries of a call."`
	MaxUploads int           `yaml:"max_uploads" reach:"none" default:"16" min:"1" max:"1024" doc:"With listen: concurrent DoPut calls on each node. Each can hold a batch in addition to buffer."`
	Buffer     config.Size   `yaml:"buffer" reach:"none" default:"64MiB" min:"64KiB" doc:"With listen: memory for rows that are not stored yet. When it is full, uploads wait."`
	Window     push.Window   `yaml:"window" reach:"none" doc:"With listen: how far back a node recognizes a batch by its app_metadata."`
	RateLimit  float64       `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum rows per second on each node. 0 means no limit."`
}

// TLSConfig configures encryption.
type TLSConfig struct {
	CertFile   string `yaml:"cert_file" default:"" doc:"PEM certificate chain: the server's with listen, where it enables TLS, and the client's with from."`
	KeyFile    string `yaml:"key_file" default:"" doc:"PEM private key of cert_file."`
	CAFile     string `yaml:"ca_file" default:"" doc:"With from: PEM file of trusted CAs. If empty, the system CAs are used."`
	ServerName string `yaml:"server_name" default:"" doc:"With from: name to verify in server certificates. If empty, the host name is used."`
}

func (t TLSConfig) files() tlsfiles.Files {
	return tlsfiles.Files{CA: t.CAFile, Cert: t.CertFile, Key: t.KeyFile, ServerName: t.ServerName}
}

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.TLS.files().Check(report)
	switch {
	case c.Listen != "" && c.From != "":
		report("from", "", "listen and from are mutually exclusive")
	case c.Listen != "":
		c.checkServer(report)
	case c.From != "":
		c.checkClient(report)
	default:
		report("listen", "", "missing required key: set listen to accept uploads, or from to download")
	}
}

func (c *Config) checkServer(report sources.Report) {
	for _, option := range [][2]string{
		{"path", c.Path}, {"command", c.Command}, {"ticket", c.Ticket}, {"tls.ca_file", c.TLS.CAFile}, {"tls.server_name", c.TLS.ServerName},
	} {
		if option[1] != "" {
			report(option[0], "", "this key applies only with from")
		}
	}
	if c.Buffer < 2*c.MaxBatch {
		report("buffer", c.Buffer.String(), "must be at least twice max_batch")
	}
}

func (c *Config) checkClient(report sources.Report) {
	switch from, err := parseLocation(c.From); {
	case err != nil:
		report("from", "", err.Error())
	case !from.secure && c.TLS != TLSConfig{}:
		report("from", "", "the tls keys need a grpc+tls:// address")
	}
	if given := slices.DeleteFunc([]string{c.Path, c.Command, c.Ticket}, func(s string) bool { return s == "" }); len(given) != 1 {
		report("from", "", "set exactly one of path, command and ticket")
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	if c.From == "" {
		return push.Describe("flight", "app_metadata that the node remembers",
			push.Access{Listen: c.Listen, Token: c.Token != "", TLS: c.TLS.CertFile != ""})
	}
	return sources.Description{Traits: sources.Traits{Kind: "flight", Replayable: true}}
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
	if c.From != "" {
		return probe(ctx, c)
	}
	return push.Probe(ctx, string(c.Listen), c.TLS.files())
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	if c.From != "" {
		return newDownload(c, deps), nil
	}
	return push.New(push.Options{
		Description: c.Describe(), Listen: string(c.Listen), TLS: c.TLS.files(), Topic: c.Topic,
		Rate: c.RateLimit, Buffer: int64(c.Buffer), Window: c.Window, Config: c,
		NewServer: func(deps sources.Deps, inbox *push.Inbox, config *tls.Config) push.Server {
			return newServer(c, deps, inbox, config)
		},
	}, deps), nil
}
