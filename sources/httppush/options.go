// Package httppush is the source http. It accepts webhooks, JSON, XML, forms, CloudEvents and Arrow IPC streams
// in POST requests, and responds once they are durable in raw.
package httppush

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/httppush/internal/signature"
	"github.com/stream-arrow/twgd/sources/internal/push"
	"github.com/stream-arrow/twgd/sources/internal/split"
)

// Config is the section source.http of a stream's configuration. Package config explains the tags.
type Config struct {
	Listen     config.Address  `yaml:"listen" reach:"none" origin:"true" pernode:"true" required:"set the address to listen on" example:"127.0.0.1:8080" doc:"Address on which every node accepts POST requests."`
	Token      config.Secret   `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" empty:"refused" example:"#${file:/run/secrets/ingest}" doc:"Bearer token that requests must carry, or the access key of Amazon Data Firehose. Without token, password or signature, anyone who can connect may write."`
	TLS        TLSConfig       `yaml:"tls" reach:"none" pernode:"true" doc:"Encryption."`
	Topic      string          `yaml:"topic" reach:"new_rows" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the posted records. If empty, the stream's name is used."`
	Key        string          `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field that becomes the record key, which twgd forget --key selects by. For a CloudEvent, a field of its data or else an attribute. For XML, an attribute or a child element."`
	MaxRequest config.Size     `yaml:"max_request" reach:"none" default:"16MiB" min:"1KiB" max:"64MiB" doc:"Largest request body, both as sent and after decompression. Larger ones get status 413."`
	Buffer     config.Size     `yaml:"buffer" reach:"none" default:"64MiB" min:"64KiB" doc:"Memory for all requests that are not stored yet. When it is full, requests get status 429."`
	Timeout    config.Duration `yaml:"timeout" reach:"none" default:"30s" min:"100ms" max:"1h" doc:"Time allowed for receiving a request, and again for storing it."`
	Window     push.Window     `yaml:"window" reach:"none" doc:"How far back a node recognizes a repeated request or CloudEvent."`
	RateLimit  float64         `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second on each node; requests wait for their turn. 0 means no limit."`

	Paths          *[]string       `yaml:"paths" reach:"new_records" opaque:"true" default:"" pattern:"^/([^*?#]*|([^*?#]*/)?[*])$" form:"a path that starts with a slash, and may end with /*" doc:"URL paths that accept records. /hooks/* also matches every path below /hooks. If empty, only / does."`
	Signature      SignatureConfig `yaml:"signature" reach:"none" doc:"Verifies the signatures of a webhook sender, in addition to any token or password."`
	TokenParam     string          `yaml:"token_param" reach:"none" default:"" doc:"URL parameter that may carry the token instead, for senders that cannot set a header."`
	User           string          `yaml:"user" reach:"none" pernode:"true" login:"user" default:"" doc:"User for basic authentication."`
	Password       config.Secret   `yaml:"password" reach:"none" pernode:"true" login:"true" default:"" secret:"true" empty:"refused" doc:"Password for basic authentication. If token is also set, a request needs either."`
	Headers        *[]string       `yaml:"headers" reach:"new_rows" opaque:"true" default:"" doc:"Request headers to store with each record, under their names in lower case. :path stands for the URL's path. Credentials are refused."`
	IdentityHeader string          `yaml:"identity_header" reach:"new_records" default:"" doc:"Header whose value identifies a request, so that a redelivery is stored once. If empty or absent, the delivery id of signature.scheme or Firehose is used, or else Idempotency-Key."`
	Handshake      HandshakeConfig `yaml:"handshake" reach:"none" doc:"Answers a sender that checks the URL with a challenge in a URL parameter."`
	Format         string          `yaml:"format" reach:"new_rows" default:"" enum:"|xml" doc:"Set to xml to accept XML instead of the other formats. xml.records or decode.value.format: xml has the same effect."`
	XML            XMLConfig       `yaml:"xml" reach:"new_rows" doc:"Settings for XML bodies."`
}

// XMLConfig says how an XML body is divided into records.
type XMLConfig struct {
	Records string `yaml:"records" default:"" doc:"Element that is a record: a name at any depth, or a path such as channel/item. If empty, each document is a record."`
}

func (c *Config) readsXML() bool { return c.Format == "xml" || c.XML.Records != "" }

// SignatureConfig says how a webhook sender signs its requests.
type SignatureConfig struct {
	Scheme         string          `yaml:"scheme" default:"" enum:"|github|stripe|slack|standard" doc:"The sender's kind of signature; standard is Standard Webhooks, including Svix. If empty, none is required."`
	Secret         config.Secret   `yaml:"secret" default:"" secret:"true" empty:"refused" doc:"The signing secret, as the sender displays it."`
	PreviousSecret config.Secret   `yaml:"previous_secret" default:"" secret:"true" empty:"allowed" doc:"Another secret that is accepted, during a rotation."`
	Tolerance      config.Duration `yaml:"tolerance" default:"0s" min:"0s" max:"24h" doc:"How far a signed timestamp may be from the node's clock. 0s means 5m. GitHub signs no timestamp."`
}

// HandshakeConfig describes a challenge in the URL.
type HandshakeConfig struct {
	Param       string        `yaml:"param" default:"" doc:"URL parameter, such as hub.challenge, whose value is returned as text for a GET or an empty POST."`
	VerifyToken config.Secret `yaml:"verify_token" default:"" secret:"true" empty:"refused" doc:"Value that such a request must have in the parameter hub.verify_token."`
}

// list returns a list option. Those are pointers, so that Config is comparable.
func list(option *[]string) []string {
	if option == nil {
		return nil
	}
	return *option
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
	c.Signature.check(report)
	if err := split.CheckXMLRecords(c.XML.Records); err != nil {
		report("xml.records", c.XML.Records, err.Error())
	}
	for i, name := range list(c.Headers) {
		if problem := unkeepable(name); problem != "" {
			report(fmt.Sprintf("headers[%d]", i), name, problem)
		}
	}
	for _, rule := range []struct {
		broken       bool
		key, problem string
	}{
		{c.TokenParam != "" && c.Token == "", "token", "missing required key: token_param needs the token"},
		{c.User != "" && c.Password == "", "password", "missing required key: basic authentication needs a password"},
		{strings.Contains(c.User, ":"), "user", "must not contain a colon"},
		{c.IdentityHeader != "" && !httpguts.ValidHeaderFieldName(c.IdentityHeader), "identity_header", "not a valid header name"},
		{c.Handshake.VerifyToken != "" && c.Handshake.Param == "", "handshake.param", "missing required key: set the parameter that has the challenge"},
		{c.Handshake.Param != "" && c.Handshake.Param == c.TokenParam, "handshake.param", "must differ from token_param"},
	} {
		if rule.broken {
			report(rule.key, "", rule.problem)
		}
	}
}

func (s SignatureConfig) check(report sources.Report) {
	switch {
	case s == SignatureConfig{}:
	case s.Scheme == "":
		report("signature.scheme", "", "missing required key: set github, stripe, slack or standard")
	case strings.TrimSpace(string(s.Secret)) == "":
		report("signature.secret", "", "missing required key: set the sender's signing secret")
	case s.Scheme == signature.GitHub && s.Tolerance != 0:
		report("signature.tolerance", "", "does not apply to github, which signs no timestamp")
	}
	for _, secret := range [][2]string{{"secret", string(s.Secret)}, {"previous_secret", string(s.PreviousSecret)}} {
		if _, err := signature.Key(s.Scheme, secret[1]); err != nil && secret[1] != "" {
			report("signature."+secret[0], "", err.Error())
		}
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	d := push.Describe("http", c.identityName(), push.Access{Listen: c.Listen, Token: c.Token != "", TLS: c.TLS.CertFile != ""})
	d.XML = c.readsXML()
	switch {
	case c.Token != "" || d.Note == "":
	case c.Password != "" && c.TLS.CertFile == "":
		d.Note = "source.http.password is sent unencrypted: set source.http.tls"
	case c.Password != "" || c.Signature.Scheme != "":
		d.Note = ""
	}
	return d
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
		Rate: c.RateLimit, Buffer: int64(c.Buffer), Window: c.Window, Config: c,
		NewServer: func(deps sources.Deps, inbox *push.Inbox, config *tls.Config) push.Server {
			return newServer(c, deps, inbox, config)
		},
	}, deps), nil
}
