// Package fromconnect converts the configuration of Kafka Connect's JDBC, S3 and Iceberg sink connectors, and of
// Debezium's Postgres source, to that of twgd. Each setting is either converted or named in a Note. It does no I/O, and never
// outputs a secret.
package fromconnect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Options supply what a connector's configuration lacks.
type Options struct {
	Worker  *File    // the worker's properties; may be nil
	Brokers []string // replaces bootstrap.servers
	Raw     string   // raw.to; if empty, a local directory
}

// Result is a configuration and what its user must know.
type Result struct {
	Config string `json:"config"` // YAML, with the notes as comments
	Notes  []Note `json:"notes"`
	// Samples has a valid stand-in for each environment variable that Config needs.
	Samples map[string]string `json:"-"`
}

// Note is a remark on a setting.
type Note struct {
	Kind      string `json:"kind"`
	Connector string `json:"connector,omitempty"`
	Setting   string `json:"setting"`
	Text      string `json:"text,omitempty"`
}

// Kinds of notes.
const (
	Unsupported = "unsupported" // there is no equivalent, so twgd behaves differently
	Action      = "action"      // the user must supply or check something
	Unneeded    = "unneeded"    // it concerns only how Connect works
)

const supported = "only the S3 sinks of Confluent and Aiven, the JDBC sinks of Confluent, Aiven and Debezium, the Iceberg sink and Debezium's Postgres source can be converted"

const localRaw = "file:///var/lib/twgd/raw"

// conversion is the state that all connectors of a file share.
type conversion struct {
	Result
	options    Options
	worker     properties
	streams    []*tree
	registries []*tree
	names      map[string]bool
	hasSinks   bool // the file has a sink connector of a known class
}

// Convert returns a configuration with one stream for each connector in f.
func Convert(f File, o Options) (Result, error) {
	connectors, err := f.connectors()
	if err != nil {
		return Result{}, err
	}
	v := &conversion{options: o, names: map[string]bool{}, Result: Result{Notes: []Note{}, Samples: map[string]string{}}}
	if err := v.readWorker(); err != nil {
		return Result{}, err
	}
	v.hasSinks = slices.ContainsFunc(connectors, func(p properties) bool { return kindOf(p) != nil })
	for _, p := range connectors {
		c := v.newConnector(p)
		c.convert()
		if err := c.err(); err != nil && len(connectors) == 1 {
			return Result{}, fmt.Errorf("%s: %w", f.Name, err)
		}
		v.add(c)
	}
	if len(v.streams) == 0 {
		reasons := ""
		for _, n := range v.Notes {
			if n.Setting == wholeConnector {
				reasons += "\nfor " + n.Connector + ": " + n.Text
			}
		}
		return Result{}, fmt.Errorf("%s: no connector can be converted%s", f.Name, reasons)
	}
	if o.Raw == "" {
		v.Notes = append(v.Notes, Note{Kind: Action, Setting: "raw.to", Text: "twgd first stores every record here; a cluster needs a bucket (use --raw)"})
	}
	v.Config, err = v.render()
	return v.Result, err
}

func (v *conversion) readWorker() error {
	if v.options.Worker == nil {
		return nil
	}
	text, err := v.options.Worker.text()
	if err == nil {
		v.worker, err = parseProperties(v.options.Worker.Name, text)
	}
	if err == nil && v.worker["bootstrap.servers"].value == "" {
		return errors.New(v.options.Worker.Name + ": no bootstrap.servers found; --worker expects the properties file of a Connect worker")
	}
	for _, key := range slices.Sorted(maps.Keys(v.worker)) {
		if inheritedKey(key, nil) == "" {
			v.Notes = append(v.Notes, Note{Kind: Unneeded, Setting: v.worker[key].label + " (worker)"})
		}
	}
	return err
}

const consumer = "consumer.override."

// inheritedKey returns the connector's key for which a worker's key is the default, or "".
func inheritedKey(key string, own properties) string {
	if rest, ok := strings.CutPrefix(key, "consumer."); ok || key == "bootstrap.servers" {
		return consumer + rest
	}
	for _, converter := range []string{"key.converter", "value.converter"} {
		if strings.HasPrefix(key, converter) && own[converter].value == "" { // a connector with its own class inherits no options
			return key
		}
	}
	return ""
}

var notInName = regexp.MustCompile(`[^a-z0-9_-]+`)

func (v *conversion) newConnector(own properties) *connector {
	c := &connector{conversion: v, settings: maps.Clone(own), used: map[string]bool{}, stream: &tree{}, sink: &tree{}, sinkOptions: &tree{}}
	for _, key := range slices.Sorted(maps.Keys(v.worker)) { // consumer.bootstrap.servers follows bootstrap.servers
		if to := inheritedKey(key, own); to != "" && own[to].value == "" {
			c.settings[to] = property{v.worker[key].value, v.worker[key].label + " (worker)"}
		}
	}
	base := cmp.Or(strings.Trim(notInName.ReplaceAllString(strings.ToLower(c.get("name")), "-"), "-_"), "connector")
	base = base[:min(len(base), 80)]
	c.name = base
	// Environment variables are named after the stream, so a-b and a_b count as the same name.
	for n := 2; v.names[variableName(c.name)]; n++ {
		c.name = fmt.Sprint(base, "-", n)
	}
	v.names[variableName(c.name)] = true
	return c
}

func (c *connector) convert() {
	c.kind = kindOf(c.settings)
	switch {
	case !c.has("connector.class"):
		c.refusals = append(c.refusals, refusal{err: errNoConnector})
		return
	case strings.ContainsAny(c.get("connector.class"), `"'`):
		c.fail("connector.class", "remove the quotes, which are part of a property's value")
		return
	case isPostgresSource(c.settings) && c.hasSinks:
		c.fail("connector.class", "the converted sinks may still read its topics; to replace it, convert it alone")
		return
	case isPostgresSource(c.settings):
		c.convertPostgresSource()
		return
	case c.kind == nil:
		c.fail("connector.class", supported)
		return
	}
	c.screenSettings()
	c.stream.set("name", c.name)
	c.convertSource()
	c.stream.set("raw.to", cmp.Or(c.options.Raw, localRaw))
	c.convertTransforms()
	c.convertValue()
	c.sink.set("name", "")
	c.sink.set("name", sinkConverters[c.kind.family](c))
	c.checkDeletes()
	sinks, from := []*tree{c.sink}, c.writeTables()
	if len(c.routes) > 0 {
		sinks = c.routeSinks(from)
	}
	c.stream.set("sinks", sinks)
	c.convertErrors()
	c.noteUnused()
}

// wholeConnector is the setting of a note on a connector that was left out.
const wholeConnector = "the whole connector"

// add keeps a converted connector, or notes why it was left out.
func (v *conversion) add(c *connector) {
	for _, r := range c.refusals {
		v.Notes = append(v.Notes, Note{Unsupported, c.name, wholeConnector, r.err.Error()})
	}
	if len(c.refusals) > 0 {
		return
	}
	v.streams, v.registries, v.Notes = append(v.streams, c.stream), append(v.registries, c.ownRegistries...), append(v.Notes, c.notes...)
}
