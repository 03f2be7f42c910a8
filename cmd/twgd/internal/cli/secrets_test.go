package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCommandsRequireOnlyTheirCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "twgd.yaml")
	if err := os.WriteFile(file, []byte(`
node: {id: one, webhook: "${UNSET_HOOK}"}
cluster: {name: c, size: 1, secret: "${UNSET_CLUSTER}"}
registries: [{name: main, confluent: {urls: ["http://127.0.0.1:1"], token: "${UNSET_TOKEN}"}}]
streams:
  - name: a
    source: {kafka: {brokers: ["127.0.0.1:1"], topics: [a], group: a, sasl: {mechanism: PLAIN, username: "${UNSET_USER}", password: "${UNSET_SASL}"}}}
    raw: {to: "file:///raw"}
    sinks: [{name: db, postgres: {dsn: "${UNSET_DSN}", table: a}}]
  - name: b
    source: {kafka: {brokers: ["127.0.0.1:1"], topics: [b], group: b}}
    raw: {to: "file:///raw"}
    decode: {value: {registry: main}}
`), 0o644); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"tap --stream a": "", "tap --stream b": "TOKEN", "raw cat --stream b": "", "raw cat --stream b --decode": "TOKEN",
		"raw ls": "", "raw verify": "", "quarantine cat": "", "columns show": "", "sink accept-rejects": "",
		"audit": "USER SASL DSN", "audit --stream b": "", "forget --stream a": "DSN", "backup ls": "CLUSTER",
	} {
		cmd, flags, err := standard.root().Find(strings.Fields(line))
		if err != nil || cmd.ParseFlags(flags) != nil {
			t.Fatalf("%s is not a command: %v", line, err)
		}
		var missing []string
		if _, err := standard.loadFor(cmd, file); err != nil {
			missing = strings.Split(regexp.MustCompile(`.*UNSET_([A-Z]+).*`).ReplaceAllString(err.Error(), "$1"), "\n")
		}
		if got := strings.Join(missing, " "); got != want {
			t.Errorf("twgd %s requires %q, want %q", line, got, want)
		}
	}
}
