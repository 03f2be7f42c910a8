package node

import "github.com/prometheus/client_golang/prometheus"

// registerConfigMetrics exports whether the node has applied its files, and agrees with the other nodes.
func (n *Node) registerConfigMetrics() {
	gauge := func(name, help string, value func() int) {
		n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("twg_config_unapplied", "1 if the configuration files are invalid, or have changes that wait for a reload.", func() int {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.unapplied != "" {
			return 1
		}
		return 0
	})
	if n.part == nil {
		return
	}
	gauge("twg_config_different_nodes", "Running nodes whose streams differ from this node's, as a leader last reported.",
		func() int { return n.agreement.count(n.cfg.Node.ID)[ConfigDifferent] })
	gauge("twg_config_unknown_nodes", "Running nodes whose streams cannot be compared with this node's, as during an upgrade.",
		func() int { return n.agreement.count(n.cfg.Node.ID)[ConfigUnknown] })
}
