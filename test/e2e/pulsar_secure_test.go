//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sinks"
	pulsarsink "github.com/stream-arrow/twgd/sinks/pulsar"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/pulsar"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// pulsarIssuer is an OAuth 2.0 issuer whose tokens for the role reader expire after 15 seconds.
func pulsarIssuer(t *testing.T, issued *atomic.Int32) string {
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		id, secret, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/.well-known/openid-configuration":
			json.NewEncoder(w).Encode(map[string]string{"token_endpoint": "http://" + r.Host + "/token"})
		case id != "twgd" || secret != "right" || r.FormValue("audience") != "pulsar":
			w.WriteHeader(http.StatusUnauthorized)
			json.NewEncoder(w).Encode(map[string]string{"error": "invalid_client"})
		default:
			issued.Add(1)
			json.NewEncoder(w).Encode(map[string]any{"access_token": servers.PulsarToken("reader", time.Now().Add(15*time.Second)), "expires_in": 15})
		}
	}))
	t.Cleanup(issuer.Close)
	return issuer.URL
}

// This test has a server of its own, which it also kills.
func TestPulsarSecureServer_Long(t *testing.T) {
	t.Parallel()
	server, err := servers.Pulsar(t.Context(), servers.PulsarOptions{Secure: true})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	secure := func(t *testing.T) *pulsarSource {
		s := newPulsarSource(t, server, 0, "twgd")
		s.admin(http.MethodPost, "namespaces/"+s.namespace+"/permissions/reader", []string{"consume"}, nil)
		s.config.URL, s.config.TLS.CAFile = server.TLSURL, server.Certificates.CA
		s.send("orders", 0, 10)
		return s
	}
	later := time.Now().Add(time.Hour)
	token, tokenFile := servers.PulsarToken("reader", later), filepath.Join(t.TempDir(), "token")
	harness.Must(t, os.WriteFile(tokenFile, []byte(token+"\n"), 0o600))
	var issued atomic.Int32
	oauth := pulsar.OAuth2Config{IssuerURL: pulsarIssuer(t, &issued), ClientID: "twgd", ClientSecret: "right", Audience: "pulsar"}

	for name, edit := range map[string]func(*pulsar.Config){
		"token":      func(c *pulsar.Config) { c.Token, c.Topics, c.TopicsRegex = token, nil, "orders" },
		"token file": func(c *pulsar.Config) { c.TokenFile = tokenFile },
		"certificate": func(c *pulsar.Config) {
			c.TLS.CertFile, c.TLS.KeyFile = server.Certificates.ClientCert, server.Certificates.ClientKey
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := secure(t)
			edit(&s.config)
			harness.Must(t, s.config.Probe(t.Context()))
			s.expect(s.load(), 0, 10, "")
			s.awaitBacklog("orders", 0)
		})
	}
	t.Run("the sink needs only the produce permission", func(t *testing.T) {
		s := secure(t)
		s.deduplicate()
		s.admin(http.MethodPost, "namespaces/"+s.namespace+"/permissions/writer", []string{"produce"}, nil)
		as := func(role string) sinks.Sink {
			return s.newSink(t, server.TLSURL, func(c *pulsarsink.Config) {
				c.Token, c.TLS.CAFile, c.Topic, c.Create = servers.PulsarToken(role, later), server.Certificates.CA, "copy", true
			})
		}
		writer := as("writer")
		harness.Must(t, writer.Open(t.Context()))
		commitTo(t, t.Context(), writer, 0, 1, 1)
		if keys := s.keys(t, "copy"); keys != "0 1" {
			t.Errorf("stored %s", keys)
		}
		if err := as("reader").Open(t.Context()); sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), "produce permission") {
			t.Errorf("Open returned %v", err)
		}
	})
	t.Run("validate tests the produce permission or says that it has not", func(t *testing.T) {
		s := secure(t)
		s.create("copy", 0)
		s.admin(http.MethodPost, "namespaces/"+s.namespace+"/permissions/writer", []string{"produce"}, nil)
		for _, c := range []struct {
			role, topic       string
			denied, unchecked bool
		}{{"writer", "copy", false, false}, {"reader", "copy", true, false}, {"reader", "new", false, true}, {"reader", "eu-{topic}", false, true}} {
			sink := s.sink("copy", c.topic, map[string]any{"token": servers.PulsarToken(c.role, later)})
			code, out := suite.Node(t, "a", s.stream("s", sink)).Ask("validate", "--connect")
			if (code != 0) != c.denied || strings.Contains(out, "grant the role the produce permission") != c.denied ||
				strings.Contains(out, "not checked: whether the role has the produce permission") != c.unchecked {
				t.Errorf("%+v: exit code %d: %s", c, code, out)
			}
		}
	})
	t.Run("subscription mode Prefix", func(t *testing.T) {
		s := secure(t)
		s.admin(http.MethodPost, "namespaces/"+s.namespace+"/subscriptionAuthMode", "Prefix", nil)
		s.config.Token = token
		const advice = "set subscription to a name that starts with the role"
		for _, s.config.Subscription = range []string{"", "twgd"} {
			if err := s.config.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("Probe returned %v", err)
			}
			if held := s.firstHeld(); held.Passing || !strings.Contains(held.Reason, advice) {
				t.Errorf("held as %+v", held)
			}
		}
		s.config.Subscription = "reader-twgd"
		s.expect(s.load(), 0, 10, "")
	})
	// A standalone broker sends its clients back to the service URL, so only a missing address shows the listener.
	t.Run("listener name", func(t *testing.T) {
		s := secure(t)
		s.config.ListenerName = "external"
		s.expect(s.load(), 0, 10, "")
		s.config.URL, s.config.TLS.CAFile = server.URL, ""
		for listener, plain := range map[string]bool{"internal": true, "external": false} {
			s.config.ListenerName = listener
			sink := s.newSink(t, server.URL, func(c *pulsarsink.Config) { c.ListenerName = listener })
			for _, err := range []error{s.config.Probe(t.Context()), sink.Open(t.Context())} {
				if (err == nil) != plain || err != nil && !strings.Contains(err.Error(), "advertises no usable address") {
					t.Errorf("listener %s without TLS: %v", listener, err)
				}
			}
		}
	})
	t.Run("oauth2 tokens are renewed", func(t *testing.T) {
		s := secure(t)
		s.config.OAuth2, s.config.Discover = oauth, 0
		r := s.read()
		r.Until("the first rows", func() bool { return r.Total() == 10 })
		before := issued.Load()
		r.Until("the broker to ask for a new token", func() bool { return issued.Load() > before })
		s.send("orders", 10, 20)
		r.Until("the later rows", func() bool { return r.Total() == 20 })
		s.expect(r, 0, 20, "")
	})
	t.Run("refusals are blocked", func(t *testing.T) {
		s := secure(t)
		valid := s.config
		for want, edit := range map[string]func(*pulsar.Config){
			"refused the credentials": func(c *pulsar.Config) { c.Token = servers.PulsarToken("reader", time.Now().Add(-time.Hour)) },
			"consume permission":      func(c *pulsar.Config) { c.Token = servers.PulsarToken("stranger", later) },
			"invalid_client":          func(c *pulsar.Config) { c.OAuth2 = oauth; c.OAuth2.ClientSecret = "wrong" },
			"set listener_name":       func(c *pulsar.Config) { c.ListenerName = "none" },
			"tls.ca_file":             func(c *pulsar.Config) { c.TLS.CAFile = "" },
		} {
			s.config = valid
			edit(&s.config)
			if err := s.config.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "eyJ") {
				t.Errorf("Probe returned %v, want %q", err, want)
			}
			if held := s.firstHeld(); held.Passing || !strings.Contains(held.Reason, want) {
				t.Errorf("held as %+v, want blocked with %q", held, want)
			}
		}
	})
	t.Run("the broker's index counts lost messages", func(t *testing.T) {
		s := secure(t)
		if caveats, err := s.config.Caveats(t.Context()); len(caveats) > 0 || err != nil {
			t.Errorf("the caveats are %q, %v", caveats, err)
		}
		s.expect(s.load(), 0, 10, "")
		s.send("orders", 10, 17)
		s.deleteMessages()
		s.send("orders", 17, 20)
		s.expect(s.load(), 17, 20, " 7 messages after")

		s.send("orders", 20, 25)
		s.deleteMessages()
		r := s.read()
		r.Until("the end of the empty topic", func() bool { return len(r.Ends) > 0 })
		s.send("orders", 25, 30)
		r.Until("the later rows", func() bool { return r.Total() == 5 })
		s.expect(r, 25, 30, " messages after") // by the index, or by the subscription if it has not left the ledger
	})
	t.Run("reading continues after a broker crash", func(t *testing.T) {
		s := secure(t)
		r := s.read()
		r.Until("the first rows", func() bool { return r.Total() == 10 })
		harness.Must(t, server.Kill())
		r.Until("the outage", heldBecause(r, "connection"))
		harness.Must(t, server.Start(t.Context()))
		s.send("orders", 10, 20)
		r.Until("the later rows", func() bool { return r.Total() >= 20 })
		s.expect(r, 0, 20, "")
	})
}

// firstHeld runs the source until it reports why it cannot read.
func (s *pulsarSource) firstHeld() sources.Held {
	ctx, cancel := context.WithTimeout(s.t.Context(), pulsarPatience)
	defer cancel()
	r := s.read()
	defer r.Close()
	for {
		event, err := r.Source.Next(ctx)
		harness.Must(s.t, err)
		if held, ok := event.(sources.Held); ok {
			return held
		}
	}
}
