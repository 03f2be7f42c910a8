// Package websocket is the source websocket. It stores each message of a feed as one record.
//
// conn.go receives messages and keeps the connection alive, position.go tracks the resume token, and
// reader.go turns both into pieces and gaps for package driver.
package websocket

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/coder/websocket"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
	"github.com/stream-arrow/twgd/sources/internal/webclient"
)

// Config is the section source.websocket of a stream's configuration. Package config explains the tags.
type Config struct {
	URL         string          `yaml:"url" reach:"none" origin:"true" login:"url" required:"set the URL of the feed" secret:"true" example:"wss://feed.example.com" doc:"URL of the feed: wss:// or ws://."`
	Subprotocol string          `yaml:"subprotocol" reach:"none" default:"" pattern:"^[A-Za-z0-9._+-]*$" form:"letters, digits and . _ + -" doc:"Subprotocol to request."`
	Login       string          `yaml:"login" reach:"none" default:"" secret:"true" doc:"Text message to send first on each connection."`
	Subscribe   string          `yaml:"subscribe" reach:"new_records" opaque:"true" default:"" secret:"true" empty:"allowed" doc:"Text message to send after login."`
	Resume      ResumeConfig    `yaml:"resume" reach:"new_records" opaque:"true" doc:"How the feed continues after the last stored message."`
	AcceptLoss  bool            `yaml:"accept_loss" reach:"new_records" default:"false" example:"true" doc:"Accepts that messages are lost while twgd is disconnected; each loss is recorded as a gap. Required without resume. With resume, it applies when the token has expired."`
	Keepalive   KeepaliveConfig `yaml:"keepalive" reach:"none" doc:"Detection of dead connections."`
	MaxMessage  config.Size     `yaml:"max_message" reach:"none" default:"16MiB" min:"1KiB" max:"64MiB" doc:"Largest message. A larger one blocks a feed that can resume, and is otherwise recorded as a gap."`
	Topic       string          `yaml:"topic" reach:"new_rows" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the messages. If empty, the stream's name is used."`
	Key         string          `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field of a JSON message that becomes the record key, which twgd forget --key selects by."`

	Token    string             `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Bearer token for the handshake."`
	User     string             `yaml:"user" reach:"none" pernode:"true" login:"user" default:"" doc:"User for basic authentication in the handshake."`
	Password string             `yaml:"password" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Password of that user."`
	OAuth2   oauth.Config       `yaml:"oauth2" reach:"none" pernode:"true" login:"true" doc:"Obtains the bearer token with the OAuth 2.0 client credentials flow."`
	Headers  []webclient.Header `yaml:"headers" reach:"new_rows" opaque:"true" doc:"Additional handshake headers, such as Origin or an API key."`
	TLS      webclient.TLS      `yaml:"tls" reach:"none" pernode:"true" doc:"Certificates for a wss URL."`
}

// ResumeConfig says where a message has its resume token, and how to send that back.
type ResumeConfig struct {
	Field       string `yaml:"field" default:"" doc:"Path of the token in a JSON message, such as seq or meta.cursor."`
	Param       string `yaml:"param" default:"" doc:"Query parameter that takes the token."`
	Message     string `yaml:"message" default:"" secret:"true" empty:"allowed" doc:"Alternative to param: a message that is sent instead of subscribe, with {token} replaced by the token as JSON."`
	Consecutive bool   `yaml:"consecutive" default:"false" doc:"Set to true if tokens are integers that increase by one. Any other step is then recorded as a gap."`
	Expired     []int  `yaml:"expired" doc:"HTTP statuses and close codes, besides status 410, with which the feed refuses an expired token."`
}

// KeepaliveConfig configures pings.
type KeepaliveConfig struct {
	Interval config.Duration `yaml:"interval" default:"20s" min:"100ms" max:"1h" doc:"Time between pings."`
	Timeout  config.Duration `yaml:"timeout" default:"20s" min:"100ms" max:"1h" doc:"Time allowed for connecting, and for a pong or any data after a ping."`
	Message  string          `yaml:"message" default:"" doc:"Text message to send with each ping, for feeds with a heartbeat of their own."`
}

const tokenPlaceholder = "{token}"

func (c *Config) client() webclient.Options {
	return webclient.Options{Scheme: "ws", URL: c.URL, Token: c.Token, User: c.User, Password: c.Password, OAuth2: c.OAuth2, Headers: c.Headers, TLS: c.TLS}
}

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.client().Check(report)
	r := c.Resume
	jsonpath.Option("resume.field", r.Field, report)
	switch {
	case r.Field == "" && (r.Param != "" || r.Message != "" || r.Consecutive || len(r.Expired) > 0):
		report("resume.field", "", "missing required key: set the field that has a message's resume token")
	case r.Field == "" && !c.AcceptLoss:
		report("accept_loss", "", "a feed that cannot resume loses the messages sent while twgd is disconnected; configure resume, or set accept_loss: true")
	case r.Field != "" && (r.Param == "") == (r.Message == ""):
		report("resume.param", "", "set exactly one of param and message, to send the token to the feed")
	case r.Message != "" && !strings.Contains(r.Message, tokenPlaceholder):
		report("resume.message", "", "must contain "+tokenPlaceholder)
	case strings.Contains(r.Message, `"`+tokenPlaceholder+`"`):
		report("resume.message", "", tokenPlaceholder+" is replaced by a JSON value; remove the quotes around it")
	}
	for i, code := range r.Expired {
		if (code < 400 || code > 599) && (code < 1000 || code > 4999) {
			report(fmt.Sprintf("resume.expired[%d]", i), fmt.Sprint(code), "must be an HTTP status from 400 to 599, or a close code from 1000 to 4999")
		}
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	return sources.Description{Traits: sources.Traits{Kind: "websocket", Replayable: c.Resume.Field != ""}, Position: sources.PositionInRaw, Endless: true}
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	o, err := newOrigin(c, deps)
	if err != nil {
		return nil, err
	}
	return o.source(deps), nil
}

func (o *origin) source(deps sources.Deps) sources.Source {
	// A feed has no identity, and its URL may change.
	return driver.New(o, driver.Options{Traits: o.Describe().Traits, ID: "default", Leased: true}, deps)
}

// Probe implements sources.Config. It makes the handshake, but does not subscribe.
func (c *Config) Probe(ctx context.Context) error {
	o, err := newOrigin(c, sources.Deps{})
	if err != nil {
		return err
	}
	defer o.Close()
	ws, err := o.handshake(ctx, o.client.URL)
	if err == nil {
		_ = ws.Close(websocket.StatusNormalClosure, "") // the handshake is what counts
	}
	return err
}

// Reads implements sources.Config. Streams that read one feed do not affect each other.
func (c *Config) Reads() ([]string, string, []string, string) { return nil, "", nil, "" }

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}
