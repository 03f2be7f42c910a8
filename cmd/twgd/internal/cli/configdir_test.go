package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A configuration can be a directory with a file for each stream.
func TestConfigurationInSeveralFiles(t *testing.T) {
	stream := func(name string) string {
		return fmt.Sprintf("streams:\n  - name: %[1]s\n    source: {kafka: {brokers: [b:9092], topics: [%[1]s], group: %[1]s}}\n    raw: {to: file:///raw}\n    sinks: [{name: lake, parquet: {to: file:///lake}}]\n", name)
	}
	f := func(what, want string, files ...string) {
		t.Helper()
		dir := t.TempDir()
		for i, text := range files {
			name := []string{"10-node.yaml", "20-orders.yml", "30-bills.yaml", ".hidden.yaml"}[i]
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		c, err := standard.loadConfig(dir)
		got := ""
		if err != nil {
			got = strings.ReplaceAll(err.Error(), dir+"/", "")
		} else {
			for _, s := range c.Streams {
				got += s.Name + " "
			}
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	node := "node: {id: one, data_dir: /data}\n"
	f("one a stream", "orders bills ", node, stream("orders"), stream("bills"), "nonsense")
	f("an empty file", "orders ", node, stream("orders"), "# nothing\n")
	f("a mistake in the third", "30-bills.yaml:2:5: streams[1].nme: unknown key", node, stream("orders"), strings.Replace(stream("bills"), "name", "nme", 1))
	f("a section twice", "20-orders.yml:1:1: node: section is already defined in 10-node.yaml:1; only lists can span files", node, node+stream("orders"))
	f("no YAML", "20-orders.yml:1:1: invalid YAML", node, "{")
	f("a name twice", "30-bills.yaml:2:11: streams[1].name", node, stream("orders"), stream("orders"))
	f("nothing", "reading the configuration: ")
}
