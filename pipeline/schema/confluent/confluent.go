// Package confluent asks registries that have the API of Confluent's Schema Registry, such as
// Karapace, Apicurio and Redpanda.
package confluent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/schema/internal/registryhttp"
)

// Config is the section registries[].confluent. Package config explains the tags.
type Config struct {
	URLs     []string      `yaml:"urls" required:"set the registry URL" form:"http://… or https://…" pattern:"^https?://[^/]" example:"[\"http://localhost:8081\"]" doc:"Registry URLs, tried in order."`
	User     string        `yaml:"user" pernode:"true" login:"user" default:"" doc:"User for basic authentication; the API key in Confluent Cloud."`
	Password config.Secret `yaml:"password" pernode:"true" login:"true" default:"" secret:"true" doc:"Password for basic authentication. Prefer ${file:/run/secrets/registry}."`
	Token    config.Secret `yaml:"token" pernode:"true" login:"true" default:"" secret:"true" doc:"Bearer token. Alternative to user and password."`
	TLS      TLSConfig     `yaml:"tls" pernode:"true" doc:"TLS settings for https URLs."`

	OAuth2         oauth.Config `yaml:"oauth2" pernode:"true" login:"true" doc:"OAuth 2.0 client credentials. Alternative to user and token."`
	LogicalCluster string       `yaml:"logical_cluster" default:"" pattern:"^[!-~]*$" form:"an id such as lsrc-abc123" doc:"Id of the registry, for OAuth in Confluent Cloud."`
	IdentityPool   string       `yaml:"identity_pool" default:"" pattern:"^[!-~]*$" form:"an id such as pool-abcd" doc:"Id of the identity pool, for OAuth in Confluent Cloud."`
	Indexes        string       `yaml:"indexes" default:"zigzag" enum:"zigzag|unsigned" doc:"Encoding of Protobuf message indexes. unsigned: for Python producers with use.deprecated.format."`
}

// TLSConfig names the certificates.
type TLSConfig struct {
	CAFile     string `yaml:"ca_file" default:"" doc:"PEM file of trusted CAs. If empty, the system's are used."`
	CertFile   string `yaml:"cert_file" default:"" doc:"PEM client certificate."`
	KeyFile    string `yaml:"key_file" default:"" doc:"PEM client key."`
	ServerName string `yaml:"server_name" default:"" doc:"Expected name in the server certificate. If empty, the URL's host."`
}

// Check implements schema.Options.
func (c *Config) Check(report config.Report) {
	for i, text := range c.URLs {
		registryhttp.CheckURL(report, fmt.Sprintf("urls[%d]", i), text)
	}
	c.access().Check(report)
}

func (c *Config) access() registryhttp.Access {
	return registryhttp.Access{User: c.User, Password: c.Password, Token: c.Token, OAuth2: c.OAuth2,
		TLS:     tlsfiles.Files{CA: c.TLS.CAFile, Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ServerName: c.TLS.ServerName},
		Headers: map[string]string{"target-sr-cluster": c.LogicalCluster, "Confluent-Identity-Pool-Id": c.IdentityPool}}
}

// Frame implements schema.Framed.
func (c *Config) Frame() schema.Frame { return schema.Frame{UnsignedIndexes: c.Indexes == "unsigned"} }

// New implements schema.Options.
func (c *Config) New() (schema.Source, error) {
	client, err := c.access().Client()
	if err != nil {
		return nil, err
	}
	opts := []sr.ClientOpt{sr.UserAgent("twgd"), sr.HTTPClient(client)}
	var r registry
	for _, u := range c.URLs {
		// The client goes on to its next URL only if there is no answer at all. A registry that
		// answers 503 needs the next one too, so each URL has a client.
		client, err := sr.NewClient(append(opts[:len(opts):len(opts)], sr.URLs(u))...)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, client)
	}
	return &r, nil
}

// registry implements schema.Source.
type registry struct{ clients []*sr.Client }

// Schema implements schema.Source.
func (r *registry) Schema(ctx context.Context, ref schema.Ref) (schema.Schema, error) {
	return r.SchemaIn(ctx, "", ref)
}

// SchemaIn implements schema.Subjects. Producers with another subject name strategy do not use the
// topic's subject, so an id that is not found under it is requested without one.
func (r *registry) SchemaIn(ctx context.Context, subject string, ref schema.Ref) (schema.Schema, error) {
	return r.ask(func(client *sr.Client) (schema.Schema, error) {
		if subject != "" && ref.GUID == [16]byte{} {
			main, err := client.SchemaByID(sr.WithParams(ctx, sr.Subject(subject)), int(ref.ID))
			if err == nil {
				return whole(ctx, client, main)
			}
			if err = meaning(err); !errors.Is(err, schema.ErrUnknown) {
				return schema.Schema{}, err
			}
		}
		return byRef(ctx, client, ref)
	})
}

// HasSubject implements schema.Subjects.
func (r *registry) HasSubject(ctx context.Context, subject string) bool {
	_, err := r.latest(ctx, subject)
	return err == nil
}

// Newest implements schema.Newest. The subject has the name that producers use unless told otherwise.
func (r *registry) Newest(ctx context.Context, topic string) (schema.Schema, error) {
	return r.latest(ctx, schema.ValueSubject(topic))
}

func (r *registry) latest(ctx context.Context, subject string) (schema.Schema, error) {
	return r.ask(func(client *sr.Client) (schema.Schema, error) {
		s, err := client.SchemaByVersion(ctx, subject, -1)
		if err != nil {
			return schema.Schema{}, meaning(err)
		}
		return whole(ctx, client, s.Schema)
	})
}

// ask asks one URL after the other, until one answers.
func (r *registry) ask(f func(*sr.Client) (schema.Schema, error)) (schema.Schema, error) {
	var failed error
	for _, client := range r.clients {
		s, err := f(client)
		if err == nil || errors.Is(err, schema.ErrUnknown) || errors.Is(err, schema.ErrDenied) {
			return s, err
		}
		if failed == nil {
			failed = err
		} else {
			failed = fmt.Errorf("%w; %w", failed, err)
		}
	}
	return schema.Schema{}, failed
}

func byRef(ctx context.Context, client *sr.Client, ref schema.Ref) (schema.Schema, error) {
	var main sr.Schema
	var err error
	if ref.GUID == [16]byte{} {
		main, err = client.SchemaByID(ctx, int(ref.ID))
	} else {
		var s sr.SubjectSchema
		s, err = client.SchemaByGUID(ctx, ref.String())
		main = s.Schema
	}
	if answer := (*sr.ResponseError)(nil); ref.GUID != [16]byte{} && errors.As(err, &answer) && answer.StatusCode == http.StatusNotFound && answer.ErrorCode != sr.ErrSchemaNotFound.Code {
		// Any value that starts with 01 looks like a GUID. It must not stall a sink while the registry is up.
		if _, err := client.SchemaByID(ctx, 1); err == nil || errors.Is(meaning(err), schema.ErrUnknown) {
			return schema.Schema{}, fmt.Errorf("%w: it does not support GUIDs", schema.ErrUnknown)
		}
	}
	if err != nil {
		return schema.Schema{}, meaning(err)
	}
	return whole(ctx, client, main)
}

// whole returns a schema with all that it refers to.
func whole(ctx context.Context, client *sr.Client, main sr.Schema) (schema.Schema, error) {
	out := schema.Schema{Encoding: main.Type.String(), Schema: codec.Schema{Text: main.Schema}}
	// A version may have been deleted since. Records that were written with it remain.
	all := &references{client: client, seen: map[subjectVersion]bool{}}
	err := all.add(sr.WithParams(ctx, sr.ShowDeleted), main.References)
	out.References = all.texts
	return out, err
}

type subjectVersion struct {
	subject string
	version int
}

// references collects what a schema refers to, each text after those that it refers to itself.
type references struct {
	client *sr.Client
	seen   map[subjectVersion]bool
	texts  []string
}

func (r *references) add(ctx context.Context, list []sr.SchemaReference) error {
	for _, ref := range list {
		at := subjectVersion{ref.Subject, ref.Version}
		if r.seen[at] {
			continue
		}
		r.seen[at] = true
		s, err := r.client.SchemaByVersion(ctx, ref.Subject, ref.Version)
		if err != nil {
			return fmt.Errorf("referenced version %d of %s: %w", ref.Version, ref.Subject, meaning(err))
		}
		if err := r.add(ctx, s.References); err != nil {
			return err
		}
		r.texts = append(r.texts, s.Schema.Schema)
	}
	return nil
}

// meaning tells a registry's answer from an outage. Only the registry's own codes count: a proxy
// answers 404 too, while the registry behind it is away.
func meaning(err error) error {
	var answer *sr.ResponseError
	if fault := (*url.Error)(nil); errors.As(err, &fault) {
		return fmt.Errorf("%s: %w", fault.URL, fault.Err)
	}
	if !errors.As(err, &answer) {
		return err
	}
	switch {
	case answer.ErrorCode >= sr.ErrSubjectNotFound.Code && answer.ErrorCode <= sr.ErrSchemaNotFound.Code:
		return schema.ErrUnknown
	case answer.StatusCode == http.StatusUnauthorized, answer.StatusCode == http.StatusForbidden:
		return registryhttp.Denied(answer.URL, answer.StatusCode)
	}
	text := strings.Join(strings.Fields(answer.Message), " ")
	if text == "" || len(text) > 200 {
		text = http.StatusText(answer.StatusCode)
	}
	return fmt.Errorf("%s returned HTTP %d: %s", answer.URL, answer.StatusCode, text)
}
