// Package sidecar calls functions that an Arrow Flight server computes.
//
// Each DoExchange call sends one record batch of arguments, and expects as many rows back. Only an error in a
// row of the answer rejects a record; after any other failure the call is made again later.
package sidecar

import (
	"errors"
	"net/url"
	"strings"

	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
)

// Config is the section flight of a function.
type Config struct {
	To      string          `yaml:"to" default:"" example:"#grpc://localhost:8815" doc:"Sidecar address, as grpc://host:port or grpc+tls://host:port."`
	Token   config.Secret   `yaml:"token" login:"true" default:"" secret:"true" pattern:"^[ -~]*$" form:"printable ASCII" example:"#${file:/run/secrets/sidecar}" doc:"Bearer token that is sent with each call."`
	TLS     TLSConfig       `yaml:"tls" doc:"Encryption for grpc+tls:// addresses."`
	Timeout config.Duration `yaml:"timeout" default:"10s" min:"10ms" max:"10m" doc:"Time limit of one call. A call that exceeds it is retried, and rejects no record."`
	MaxRows int             `yaml:"max_rows" default:"1000" min:"1" max:"1000000" doc:"Most rows in one call. The sidecar must answer that many within timeout."`
}

// TLSConfig configures encryption.
type TLSConfig struct {
	CAFile     string `yaml:"ca_file" default:"" doc:"PEM file of the CAs that the sidecar's certificate is verified with. If empty, the system CAs are used."`
	CertFile   string `yaml:"cert_file" default:"" doc:"PEM client certificate chain."`
	KeyFile    string `yaml:"key_file" default:"" doc:"PEM private key of cert_file."`
	ServerName string `yaml:"server_name" default:"" doc:"Name to verify in the sidecar's certificate. If empty, the host name is used."`
}

func (c *Config) files() tlsfiles.Files {
	return tlsfiles.Files{CA: c.TLS.CAFile, Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ServerName: c.TLS.ServerName}
}

// Check reports keys that do not fit together.
func (c *Config) Check(report config.Report) {
	files := c.files()
	files.Check(report)
	if _, encrypted, err := c.address(); err != nil {
		report("to", "", err.Error())
	} else if !encrypted && c.TLS != (TLSConfig{}) {
		report("to", "", "the tls keys need a grpc+tls:// address")
	}
}

func (c *Config) address() (host string, encrypted bool, err error) {
	scheme, host, _ := strings.Cut(strings.TrimSuffix(c.To, "/"), "://")
	u, err := url.Parse("//" + host)
	if err != nil || u.Host != host || u.Hostname() == "" || u.Port() == "" || scheme != "grpc" && scheme != "grpc+tcp" && scheme != "grpc+tls" {
		return "", false, errors.New("expected grpc://host:port or grpc+tls://host:port")
	}
	return host, scheme == "grpc+tls", nil
}
