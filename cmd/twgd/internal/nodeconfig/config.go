// Package nodeconfig defines the configuration file of a node. It loads the file, fills in defaults and checks the
// rules that involve several sections.
package nodeconfig

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sources/files"
)

// Config is a whole configuration file, checked and with every default filled in. It does not
// change after loading.
type Config struct {
	Version    int                     `yaml:"version" reload:"live" default:"1" min:"1" max:"2" example:"#2" doc:"Selects the defaults of options that the file does not set. New files should use 2; see docs/reference/version-2.md."`
	Node       Node                    `yaml:"node" reload:"restart" doc:"Settings of this process."`
	Cluster    cluster.Config          `yaml:"cluster" reload:"restart" doc:"Cluster membership."`
	Registries []schema.RegistryConfig `yaml:"registries" doc:"Schema registries for streams[].decode. Schemas in use are copied to raw."`
	Streams    []pipeline.Config       `yaml:"streams" doc:"Streams to run. May be empty if cluster.size is above 0."`

	loaded *config.Loaded
	file   *config.File
	path   string // set by Load
	stamp  Stamp

	attachments map[string][]Attachment // by stream
	skipped     config.Problems         // of the files that ParseUsable has left out
}

// Node describes the process.
type Node struct {
	ID            string          `yaml:"id" auto:"the host name" pattern:"^[A-Za-z0-9._-]{1,100}$" form:"up to 100 letters, digits, dots, hyphens and underscores" example:"node-1" doc:"Node name, used in file names, logs and status."`
	DataDir       string          `yaml:"data_dir" default:"/var/lib/twgd" pattern:"." form:"a directory" doc:"Directory for the node's lock, socket and state."`
	Mode          string          `yaml:"mode" default:"both" enum:"ingest|both|recovery" doc:"ingest reads sources and writes sinks; both also recovers sink backlogs for the cluster; recovery does only that and requires a cluster."`
	HTTP          config.Address  `yaml:"http" default:"127.0.0.1:7480" doc:"Address of /live, /ready, /metrics, /status and the status page."`
	HTTPTLS       HTTPTLS         `yaml:"http_tls" doc:"TLS for node.http. Certificates are reloaded without a restart."`
	HTTPPassword  config.Secret   `yaml:"http_password" default:"" secret:"true" empty:"refused" example:"#${file:/etc/twgd/http_password}" doc:"Password for HTTP basic authentication, with any user name. Without it, /live and /ready respond but omit details."`
	HTTPHosts     []string        `yaml:"http_hosts" pattern:"^[A-Za-z0-9_-]+(\\.[A-Za-z0-9_-]+)*$" form:"a host name without a port" example:"#[localhost]" doc:"Host names under which node.http may be requested, besides IP addresses. This keeps web pages from reading it through a browser. If empty, any name is accepted."`
	MemoryLimit   config.Size     `yaml:"memory_limit" default:"0B" example:"#512MiB" doc:"Memory of the process; budgets and queues are scaled down to fit, and unset ones grow with the cores. The cgroup's limit or GOMEMLIMIT applies if it is lower, or if this is 0B."`
	Flow          Flow            `yaml:"flow" doc:"Thresholds of flow control."`
	ShutdownGrace config.Duration `yaml:"shutdown_grace" default:"25s" min:"1s" max:"1h" doc:"Graceful shutdown timeout."`
	Reload        string          `yaml:"reload" auto:"the environment variable TWGD_RELOAD, or manual" enum:"manual|auto" example:"#auto" doc:"auto applies changed configuration, secret and lookup files once they are stable and valid. manual waits for twgd reload or SIGHUP."`
	Webhook       config.Secret   `yaml:"webhook" default:"" secret:"true" empty:"allowed" pattern:"^(https?://.+)?$" form:"a URL" example:"#${file:/etc/twgd/webhook}" doc:"URL that receives each event as an HTTP POST."`
	WebhookFormat string          `yaml:"webhook_format" default:"text" enum:"text|adaptive_card" doc:"Body of webhook requests. text sends {\"text\": …, \"event\": {…}} for Slack, Mattermost and custom receivers; adaptive_card is for Microsoft Teams workflows."`
	Traces        Traces          `yaml:"traces" doc:"OpenTelemetry spans for raw, decoding, queries and sinks, for records with a sampled traceparent header."`
	Log           Log             `yaml:"log" doc:"Logging."`
	Ordinal       cluster.Ordinal `yaml:"ordinal" default:"auto" doc:"Node number; the lowest become voters. auto uses the trailing number of node.id, if any. Recovery nodes have none."`
}

// HTTPTLS names the certificate of node.http.
type HTTPTLS struct {
	CertFile string `yaml:"cert_file" default:"" example:"#/etc/twgd/http.crt" doc:"PEM certificate chain. If empty, plain HTTP is served."`
	KeyFile  string `yaml:"key_file" default:"" example:"#/etc/twgd/http.key" doc:"PEM private key."`
}

// Files returns the names of the certificate and the key.
func (t HTTPTLS) Files() tlsfiles.Files { return tlsfiles.Files{Cert: t.CertFile, Key: t.KeyFile} }

// Traces says where spans go.
type Traces struct {
	To    config.Secret `yaml:"to" default:"" secret:"true" empty:"allowed" pattern:"^(https?://.+)?$" form:"a URL" example:"#http://localhost:4318" doc:"OTLP/HTTP collector. If empty, tracing is off."`
	Share float64       `yaml:"share" default:"1" min:"0" max:"1" doc:"Fraction of sampled traces to continue."`
}

// Notes returns advice on a valid configuration: who can read what node.http shows.
func (n *Node) Notes() []string {
	switch {
	case n.HTTP.Loopback() && n.HTTPPassword == "" && len(n.HTTPHosts) == 0:
		return []string{"node.http accepts any host name, so a web page in a browser on this machine can read the status: set node.http_hosts: [localhost]"}
	case n.HTTP.Loopback():
		return nil
	case n.HTTPPassword == "":
		return []string{"node.http is reachable from other machines and exposes topic and table names: set node.http_password"}
	case n.HTTPTLS.CertFile == "":
		return []string{"node.http_password is sent unencrypted: set node.http_tls"}
	}
	return nil
}

// Log says what is logged and how.
type Log struct {
	Level  string `yaml:"level" reload:"live" default:"info" enum:"debug|info|warn|error" doc:"Minimum log level."`
	Format string `yaml:"format" default:"text" enum:"text|json" doc:"Log format."`
}

// complete fills in the defaults that depend on other keys. A required key that is missing has been
// reported by now.
func (c *Config) complete(d *config.File) {
	if !d.Given("node.id") {
		c.completeID(d)
	}
	defaultFromEnv(d, "node.reload", "TWGD_RELOAD", &c.Node.Reload, ReloadManual, ReloadAuto)
	defaultFromEnv(d, "cluster.resume_with", "TWGD_RESUME_WITH", &c.Cluster.ResumeWith, "majority", "lowest")
	c.setVersionDefaults(d)
	c.Cluster.Complete(d)
	for i := range c.Streams {
		path := fmt.Sprintf("streams[%d]", i)
		c.Streams[i].Complete(d, path, c.Node.DataDir)
		c.Streams[i].Decode.Complete(d, path+".decode", c.Registries)
		for j := range c.Streams[i].Lookups {
			c.Streams[i].Lookups[j].ReadWith(files.ReadTable)
		}
		completeKafkaSinks(&c.Streams[i])
		completePulsarSource(d, path, &c.Streams[i])
	}
}

// Values of node.reload.
const (
	ReloadManual = "manual"
	ReloadAuto   = "auto"
)

// defaultFromEnv takes the default of a key from an environment variable, or else the first allowed value. The chart
// uses such variables, because during an upgrade its files are also read by earlier releases, which refuse new keys.
func defaultFromEnv(d *config.File, key, variable string, value *string, allowed ...string) {
	if d.Given(key) {
		return
	}
	*value = cmp.Or(os.Getenv(variable), allowed[0])
	if !slices.Contains(allowed, *value) {
		d.Problem(key, config.Problem{Text: "the environment variable " + variable + " must be " + strings.Join(allowed, " or ")})
	}
}

func (c *Config) completeID(d *config.File) {
	host, err := os.Hostname()
	if err != nil || !nodeID.MatchString(host) {
		d.Problem("node.id", config.Problem{Text: "missing required key: the host name is not a valid node id"})
		return
	}
	c.Node.ID = host
}

// nodeID is the pattern of node.id.
var nodeID = regexp.MustCompile("^[A-Za-z0-9._-]{1,100}$")

// SpoolDir creates and returns the directory for files that wait for their upload to object
// storage.
func (c *Config) SpoolDir() (string, error) {
	return c.SpoolPath(), os.MkdirAll(c.SpoolPath(), 0o755)
}

// SpoolPath returns the directory of SpoolDir without creating it.
func (c *Config) SpoolPath() string { return filepath.Join(c.Node.DataDir, "spool") }

// Modes of a node, as node.mode sets them. The third one, both, does what the two do.
const (
	ModeIngest   = "ingest"   // reads sources; recovers nothing
	ModeRecovery = "recovery" // recovers; reads no source
)

// Loaded returns the parsed files, for their warnings, the positions of keys and the effective configuration.
func (c *Config) Loaded() *config.Loaded { return c.loaded }

// Given reports whether the files set the key at path.
func (c *Config) Given(path string) bool { return c.file.Given(path) }
