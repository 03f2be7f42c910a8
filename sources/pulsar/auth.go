package pulsar

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/stream-arrow/twgd/internal/oauth"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// dialer returns the addresses and credentials for all connections.
func (c *Config) dialer(ctx context.Context, s service) (*control.Dialer, error) {
	d := &control.Dialer{Addresses: s.addresses, Method: "token"}
	if s.tls {
		d.TLS = func() (*tls.Config, error) {
			config, err := c.TLS.files().Load()
			return config, driver.Blocked(err)
		}
	}
	switch {
	case c.Token != "":
		d.Token = func() (string, error) { return strings.TrimSpace(c.Token), nil }
	case c.TokenFile != "":
		d.Token = func() (string, error) { return readToken(c.TokenFile) }
	case c.OAuth2.IssuerURL != "":
		tokens, err := c.OAuth2.flow().Source(nil)
		if err != nil {
			return nil, err
		}
		d.Token = func() (string, error) {
			token, err := tokens.Token(ctx)
			if oauth.Refused(err) {
				err = driver.Blocked(err)
			}
			return token, err
		}
	case c.TLS.CertFile != "":
		d.Method = "tls"
	default:
		d.Method = ""
	}
	return d, nil
}

func (c OAuth2Config) flow() oauth.Config {
	return oauth.Config{IssuerURL: c.IssuerURL, ClientID: c.ClientID, ClientSecret: c.ClientSecret, Audience: c.Audience, Scope: c.Scope}
}

func readToken(path string) (string, error) {
	b, err := os.ReadFile(path)
	token := strings.TrimSpace(string(b))
	if err == nil && token == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	if err != nil {
		return "", driver.Blocked(fmt.Errorf("token_file: %w", err))
	}
	return token, nil
}

// explain adds the next step to an error, and marks it as blocked if an operator must act.
func explain(err error) error {
	var advice string
	switch {
	case control.Is(err, control.Unauthenticated):
		advice = "the broker refused the credentials; check token, token_file, oauth2 or tls.cert_file"
	case control.Is(err, control.Unauthorized):
		advice = "grant the role the consume permission"
	case control.Is(err, control.TopicNotFound):
		advice = "create the topic, or correct its name"
	case control.Is(err, control.SubscriptionNotFound):
		advice = "create the subscription, since the broker does not create it automatically"
	case control.Is(err, control.InvalidTopicName):
		advice = "correct the topic's name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		advice = "check tls.ca_file and tls.server_name"
	case control.Is(err, control.ConsumerBusy):
		return fmt.Errorf("%w: the previous owner has not disconnected yet, or another application uses this subscription", err)
	default:
		return err
	}
	return driver.Blocked(fmt.Errorf("%w: %s", err, advice))
}
