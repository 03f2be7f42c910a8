package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/tlsfiles"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/schema/apicurio"
	"github.com/stream-arrow/twgd/pipeline/schema/confluent"
	"github.com/stream-arrow/twgd/pipeline/schema/glue"
	flightsink "github.com/stream-arrow/twgd/sinks/flight"
	"github.com/stream-arrow/twgd/sinks/iceberg"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/postgres"
	"github.com/stream-arrow/twgd/sinks/zerobus"
	"github.com/stream-arrow/twgd/sources/amqp"
	"github.com/stream-arrow/twgd/sources/deltasharing"
	filesource "github.com/stream-arrow/twgd/sources/files"
	"github.com/stream-arrow/twgd/sources/flight"
	"github.com/stream-arrow/twgd/sources/httppush"
	icebergsource "github.com/stream-arrow/twgd/sources/iceberg"
	"github.com/stream-arrow/twgd/sources/kafka"
	"github.com/stream-arrow/twgd/sources/pulsar"
	"github.com/stream-arrow/twgd/sources/rabbitmq"
	"github.com/stream-arrow/twgd/sources/rest"
	"github.com/stream-arrow/twgd/sources/websocket"
)

// Config is a whole configuration file, checked and with every default filled in. It does not
// change after loading.
type Config struct {
	Node       Node                    `yaml:"node" doc:"Settings of this process."`
	Cluster    cluster.Config          `yaml:"cluster" doc:"Cluster membership."`
	Registries []schema.RegistryConfig `yaml:"registries" doc:"Schema registries for streams[].decode. Schemas in use are copied to raw."`
	Streams    []pipeline.Config       `yaml:"streams" doc:"Streams to run. May be empty if cluster.size is above 0."`

	loaded *config.Loaded
}

// Node describes the process.
type Node struct {
	ID            string          `yaml:"id" auto:"the host name" pattern:"^[A-Za-z0-9._-]{1,100}$" form:"up to 100 letters, digits, dots, hyphens and underscores" example:"node-1" doc:"Node name, used in file names, logs and status."`
	DataDir       string          `yaml:"data_dir" default:"/var/lib/twgd" pattern:"." form:"a directory" doc:"Directory for the node's lock, socket and state."`
	Mode          string          `yaml:"mode" default:"both" enum:"ingest|both|recovery" doc:"ingest reads sources and writes sinks; both also recovers sink backlogs for the cluster; recovery does only that and requires a cluster."`
	HTTP          config.Address  `yaml:"http" default:"127.0.0.1:7480" doc:"Address of /live, /ready, /metrics, /status and the status page."`
	HTTPTLS       HTTPTLS         `yaml:"http_tls" doc:"TLS for node.http. Certificates are reloaded without a restart."`
	HTTPPassword  config.Secret   `yaml:"http_password" default:"" secret:"true" empty:"refused" example:"#${file:/etc/twgd/http_password}" doc:"Password for HTTP basic authentication, with any user name. Without it, /live and /ready respond but omit details."`
	MemoryLimit   config.Size     `yaml:"memory_limit" default:"0B" example:"#512MiB" doc:"Memory of the process; budgets and queues are scaled down to fit. The cgroup's limit or GOMEMLIMIT applies if it is lower, or if this is 0B."`
	Flow          Flow            `yaml:"flow" doc:"Thresholds of flow control."`
	ShutdownGrace config.Duration `yaml:"shutdown_grace" default:"25s" min:"1s" max:"1h" doc:"Graceful shutdown timeout."`
	Webhook       config.Secret   `yaml:"webhook" default:"" secret:"true" empty:"allowed" pattern:"^(https?://.+)?$" form:"a URL" example:"#${file:/etc/twgd/webhook}" doc:"URL that receives each event as an HTTP POST."`
	WebhookFormat string          `yaml:"webhook_format" default:"text" enum:"text|adaptive_card" doc:"Body of webhook requests. text sends {\"text\": …, \"event\": {…}} for Slack, Mattermost and custom receivers; adaptive_card is for Microsoft Teams workflows."`
	Traces        Traces          `yaml:"traces" doc:"OpenTelemetry spans, from raw to each sink, for records with a sampled traceparent header."`
	Log           Log             `yaml:"log" doc:"Logging."`
	Ordinal       cluster.Ordinal `yaml:"ordinal" default:"auto" doc:"Node number; the lowest become voters. auto uses the trailing number of node.id, if any. Recovery nodes have none."`
}

// HTTPTLS names the certificate of node.http.
type HTTPTLS struct {
	CertFile string `yaml:"cert_file" default:"" example:"#/etc/twgd/http.crt" doc:"PEM certificate chain. If empty, plain HTTP is served."`
	KeyFile  string `yaml:"key_file" default:"" example:"#/etc/twgd/http.key" doc:"PEM private key."`
}

func (t HTTPTLS) files() tlsfiles.Files { return tlsfiles.Files{Cert: t.CertFile, Key: t.KeyFile} }

// Traces says where spans go.
type Traces struct {
	To    config.Secret `yaml:"to" default:"" secret:"true" empty:"allowed" pattern:"^(https?://.+)?$" form:"a URL" example:"#http://localhost:4318" doc:"OTLP/HTTP collector. If empty, tracing is off."`
	Share float64       `yaml:"share" default:"1" min:"0" max:"1" doc:"Fraction of sampled traces to continue."`
}

// notes returns advice on a valid configuration: who can read what node.http shows.
func (n *Node) notes() []string {
	switch {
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
	Level  string `yaml:"level" default:"info" enum:"debug|info|warn|error" doc:"Minimum log level."`
	Format string `yaml:"format" default:"text" enum:"text|json" doc:"Log format."`
}

// fileFormat lists the kinds of sources, sinks and registries. A new kind is a package and a line here.
var fileFormat = config.Format{
	File: new(Config),
	Kinds: map[string][]config.Kind{
		"source": {
			{Name: "kafka", Doc: "Apache Kafka or a compatible broker.", New: func() any { return new(kafka.Config) }},
			{Name: "http", Doc: "JSON, CloudEvents or Arrow in HTTP POST requests.", New: func() any { return new(httppush.Config) }},
			{Name: "flight", Doc: "Arrow Flight uploads, or a download from a Flight server.", New: func() any { return new(flight.Config) }},
			{Name: "files", Doc: "NDJSON, CSV, Parquet, Avro or Arrow files in a directory or a bucket.", New: func() any { return new(filesource.Config) }},
			{Name: "pulsar", Doc: "Apache Pulsar.", New: func() any { return new(pulsar.Config) }},
			{Name: "rabbitmq", Doc: "A RabbitMQ queue (AMQP 0.9.1).", New: func() any { return new(rabbitmq.Config) }},
			{Name: "amqp", Doc: "A queue of an AMQP 1.0 broker, such as ActiveMQ Artemis.", New: func() any { return new(amqp.Config) }},
			{Name: "iceberg", Doc: "An Apache Iceberg table in a REST catalog.", New: func() any { return new(icebergsource.Config) }},
			{Name: "delta_sharing", Doc: "A table on a Delta Sharing server.", New: func() any { return new(deltasharing.Config) }},
			{Name: "rest", Doc: "Pages of a JSON API, by polling.", New: func() any { return new(rest.Config) }},
			{Name: "websocket", Doc: "A WebSocket feed.", New: func() any { return new(websocket.Config) }},
		},
		"sink": {
			{Name: "parquet", Doc: "Parquet files in a directory or a bucket.", New: func() any { return new(parquet.Config) }},
			{Name: "postgres", Doc: "A PostgreSQL table.", New: func() any { return new(postgres.Config) }},
			{Name: "iceberg", Doc: "An Apache Iceberg table in a REST catalog.", New: func() any { return new(iceberg.Config) }},
			{Name: "kafka", Doc: "A Kafka topic.", New: func() any { return new(kafkasink.Config) }},
			{Name: "flight", Doc: "Uploads to an Arrow Flight server.", New: func() any { return new(flightsink.Config) }},
			{Name: "zerobus", Doc: "A Delta table, through Databricks Zerobus Ingest.", New: func() any { return new(zerobus.Config) }},
		},
		"quarantine": {
			{Name: "kafka", Doc: "A Kafka topic that also receives the rejected records.", New: func() any { return new(kafkasink.Config) }},
		},
		"registry": {
			{Name: "confluent", Doc: "Confluent Schema Registry or a compatible registry.", New: func() any { return new(confluent.Config) }},
			{Name: "glue", Doc: "AWS Glue Schema Registry.", New: func() any { return new(glue.Config) }},
			{Name: "apicurio", Doc: "Apicurio Registry, for records of its own serializers.", New: func() any { return new(apicurio.Config) }},
		},
	},
	Location: objstore.Check,
	Binary:   []string{"cluster.secret"}, // nodes of every release must derive the same keys from it
}

// peer holds command-line options of a node that joins a cluster. They count as if the file had
// them.
type peer struct {
	address string // of a node, host:port; added to cluster.join
	secret  string // replaces cluster.secret, unless empty
}

// readConfig parses and checks the files of a configuration.
func readConfig(f config.Format, files []config.Text, env func(string) (string, bool), j peer) (*Config, error) {
	c := new(Config)
	loaded, err := f.Load(files, env, c, func(d *config.File) {
		if j.address != "" {
			c.Cluster.Join = append(c.Cluster.Join, j.address)
		}
		if j.secret != "" {
			c.Cluster.Secret = config.Secret(j.secret)
			d.Secret(j.secret)
		}
		c.complete(d)
		c.check(d)
	})
	if err != nil {
		return nil, err
	}
	c.loaded = loaded
	return c, nil
}

// complete fills in the defaults that depend on other keys. A required key that is missing has been
// reported by now.
func (c *Config) complete(d *config.File) {
	if !d.Given("node.id") {
		c.completeID(d)
	}
	c.Cluster.Complete(d)
	for i := range c.Streams {
		path := fmt.Sprintf("streams[%d]", i)
		c.Streams[i].Complete(d, path, c.Node.DataDir)
		c.Streams[i].Decode.Complete(d, path+".decode", c.Registries)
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

// loadConfig reads and checks a configuration: a file, or all files of a directory.
func loadConfig(path string) (*Config, error) { return loadJoining(path, peer{}) }

// loadJoining reads and checks the configuration of a node that joins a cluster.
func loadJoining(path string, j peer) (*Config, error) {
	files, err := readFiles(path)
	if err != nil {
		return nil, err
	}
	cfg, err := readConfig(fileFormat, files, os.LookupEnv, j)
	return cfg, fail(exitUsage, err)
}

// loadNode reads the section node of a configuration, without its secrets.
func loadNode(path string) (*Node, error) {
	files, err := readFiles(path)
	if err != nil {
		return nil, err
	}
	c, f := new(Config), fileFormat
	f.Only = "node"
	_, err = f.Load(files, os.LookupEnv, c, func(d *config.File) {
		if !d.Given("node.id") {
			c.completeID(d)
		}
	})
	return &c.Node, fail(exitUsage, err)
}

// readFiles reads a configuration file, or the YAML files of a directory in the order of their names.
func readFiles(path string) (files []config.Text, err error) {
	if path == "" {
		return nil, fail(exitUsage, fmt.Errorf("no configuration file: pass -c FILE, or create one with `twgd config example`"))
	}
	names := []string{path}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if names, err = yamlIn(path); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fail(exitUsage, fmt.Errorf("reading the configuration: %w; `twgd config example` prints one", err))
		}
		if err != nil {
			return nil, fail(exitUsage, fmt.Errorf("reading the configuration: %w", err))
		}
		files = append(files, config.Text{Name: name, Data: data})
	}
	return files, nil
}

// yamlIn lists the YAML files of a directory. It leaves out hidden ones, which editors make and in
// which a ConfigMap keeps its versions.
func yamlIn(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fail(exitUsage, fmt.Errorf("reading the configuration: %w", err))
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !strings.HasPrefix(e.Name(), ".") && (ext == ".yaml" || ext == ".yml") {
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	if len(names) == 0 {
		return nil, fail(exitUsage, fmt.Errorf("reading the configuration: no *.yaml files in %s", dir))
	}
	return names, nil
}

// spoolDir creates and returns the directory for files that wait for their upload to object
// storage.
func spoolDir(cfg *Config) (string, error) {
	dir := filepath.Join(cfg.Node.DataDir, "spool")
	return dir, os.MkdirAll(dir, 0o755)
}

// check finds mistakes that involve several keys.
func (c *Config) check(d *config.File) {
	c.Node.HTTPTLS.files().Check(func(key, _, problem string) { d.Problem("node.http_"+key, config.Problem{Text: problem}) })
	c.Node.checkFlow(d)
	c.Cluster.Check(d)
	c.checkMode(d)
	c.checkStreams(d)
	c.checkKafkaLoops(d)
	c.checkQuarantineMetadata(d)
	if c.Cluster.Size != 0 {
		c.checkListeners(d)
		c.checkRaw(d)
	}
	places := map[string]string{}
	if b := c.Cluster.Backup.To; b != "" && c.Cluster.Name != "" && c.Cluster.Size != 0 {
		places[b.Below(c.Cluster.Name).Place()] = "cluster.backup.to"
	}
	schema.CheckRegistries(d, c.Registries)
	pipeline.CheckStreams(d, c.Streams, c.Cluster.Size > 0, places)
}

// checkMode refuses mode recovery without a cluster, and on stores that other nodes cannot share.
func (c *Config) checkMode(d *config.File) {
	if c.Node.Mode != "recovery" {
		return
	}
	if c.Cluster.Size == 0 {
		d.Problem("node.mode", config.Problem{Text: "recovery mode requires a cluster, and cluster.size is 0", Found: config.Quote("recovery"), Allowed: `with size 0: ingest, both`})
	}
	for i := range c.Streams {
		if c.Streams[i].Sole() {
			d.Problem(fmt.Sprintf("streams[%d].state", i), config.Problem{Text: "a recovery node backfills from raw, and this stream has none; remove the stream from this node's configuration"})
		}
	}
	pipeline.CheckShared(d, c.Streams, "a recovery node reads the raw data of other nodes")
}

// checkStreams refuses a node without streams and without a cluster, which would have nothing to
// do.
func (c *Config) checkStreams(d *config.File) {
	if len(c.Streams) > 0 || c.Cluster.Size != 0 || d.Noted("") {
		return
	}
	what := "missing required key"
	if d.Given("streams") {
		what = "list must not be empty"
	}
	d.Problem("streams", config.Problem{Text: what + ": add a stream, or set cluster.size above 0"})
}

// checkListeners finds listeners that use the same port.
func (c *Config) checkListeners(d *config.File) {
	all := []struct {
		path string
		at   config.Address
	}{{"node.http", c.Node.HTTP}, {"cluster.listen", c.Cluster.Listen}, {"cluster.gossip", c.Cluster.Gossip}}
	for i, a := range all {
		for _, b := range all[:i] {
			if meet(a.at, b.at) {
				d.Problem(a.path, config.Problem{Text: b.path + " already uses this address", Found: d.Shown(a.path, a.at.String())})
			}
		}
	}
}

// meet reports whether two addresses overlap. Port 0 never does: the system picks a free one.
func meet(a, b config.Address) bool {
	ha, pa, _ := net.SplitHostPort(a.String())
	hb, pb, _ := net.SplitHostPort(b.String())
	every := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return pa == pb && strings.Trim(pa, "0") != "" && (ha == hb || every(ha) || every(hb))
}

// checkRaw refuses a cluster of several nodes whose raw stores are not shared.
func (c *Config) checkRaw(d *config.File) {
	if c.Cluster.Peers() {
		pipeline.CheckShared(d, c.Streams, "nodes of a cluster read each other's raw data")
		pipeline.CheckApart(d, c.Streams)
	}
}
