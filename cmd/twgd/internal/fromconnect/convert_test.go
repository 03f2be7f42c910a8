package fromconnect

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
)

var update = flag.Bool("update", false, "rewrite the expected configurations")

func samples(t testing.TB) (files []File) {
	names, _ := filepath.Glob("testdata/*.[jp]*")
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, File{name, data})
	}
	if len(files) == 0 {
		t.Fatal("no samples")
	}
	return files
}

func convert(t *testing.T, f File, o Options) string {
	t.Helper()
	r, err := Convert(f, o)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(r.Config, "hunter2") {
		t.Errorf("the output has a secret:\n%s", r.Config)
	}
	return r.Config
}

func TestSamples(t *testing.T) {
	for _, f := range samples(t) {
		got, expected := convert(t, f, Options{}), strings.TrimSuffix(f.Name, filepath.Ext(f.Name))+".yaml"
		if *update {
			os.WriteFile(expected, []byte(got), 0o644)
		}
		if want, _ := os.ReadFile(expected); got != string(want) {
			t.Errorf("%s differs from:\n%s", expected, got)
		}
		windows, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(string(f.Data), "\n", "\r\n"))
		for _, text := range []string{windows, "\ufeff" + string(f.Data)} {
			if convert(t, File{f.Name, []byte(text)}, Options{}) != got {
				t.Errorf("%s: the encoding changes the result", f.Name)
			}
		}
	}
}

// A setting must be named in a note or affect the output, unless it only confirms other settings.
func TestNoSettingIsDroppedSilently(t *testing.T) {
	confirming := []string{"errors.tolerance", "value.converter.basic.auth.credentials.source", "consumer.override.ssl.truststore.password",
		"insert.mode"}
	for _, f := range samples(t) {
		connectors, _ := f.connectors()
		result := func(p properties) string {
			v := &conversion{names: map[string]bool{}, Result: Result{Samples: map[string]string{}}}
			c := v.newConnector(p)
			c.convert()
			v.add(c)
			text, _ := v.render()
			return text
		}
		for _, p := range connectors {
			for key := range p {
				without := maps.Clone(p)
				delete(without, key)
				if whole := result(p); result(without) == whole && !slices.Contains(confirming, key) &&
					!strings.Contains(whole, " "+key+":") && !strings.Contains(whole, "the whole connector") {
					t.Errorf("%s: %s has no effect and is not listed", f.Name, key)
				}
			}
		}
	}
}

const minimal = "name=a\nconnector.class=JdbcSink\ntopics=t\nconnection.url=jdbc:postgresql://h/d\n"

func TestWorker(t *testing.T) {
	worker := &File{"worker", []byte("bootstrap.servers=k:1\nconsumer.client.rack=r\nconsumer.ssl.key.password=hunter2\noffset.storage.topic=o\n" +
		"value.converter=JsonConverter\nvalue.converter.schemas.enable=false\n")}
	for own, want := range map[string][]string{
		"":                                  {"['k:1']", "rack: r", "others: infer\n        infer_times: text\n        connector: jdbc\n    sinks", "consumer.ssl.key.password (worker)", "offset.storage.topic (worker)"},
		"value.converter=JsonConverter":     {"unwrap: connect"},
		"consumer.override.client.rack=own": {"rack: own"},
	} {
		got := convert(t, File{"f", []byte(minimal + own)}, Options{Worker: worker})
		for _, text := range want {
			if !strings.Contains(got, text) {
				t.Errorf("with %q, %q is missing:\n%s", own, text, got)
			}
		}
	}
}

func TestDifferencesAreExplained(t *testing.T) {
	const debezium = "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector\n"
	const protobuf = "value.converter=ProtobufConverter\nvalue.converter.schema.registry.url=http://r"
	for own, want := range map[string]string{
		debezium:            "for flattened events",
		debezium + protobuf: "cannot unwrap change events in Protobuf",
	} {
		if got := convert(t, File{"f", []byte(minimal + own)}, Options{}); !strings.Contains(got, want) {
			t.Errorf("with %q, %q is missing:\n%s", own, want, got)
		}
	}
}

func TestConnectorsDoNotShareVariables(t *testing.T) {
	const rest = `"connector.class": "JdbcSink", "topics": "t", "connection.url": "${vault:db:url}"}`
	got := convert(t, File{"f", []byte(`[{"name": "a-b", ` + rest + `, {"name": "a_b", ` + rest + `]`)}, Options{})
	if strings.Count(got, "${A_B_DSN}") != 1 || strings.Count(got, "${A_B_2_DSN}") != 1 || !strings.Contains(got, "group: connect-a_b\n") {
		t.Error(got)
	}
}

func TestProperties(t *testing.T) {
	p, err := parseProperties("f", "! c\\\n a.a\\ b\\:c = x\\\\\nb.b \\\n  \\u00e9\\ud83d\\ude00\\t#\\\n\nc.c:1\nc.c=2=3 \nd.d\\")
	want := properties{"a.a b:c": {`x\`, "line 2"}, "b.b": {"é😀\t#", "b.b"}, "c.c": {"2=3", "c.c"}, "d.d": {"", "line 8"}}
	if err != nil || !maps.Equal(p, want) {
		t.Errorf("got %q, %v", p, err)
	}
}

func TestMisplacedSecretsAreNotPrinted(t *testing.T) {
	for _, line := range []string{"hunter2", "hunter2==", "hunter2.x", "connection.url=jdbc:postgresql://h/d?user=u?password=hunter2",
		"connection.url=jdbc:postgresql://h/d?password=a&hunter2", "value.converter.schema.registry.url=https://r/?key=hunter2"} {
		convert(t, File{"f", []byte(minimal + line)}, Options{})
	}
}

func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "the file is empty",
		`connector.class="JdbcSink"`:             "remove the quotes",
		minimal + `name=a\tb`:                    "name: contains a control character",
		"a.b=c":                                  "no connector.class found",
		`["a", "b"]`:                             "no connector.class found",
		`{"error_code": 404, "message": "x"}`:    "no connector.class found",
		"{\n  \"a\": hunter2}":                   "f:2:8: invalid JSON",
		`{"connector.class": "x", "topics": []}`: "topics: expected a string",
		"\x00\x01":                               "not a text file",
		strings.Repeat("#", MaxSize+1):           "larger than 4 MiB",
		minimal + `a=C:\users`:                   `f:5: \u needs`,
		minimal + "connector.class=HdfsSink":     "connector.class: only",
		minimal + "topics.regex=a":               "either topics or topics.regex",
		minimal + "topics=\ntopics.regex=(?!a)":  "topics.regex: not a valid RE2",
		minimal + "batch.size=many":              "batch.size: expected a whole number",
		minimal + "insert.mode=merge":            "insert.mode: expected one of insert, upsert",
		minimal + "topics=${env:T}":              "topics: the value comes from a config provider",
		minimal + "connection.url=jdbc:mysql://h/d?password=hunter2":       "no other database",
		minimal + "connection.url=jdbc:postgresql://u:hunter2@h/d":         "connection.url: expected",
		minimal + "connection.url=jdbc:postgresql://h/d&password=hunter2":  "connection.url: expected",
		minimal + "connector.class=IcebergSink\niceberg.catalog.type=hive": "the uri http://HOST:PORT/iceberg",
	} {
		if _, err := Convert(File{"f", []byte(text)}, Options{}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.200q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzConvert(f *testing.F) {
	for _, file := range samples(f) {
		f.Add(file.Data)
	}
	const secret = "fuzzed-inputs-never-contain-this"
	worker := &File{"worker", []byte("bootstrap.servers=k:1\nconsumer.sasl.jaas.config=M required password=\"" + secret + "\";\n" +
		"value.converter.basic.auth.user.info=u:" + secret + "\nvalue.converter.bearer.auth.token=" + secret)}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Convert(File{"f", data}, Options{Worker: worker})
		if err != nil {
			return
		}
		var parsed struct {
			Version             int
			Registries, Streams []map[string]any
		}
		d := yaml.NewDecoder(strings.NewReader(r.Config))
		d.KnownFields(true)
		if err := d.Decode(&parsed); err != nil || len(parsed.Streams) == 0 || strings.Contains(r.Config, secret) {
			t.Errorf("%v:\n%s", err, r.Config)
		}
	})
}
