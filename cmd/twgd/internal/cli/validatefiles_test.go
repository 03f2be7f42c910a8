package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline/schema/confluent"
)

func TestValidateReadsTheSchemaFile(t *testing.T) {
	l := newLab(t)
	schema := filepath.Join(l.dir, "visit.avsc")
	file := l.decoding("one", `{format: avro, schema: "file://`+schema+`", columns: {town: text}}`, "")
	l.wants(exit.Failed, []string{"no such file"}, "validate", "-c", file)
	for text, want := range map[string]string{"{\n\"type\": \"int\",\n}": "line 3", "\xff\xfe{\x00}\x00": "UTF-16", "{\n\"doc\": \"\xf6\"}": "visit.avsc:2:9"} {
		l.must(os.WriteFile(schema, []byte(text), 0o644))
		l.wants(exit.Failed, []string{want}, "validate", "-c", file)
	}
	l.must(os.WriteFile(schema, []byte("\ufeff"+visitSchema), 0o644))
	l.wants(exit.Done, []string{"declared column town is not a top-level field"}, "validate", "-c", file)
}

func TestSecretFiles(t *testing.T) {
	l := newLab(t)
	secret := filepath.Join(l.dir, "password")
	file := l.decoding("one", "{registry: main}", `registries: [{name: main, confluent: {urls: ["http://127.0.0.1:1"], user: u, password: "${file:`+secret+`}"}}]`)
	l.must(os.WriteFile(secret, []byte("\ufeffs3cr3t\r\n"), 0o600))
	cfg, err := standard.loadConfig(file)
	l.must(err)
	if got := cfg.Registries[0].Options.(*confluent.Config).Password; got != "s3cr3t" || len(cfg.Loaded().Warnings) > 0 {
		t.Errorf("password %q, warnings %q", string(got), cfg.Loaded().Warnings)
	}
	l.must(os.WriteFile(secret, []byte("s3cr3t\n\n"), 0o600))
	if out := l.wants(exit.Done, []string{"confluent.password starts or ends with white space"}, "validate", "-c", file); strings.Contains(out, "s3cr3t") {
		t.Errorf("the secret is printed: %s", out)
	}
	l.must(os.WriteFile(secret, []byte("\xff\xfes\x003\x00"), 0o600))
	l.wants(exit.Usage, []string{"UTF-16"}, "validate", "-c", file)
}

func TestColumnOptions(t *testing.T) {
	l := newLab(t)
	const columns = `{format: json, columns: {at: timestamp, price: "decimal(9,2)"}, column_options: `
	l.wants(exit.Usage, []string{"at.zone: unknown time zone", "price.epoch: applies only to", "did you mean price"},
		"validate", "-c", l.decoding("bad", columns+`{at: {zone: Paris}, price: {epoch: s}, prize: {}}}`, ""))
	tests := filepath.Join(l.dir, "options_test.yaml")
	l.must(os.WriteFile(tests, []byte(`tests:
  - name: options
    records:
      - {value: {at: 1772357400000, price: 0.30000000000000004}, row: {at: "2026-03-01T09:30:00Z", price: 0.30}}
      - {value: {at: "2026-03-01 10:30", price: ""}, row: {at: "2026-03-01T09:30:00Z"}}
`), 0o644))
	l.wants(exit.Done, nil, "test", tests, "-c", l.decoding("good", columns+`{at: {epoch: ms, zone: Europe/Paris}, price: {round: nearest, empty_as_null: true}}}`, ""))
}
