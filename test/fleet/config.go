//go:build linux

package fleet

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
)

// secret is what the nodes and the tenants of every test have in common.
const secret = "5d2c1a7e90b84f63a1c8d7e6f5041b92"

// config writes the node's configuration file and returns its path.
func (n *Node) config() string {
	n.fleet.Helper()
	file := map[string]any{
		"node": map[string]any{"id": n.Name, "data_dir": n.Data, "http": "127.0.0.1:7480", "ordinal": n.Number - 1,
			"log": map[string]any{"format": "json"}},
		"cluster": n.cluster(),
		"streams": append([]any{}, n.fleet.Streams...),
	}
	set(file["node"].(map[string]any), "shutdown_grace", n.fleet.Grace)
	if n.fleet.RandomIDs {
		delete(file["node"].(map[string]any), "ordinal")
	}
	if n.Mode != "" {
		file["node"].(map[string]any)["mode"] = n.Mode
	}
	b, err := yaml.Marshal(file)
	harness.Must(n.fleet, err)
	path := filepath.Join(n.dir, "twgd.yaml")
	// Another command or a reload may be reading the file.
	temporary := path + "." + rand.Text()
	harness.Must(n.fleet, os.WriteFile(temporary, b, 0o600))
	harness.Must(n.fleet, os.Rename(temporary, path))
	return path
}

// WriteConfig updates the node's file, as each of its commands does.
func (n *Node) WriteConfig() { n.config() }

func (n *Node) cluster() map[string]any {
	f := n.fleet
	out := map[string]any{"name": f.Cluster, "size": f.Size}
	set(out, "replace_after", f.ReplaceAfter)
	if f.ResumeWith != "" {
		out["resume_with"] = f.ResumeWith
	}
	if f.Backup != nil {
		out["backup"] = f.Backup
	}
	if f.Alone {
		return out
	}
	out["secret"] = secret
	out["listen"], out["gossip"] = fmt.Sprintf("0.0.0.0:%d", n.port), fmt.Sprintf("0.0.0.0:%d", n.port+1)
	if !f.Unnamed {
		out["advertise"] = n.host.Address
	}
	if !f.Unlisted {
		out["join"] = f.Addresses()[:cmp.Or(f.Seeds, len(f.Nodes))]
	}
	set(out, "found_after", f.FoundAfter)
	return out
}

// Addresses are all nodes', in order.
func (f *Fleet) Addresses() (out []string) {
	for _, n := range f.Nodes {
		out = append(out, n.Address())
	}
	return out
}

func set(in map[string]any, key string, d time.Duration) {
	if d > 0 {
		in[key] = d.String()
	}
}
