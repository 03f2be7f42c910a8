package pulsar

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/stream-arrow/twgd/internal/httpretry"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// dialer returns the addresses and credentials for all connections.
func (c *Config) dialer(ctx context.Context, s service) *control.Dialer {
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
		tokens := &oauthTokens{config: c.OAuth2, client: &http.Client{Timeout: control.Timeout}}
		d.Token = func() (string, error) { return tokens.get(ctx) }
	case c.TLS.CertFile != "":
		d.Method = "tls"
	default:
		d.Method = ""
	}
	return d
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

// oauthTokens caches an access token until shortly before it expires. It is safe for concurrent use.
type oauthTokens struct {
	config OAuth2Config
	client *http.Client

	mu    sync.Mutex
	token *oauth2.Token
}

func (o *oauthTokens) get(ctx context.Context) (string, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.token.Valid() && !o.token.Expiry.IsZero() {
		return o.token.AccessToken, nil
	}
	endpoint, err := o.endpoint(ctx)
	if err != nil {
		return "", fmt.Errorf("oauth2.issuer_url: %w", err)
	}
	flow := clientcredentials.Config{ClientID: o.config.ClientID, ClientSecret: o.config.ClientSecret, TokenURL: endpoint, Scopes: strings.Fields(o.config.Scope)}
	if o.config.Audience != "" {
		flow.EndpointParams = url.Values{"audience": {o.config.Audience}}
	}
	o.token, err = flow.Token(context.WithValue(ctx, oauth2.HTTPClient, o.client))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the body, which may repeat the secret
		return "", httpError(refusal.Response, fmt.Errorf("oauth2: the issuer refused the token request (%.40s); check client_id, client_secret, audience and scope",
			cmp.Or(refusal.ErrorCode, refusal.Response.Status)))
	}
	if err != nil {
		return "", fmt.Errorf("requesting a token: %w", err)
	}
	return o.token.AccessToken, nil
}

// endpoint finds the token endpoint by OpenID Connect discovery.
func (o *oauthTokens) endpoint(ctx context.Context) (string, error) {
	address := strings.TrimSuffix(o.config.IssuerURL, "/") + "/.well-known/openid-configuration"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	response, err := o.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var document struct {
		Endpoint string `json:"token_endpoint"`
	}
	if json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&document) != nil || document.Endpoint == "" {
		return "", httpError(response, fmt.Errorf("%s returned %s without a token_endpoint", address, response.Status))
	}
	return document.Endpoint, nil
}

// httpError marks err as blocked unless the failure may be temporary.
func httpError(response *http.Response, err error) error {
	if httpretry.Temporary(response.StatusCode) {
		return err
	}
	return driver.Blocked(err)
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
