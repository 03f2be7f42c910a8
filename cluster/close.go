package cluster

import "errors"

// Close releases the listeners of a node that will not be run.
func (n *Node) Close() (err error) {
	if n.gossip != nil {
		err = n.gossip.Close()
	}
	if n.port != nil {
		err = errors.Join(err, n.port.Close())
	}
	return err
}
