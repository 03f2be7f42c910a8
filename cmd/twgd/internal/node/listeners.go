package node

import (
	"context"
	"encoding/json"
	"net/netip"
)

// ListenersCommand is the socket command that returns Listeners.
const ListenersCommand = "listeners"

// Listeners are the addresses that a node's sources have bound, by stream.
type Listeners map[string]netip.AddrPort

func (n *Node) listeners(context.Context, json.RawMessage, func(any)) (any, error) {
	bound := Listeners{}
	for _, s := range n.streams.all() {
		if address := s.ListenAddress(); address.IsValid() {
			bound[s.Name()] = address
		}
	}
	return bound, nil
}
