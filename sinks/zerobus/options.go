// Package zerobus is the sink that writes to a Delta table through Databricks Zerobus Ingest, over its
// Arrow Flight interface. Delivery is at least once.
package zerobus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/arrowput"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Config is the section zerobus of a sink's configuration. Package config explains the tags.
type Config struct {
	Endpoint         string               `yaml:"endpoint" reach:"none" required:"set the Zerobus endpoint of the workspace" example:"https://1234567890123456.zerobus.us-west-2.cloud.databricks.com" doc:"Zerobus endpoint. The first label of its host name is the workspace id."`
	Workspace        string               `yaml:"workspace" reach:"none" required:"set the workspace URL, which issues tokens" example:"https://dbc-a1b2c3d4-e5f6.cloud.databricks.com" doc:"Workspace URL."`
	Table            string               `yaml:"table" reach:"planned" reload:"refused" required:"set the destination table" pattern:"^[!-\\-/-~]+(\\.[!-\\-/-~]+){2}$" form:"catalog.schema.table" example:"main.sales.orders" doc:"Existing Delta table in Unity Catalog."`
	ClientID         string               `yaml:"client_id" reach:"none" pernode:"true" required:"set the service principal's application id" pattern:"." form:"an application id" example:"0b5c1f6e-8a47-4d3b-9c2e-7f1a6d4e3b90" doc:"Application id of the service principal."`
	ClientSecret     config.Secret        `yaml:"client_secret" reach:"none" required:"set the service principal's OAuth secret" secret:"true" pattern:"." form:"a secret" example:"${DATABRICKS_CLIENT_SECRET:-secret}" doc:"OAuth secret of the service principal."`
	CAFile           string               `yaml:"ca_file" reach:"none" pernode:"true" default:"" doc:"PEM file of trusted CAs for the endpoint and the workspace. If empty, the system CAs are used."`
	Rows             string               `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" auto:"typed if the stream decodes, otherwise bytes" enum:"bytes|typed" example:"#typed" doc:"Row format: bytes sends the value in __kafka_value; typed sends a column per field."`
	Metadata         string               `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. The default in version 2 is source."`
	MetadataPosition string               `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	Batch            arrowput.BatchConfig `yaml:"batch" reach:"none" pernode:"true" doc:"Rows are sent when any of these limits is reached."`

	stream metacol.Stream
}

var (
	_ sinks.Config    = (*Config)(nil)
	_ sinks.Completer = (*Config)(nil)
	_ sinks.Deriving  = (*Config)(nil)
)

// Complete implements sinks.Completer.
func (c *Config) Complete(stream sinks.StreamInfo, given func(key string) bool) {
	if !given("rows") {
		c.Rows = arrowput.DefaultRows(stream)
	}
	c.stream = metacol.Complete(stream, given, c.Typed(), &c.Metadata, &c.MetadataPosition)
}

// CheckDerived implements sinks.Deriving.
func (*Config) CheckDerived(bool) string { return "" }

// Check implements sinks.Config.
func (c *Config) Check(report config.Report) {
	topicname.CheckPlaceholders(report, "table", c.Table, topicname.Plain)
	c.metadata().Check(c.Typed(), report)
	if _, err := parseServer(c.Endpoint); c.Endpoint != "" && err != nil {
		report("endpoint", "", err.Error())
	}
	if _, err := parseServer(c.Workspace); c.Workspace != "" && err != nil {
		report("workspace", "", err.Error())
	}
}

// parseServer accepts unencrypted addresses only on this machine, since they receive credentials.
func parseServer(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" || strings.TrimSuffix(address, "/") != u.Scheme+"://"+u.Host {
		return nil, errors.New("expected https://host, without a path or a query")
	}
	if u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
		return nil, errors.New("credentials would be sent unencrypted: use https://")
	}
	return u, nil
}

func (c *Config) format() arrowput.Format {
	return arrowput.Format{Typed: c.Typed(), Delta: true}
}

// Target implements sinks.Config. Streams may share a table, since the sink keeps no state in it.
func (c *Config) Target(stream string) string {
	if _, err := parseServer(c.Endpoint); err != nil || c.Table == "" {
		return ""
	}
	return c.destination() + " (stream " + stream + ")"
}

func (c *Config) destination() string { return strings.TrimSuffix(c.Endpoint, "/") + "/" + c.Table }

// Apart implements sinks.Config.
func (c *Config) Apart() bool { return false }

// RollAge implements sinks.Config.
func (c *Config) RollAge() time.Duration { return 0 }

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll { return c.Batch.Roll() }

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Stream: c.stream}
}

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// maxMessage is the service's limit on a message.
const maxMessage = 10_000_000

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	endpoint, err := parseServer(c.Endpoint)
	if err != nil {
		return nil, err
	}
	login := oauth.Config{TokenURL: strings.TrimSuffix(c.Workspace, "/") + "/oidc/v1/token", ClientID: c.ClientID, ClientSecret: string(c.ClientSecret),
		Scope: "all-apis", CAFile: c.CAFile}
	p := &protocol{table: c.Table, typed: c.Typed(), streams: map[string]*stream{}, log: cmp.Or(d.Log, slog.New(slog.DiscardHandler))}
	if p.tokens, err = login.Source(tokenParameters(endpoint.Hostname(), c.Table)); err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "oauth2."))
	}
	if p.catalog, err = c.catalog(login, p.log); err != nil {
		return nil, err
	}
	port := "80"
	if endpoint.Scheme == "https" {
		port, p.connection.TLS = "443", &tlsfiles.Files{CA: c.CAFile}
	}
	p.connection.Host = net.JoinHostPort(endpoint.Hostname(), cmp.Or(endpoint.Port(), port))
	return sink{arrowput.New(arrowput.Options{Kind: "zerobus", Target: c.destination(), Protocol: p, Format: c.format(), Metadata: c.metadata(), Notes: d.Notes, MaxMessage: maxMessage}), p.catalog}, nil
}

func (c *Config) catalog(login oauth.Config, log *slog.Logger) (*catalog, error) {
	tokens, err := login.Source(nil)
	if err != nil {
		return nil, err
	}
	transport, err := tlsfiles.Files{CA: c.CAFile}.Client(func(err error) { log.Warn("cannot read ca_file again", "error", err.Error()) })
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &catalog{strings.TrimSuffix(c.Workspace, "/") + "/api/2.1/unity-catalog/tables/" + url.PathEscape(c.Table), tokens, client}, nil
}

// tokenParameters limit a token to writing one table.
func tokenParameters(host, table string) url.Values {
	type grant struct {
		Type       string   `json:"type"`
		Privileges []string `json:"privileges"`
		ObjectType string   `json:"object_type"`
		Path       string   `json:"object_full_path"`
		Operations []string `json:"operations,omitempty"`
	}
	const kind = "unity_catalog_privileges"
	workspace, _, _ := strings.Cut(host, ".")
	catalog, rest, _ := strings.Cut(table, ".")
	schema, _, _ := strings.Cut(rest, ".")
	details, _ := json.Marshal([]grant{
		{kind, []string{"USE CATALOG"}, "CATALOG", catalog, nil},
		{kind, []string{"USE SCHEMA"}, "SCHEMA", catalog + "." + schema, nil},
		{kind, []string{"SELECT", "MODIFY"}, "TABLE", table, []string{"zerobuswrite"}},
	})
	return url.Values{"resource": {"api://databricks/workspaces/" + workspace + "/zerobusDirectWriteApi"}, "authorization_details": {string(details)}}
}
