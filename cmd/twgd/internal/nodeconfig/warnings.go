package nodeconfig

import "slices"

// Warnings describes the settings that are valid, but probably unintended.
func (c *Config) Warnings() []string { return slices.Concat(c.Loaded().Warnings, c.unusedAddresses()) }

// unusedAddresses returns a warning for each cluster address of a node that opens no cluster port.
func (c *Config) unusedAddresses() (warnings []string) {
	if c.Cluster.Size != 1 || c.Cluster.Secret != "" {
		return nil
	}
	for _, key := range []string{"cluster.listen", "cluster.gossip", "cluster.advertise"} {
		if c.Given(key) {
			warnings = append(warnings, key+" has no effect without cluster.secret, so no other node can join; set cluster.secret, and restart the node")
		}
	}
	return warnings
}
