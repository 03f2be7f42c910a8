package nodeconfig

import (
	"fmt"
	"net"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta"
	filesink "github.com/stream-arrow/twgd/sinks/files"
	flightsink "github.com/stream-arrow/twgd/sinks/flight"
	"github.com/stream-arrow/twgd/sinks/iceberg"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/postgres"
	pulsarsink "github.com/stream-arrow/twgd/sinks/pulsar"
	"github.com/stream-arrow/twgd/sinks/zerobus"
)

// check finds mistakes that involve several keys.
func (c *Config) check(d *config.File) {
	c.Node.HTTPTLS.Files().Check(func(key, _, problem string) { d.Problem("node.http_"+key, config.Problem{Text: problem}) })
	c.Node.checkFlow(d)
	c.Cluster.Check(d)
	c.checkMode(d)
	c.checkStreams(d)
	c.checkKafkaLoops(d)
	c.checkKafkaSinks(d)
	c.checkPulsarLoops(d)
	c.checkQuarantineMetadata(d)
	c.checkDeltaFolders(d)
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

// checkQuarantineMetadata refuses metadata: key for a quarantine topic, which needs its headers.
func (c *Config) checkQuarantineMetadata(d *config.File) {
	for i := range c.Streams {
		if q := &c.Streams[i].Quarantine; MetadataOf(q.Options) == "key" {
			d.Problem(fmt.Sprintf("streams[%d].quarantine.%s.metadata", i, q.Kind), config.Problem{
				Text: "the quarantine publishes whole records, with the reason in their headers; remove this option, and restrict access to the topic"})
		}
	}
}

// MetadataOf returns the option metadata of a sink, or "" if it has none.
func MetadataOf(options sinks.Config) string {
	switch c := options.(type) {
	case *parquet.Config:
		return c.Metadata
	case *filesink.Config:
		return c.Metadata
	case *postgres.Config:
		return c.Metadata
	case *iceberg.Config:
		return c.Metadata
	case *delta.Config:
		return c.Metadata
	case *kafkasink.Config:
		return c.Metadata
	case *pulsarsink.Config:
		return c.Metadata
	case *flightsink.Config:
		return c.Metadata
	case *zerobus.Config:
		return c.Metadata
	}
	return ""
}
