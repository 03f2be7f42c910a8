package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

// refusing is a schema loader that loads nothing. Otherwise a $ref could read any file of the
// machine.
type refusing struct{}

func (refusing) Load(url string) (any, error) { return nil, errors.New("not read: " + url) }

func compiled(t *testing.T) *jsonschema.Schema {
	t.Helper()
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(testFormat().Schema()))
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	c.UseLoader(refusing{})
	if err := c.AddResource("twgd.json", doc); err != nil {
		t.Fatal(err)
	}
	s, err := c.Compile("twgd.json")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// asJSONValue converts a YAML file to JSON values.
func asJSONValue(t *testing.T, text []byte) any {
	t.Helper()
	var v any
	if err := yaml.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	out, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestSchemaAcceptsWhatLoads(t *testing.T) {
	s := compiled(t)
	f := func(name string, text []byte) {
		t.Helper()
		if _, err := loadText(testFormat(), text, name); err != nil {
			t.Errorf("%s does not load: %v", name, err)
		}
		if err := s.Validate(asJSONValue(t, text)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("the example", testFormat().Example())
	f("minimal", []byte(minimal(t)))
	f("shown", mustLoad(t, minimal(t)).Loaded().Show())
	f("expansions", []byte(strings.NewReplacer("n1", `"${NODE}"`, "[orders]", `["${NODE}"]`).Replace(minimal(t))))
	for _, name := range []string{"three", "whole"} {
		data, err := os.ReadFile(filepath.Join("testdata", name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		f(name, data)
	}
	f("nothing given", []byte(strings.Replace(minimal(t), "node: {id: n1}", "node:\ncluster:", 1)))
}

func TestSchemaRefusesBadFiles(t *testing.T) {
	s := compiled(t)
	for _, name := range []string{"typos", "missing", "later", "listed", "clusterkeys"} {
		data, err := os.ReadFile(filepath.Join("testdata", name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		if s.Validate(asJSONValue(t, data)) == nil {
			t.Errorf("%s.yaml is accepted", name)
		}
	}
	f := func(old, now string) {
		t.Helper()
		text := strings.Replace(minimal(t), old, now, 1)
		if text == minimal(t) {
			t.Fatalf("%q is not in the minimal file", old)
		}
		if s.Validate(asJSONValue(t, []byte(text))) == nil {
			t.Errorf("%q is accepted in place of %q", now, old)
		}
		if _, err := loadText(testFormat(), []byte(text), "t.yaml"); err == nil {
			t.Errorf("%q loads in place of %q", now, old)
		}
	}
	f("id: n1", "id: a/b")
	f("id: n1", "http: 80")
	f("id: n1", "shutdown_grace: 5")
	f("id: n1", "mode: recover")
	f("id: n1", "ordinal: -1")
	f("node:", "cluster: {voter_budget: 2}\nnode:")
	f("node:", "cluster: {found_after: 15}\nnode:")
	f("id: n1", "log: {level: 1}")
	f("id: n1", "log: []")
	f("name: orders", "name: Orders")
	f("[localhost:9092]", "[]")
	f("[localhost:9092]", "localhost:9092")
	f("[localhost:9092]", "[localhost]")
	f("group: g", "group: g, tls: {enabled: 1}")
	f("group: g", "partitions: {a: 1}")
	f("file:///var/lib/twgd/raw", "/var/lib/twgd/raw")
	f("{to: ", "{flush: {records: 0}, to: ")
	f("    raw: {to: file:///var/lib/twgd/raw}", "")
	f("    raw:", "    sinks: [{name: a}]\n    raw:")
	f("    raw:", "    sinks: [{name: a, parquet: {}}]\n    raw:")
	f("    raw:", "    sinks: [{name: a, parquet: {to: 'file:///a'}, postgres: {dsn: 'a=b', table: t}}]\n    raw:")
	f("node:", "extra: 1\nnode:")
}

// TestEveryKeyIsInTheSchema compares the schema with the fields of the structs, the example and the
// reference.
func TestEveryKeyIsInTheSchema(t *testing.T) {
	var schema any
	if err := json.Unmarshal(testFormat().Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	example, reference := string(testFormat().Example()), string(testFormat().Reference())
	keys := 0
	var walk func(t reflect.Type, at any, path string)
	key := func(f reflect.StructField, name, doc string, at any, path string) {
		keys++
		if doc == "" {
			t.Errorf("%s.%s has no doc", path, name)
		}
		property := below(below(at, "properties"), name)
		if property == nil {
			t.Errorf("%s.%s is not in the schema", path, name)
		}
		section := strings.Contains(strings.ReplaceAll(reference, "[]", ""), "## `"+strings.TrimPrefix(path+"."+name, ".")+"`")
		// The example has the options of only the first kind of source.
		abridged := strings.HasPrefix(path, ".streams.source.") && !strings.HasPrefix(path, ".streams.source.kafka")
		if !abridged && !strings.Contains(example, name+":") || !section && !strings.Contains(reference, "| `"+name+"` |") {
			t.Errorf("%s.%s is not in the example, or not in the reference", path, name)
		}
		walk(f.Type, property, path+"."+name)
	}
	walk = func(v reflect.Type, at any, path string) {
		for v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
			at, v = below(at, "items", "additionalProperties"), v.Elem()
		}
		for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
			f := v.Field(i)
			for _, k := range standard.Format.Kinds[f.Tag.Get("choice")] {
				key(reflect.StructField{Type: reflect.TypeOf(k.New()).Elem()}, k.Name, k.Doc, at, path)
			}
			if name := f.Tag.Get("yaml"); name != "" {
				key(f, name, f.Tag.Get("doc"), at, path)
			}
		}
	}
	walk(reflect.TypeFor[nodeconfig.Config](), schema, "")
	if keys < 70 {
		t.Errorf("only %d keys are found", keys)
	}
}

// below returns the first of the keys that an object has.
func below(v any, keys ...string) any {
	m, _ := v.(map[string]any)
	for _, k := range keys {
		if m[k] != nil {
			return m[k]
		}
	}
	return nil
}

// TestShowLoads loads the output of `config show` for a configuration with every key, and shows it
// again.
func TestShowLoads(t *testing.T) {
	parts := testFormat()
	cfg, err := loadText(testFormat(), parts.Example(), "example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	shown := cfg.Loaded().Show()
	if strings.Contains(string(shown), "postgres://") || !strings.Contains(string(shown), "dsn: (hidden)") {
		t.Errorf("the DSN is shown:\n%s", shown)
	}
	again, err := loadText(testFormat(), []byte(strings.Replace(string(shown), "(hidden)", "a=b", 1)), "shown.yaml")
	if err != nil {
		t.Fatalf("%v\n%s", err, shown)
	}
	if got := again.Loaded().Show(); !bytes.Equal(got, shown) {
		t.Errorf("got\n%s\nwant\n%s", got, shown)
	}
}

// TestShowHidesWhatComesFromFiles: values from files are hidden, also if another value is made from
// them.
func TestShowHidesWhatComesFromFiles(t *testing.T) {
	cfg := mustLoad(t, `
node: {id: n1, data_dir: "/x/${file:/secret}"}
streams:
  - name: orders
    source: {kafka: {brokers: [localhost:9092], topics: ["${file:/secret}"], group: "a $${x} b"}}
    raw: {to: file:///var/lib/twgd/raw}
`)
	shown := string(cfg.Loaded().Show())
	if strings.Contains(shown, canary) {
		t.Errorf("a secret is shown:\n%s", shown)
	}
	if !strings.Contains(shown, `group: a $${x} b`) {
		t.Errorf("a literal ${ does not read back:\n%s", shown)
	}
}
