package node

import (
	"fmt"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

// servesHTTP reports whether the node opens node.http.
func (n *Node) servesHTTP() bool {
	return !n.options.Embedded && n.options.Deadline.IsZero() || n.cfg.Given("node.http")
}

// ignoredKeys returns a warning for each key of cfg that has no effect because the node is embedded.
func (n *Node) ignoredKeys(cfg *nodeconfig.Config) (warnings []string) {
	if !n.options.Embedded {
		return nil
	}
	ignored := func(reason string, keys ...string) {
		for _, key := range keys {
			if cfg.Given(key) {
				warnings = append(warnings, key+" has no effect, because "+reason)
			}
		}
	}
	ignored("an embedded node does not measure the memory of its process",
		"node.flow.memory_degraded", "node.flow.memory_critical", "node.flow.buffers_empty", "node.flow.stuck_after")
	ignored("an embedded node has no configuration file", "node.reload")
	if n.options.Log != nil {
		ignored("the program supplies the logger", "node.log")
	}
	if !cfg.Given("node.http") {
		ignored("an embedded node serves HTTP only if node.http is set", "node.http_tls", "node.http_password", "node.http_hosts")
	}
	return warnings
}

// shareMetrics adds the node's metrics to Options.Registerer, until unshareMetrics is called.
func (n *Node) shareMetrics() error {
	if n.options.Registerer == nil {
		return nil
	}
	if err := n.options.Registerer.Register(namedMetrics{n}); err != nil {
		return fmt.Errorf("registering the node's metrics: %w; nodes that share a registry each need a label, from prometheus.WrapRegistererWith", err)
	}
	n.shared = n.options.Registerer
	return nil
}

func (n *Node) unshareMetrics() {
	if n.shared != nil {
		n.shared.Unregister(namedMetrics{n})
	}
}
