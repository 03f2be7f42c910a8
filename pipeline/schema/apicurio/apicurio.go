// Package apicurio reads schemas from Apicurio Registry's own API, for records that Apicurio's
// serializers have written. Confluent's API cannot look up their global ids.
package apicurio

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/schema/confluent"
	"github.com/stream-arrow/twgd/pipeline/schema/internal/registryhttp"
)

// Config is the section registries[].apicurio. Package config explains the tags.
type Config struct {
	URL     string `yaml:"url" login:"url" required:"set the registry URL" form:"http(s)://…/apis/registry/v2 or v3" pattern:"^https?://[^/].*/v[23]/?$" example:"http://localhost:8080/apis/registry/v2" doc:"URL of the registry's own API, as in the producers' apicurio.registry.url."`
	IDs     string `yaml:"ids" default:"global" enum:"global|content" doc:"Kind of id in the records, as in the producers' apicurio.registry.use-id. Serializers of version 3 default to content."`
	IDBytes int    `yaml:"id_bytes" default:"8" min:"4" max:"8" doc:"Size of an id in the value: 4 or 8. Serializers of version 3 default to 4."`

	User     string              `yaml:"user" pernode:"true" login:"user" default:"" doc:"User for basic authentication."`
	Password config.Secret       `yaml:"password" pernode:"true" login:"true" default:"" secret:"true" doc:"Password for basic authentication. Prefer ${file:/run/secrets/registry}."`
	Token    config.Secret       `yaml:"token" pernode:"true" login:"true" default:"" secret:"true" doc:"Bearer token."`
	OAuth2   oauth.Config        `yaml:"oauth2" pernode:"true" login:"true" doc:"OAuth 2.0 client credentials. Alternative to user and token."`
	TLS      confluent.TLSConfig `yaml:"tls" pernode:"true" doc:"TLS settings for an https URL."`
}

func (c *Config) access() registryhttp.Access {
	return registryhttp.Access{User: c.User, Password: c.Password, Token: c.Token, OAuth2: c.OAuth2,
		TLS: tlsfiles.Files{CA: c.TLS.CAFile, Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ServerName: c.TLS.ServerName}}
}

// Check implements schema.Options.
func (c *Config) Check(report config.Report) {
	if c.URL != "" {
		registryhttp.CheckURL(report, "url", c.URL)
	}
	if c.IDBytes > 4 && c.IDBytes < 8 {
		report("id_bytes", fmt.Sprint(c.IDBytes), "must be 4 or 8")
	}
	c.access().Check(report)
}

// Frame implements schema.Framed.
func (c *Config) Frame() schema.Frame {
	return schema.Frame{Kind: schema.ApicurioFrame, ContentIDs: c.IDs == "content", ShortIDs: c.IDBytes == 4}
}

// New implements schema.Options.
func (c *Config) New() (schema.Source, error) {
	client, err := c.access().Client()
	if err != nil {
		return nil, err
	}
	return &registry{client, strings.TrimSuffix(c.URL, "/"), cmp.Or(c.IDs, "global")}, nil
}

type registry struct {
	client   *http.Client
	url, ids string
}

// Schema implements schema.Source.
func (r *registry) Schema(ctx context.Context, ref schema.Ref) (s schema.Schema, err error) {
	path := fmt.Sprintf("/ids/%sIds/%d", r.ids, ref.ID)
	text, header, err := r.get(ctx, path)
	if err != nil {
		return s, err
	}
	s.Text = string(text)
	if s.Encoding = cmp.Or(header.Get("X-Registry-ArtifactType"), encodingOf(text)); s.Encoding == "" {
		return s, fmt.Errorf("%s%s returned no schema", r.url, path)
	}
	return s, r.addReferences(ctx, &s, path, map[string]bool{})
}

// maxReferences limits the schemas that one may refer to, directly or not.
const maxReferences = 1000

// addReferences appends the schemas that the one at path refers to, each after its own references.
func (r *registry) addReferences(ctx context.Context, s *schema.Schema, path string, seen map[string]bool) error {
	body, _, err := r.get(ctx, path+"/references")
	if err != nil {
		return err
	}
	var list []struct{ GroupID, ArtifactID, Version string }
	if err := json.Unmarshal(body, &list); err != nil {
		return fmt.Errorf("%s%s/references: %w", r.url, path, err)
	}
	for _, ref := range list {
		version := "/groups/" + url.PathEscape(cmp.Or(ref.GroupID, "default")) + "/artifacts/" + url.PathEscape(ref.ArtifactID) + "/versions/" + url.PathEscape(ref.Version)
		if seen[version] {
			continue
		}
		if seen[version] = true; len(seen) > maxReferences {
			return fmt.Errorf("the schema has more than %d references", maxReferences)
		}
		content := version
		if strings.HasSuffix(r.url, "/v3") {
			content += "/content"
		}
		text, _, err := r.get(ctx, content)
		if err == nil {
			err = r.addReferences(ctx, s, version, seen)
		}
		if err != nil {
			return fmt.Errorf("referenced version %s of %s: %w", ref.Version, ref.ArtifactID, err)
		}
		s.References = append(s.References, string(text))
	}
	return nil
}

var notFound = []string{"ArtifactNotFoundException", "ContentNotFoundException", "VersionNotFoundException"}

func (r *registry) get(ctx context.Context, path string) ([]byte, http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url+path, nil)
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("User-Agent", "twgd")
	response, err := r.client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	var problem struct{ Name string }
	switch status := response.StatusCode; {
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", request.URL, err)
	case status == http.StatusOK:
		return body, response.Header, nil
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return nil, nil, registryhttp.Denied(request.URL.String(), status)
	case status == http.StatusNotFound && json.Unmarshal(body, &problem) == nil && slices.Contains(notFound, problem.Name):
		return nil, nil, schema.ErrUnknown // any other 404 may come from a proxy
	}
	return nil, nil, fmt.Errorf("%s returned HTTP %s", request.URL, response.Status)
}

// encodingOf recognizes a schema by its text, because not all responses state its type. It returns ""
// for an empty response or a web page.
func encodingOf(text []byte) string {
	var object map[string]json.RawMessage
	var kind string
	switch trimmed := strings.TrimSpace(string(text)); {
	case trimmed == "" || trimmed[0] == '<':
		return ""
	case !json.Valid(text):
		return schema.Protobuf
	case json.Unmarshal(text, &object) != nil: // a primitive or a union
		return schema.Avro
	case object["$schema"] == nil && json.Unmarshal(object["type"], &kind) == nil && kind != "object":
		return schema.Avro
	}
	return schema.JSON
}
