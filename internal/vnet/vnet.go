// Package vnet lets a context carry a virtual network, so that a test can run several nodes and commands in one
// process and cut each of them off. Only the admin socket, the Kafka source and the listening sources use it.
package vnet

import (
	"context"
	"errors"
	"net"
)

// Network replaces the operating system's sockets. An address is host:port, or the path of a Unix socket.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

type key struct{}

// With returns a context that carries n.
func With(ctx context.Context, n Network) context.Context { return context.WithValue(ctx, key{}, n) }

// From returns the network that ctx carries, or nil if the real network is to be used.
func From(ctx context.Context) Network {
	n, _ := ctx.Value(key{}).(Network)
	return n
}

// Undecided is the Network of a client that does not know its own yet. It reaches nothing.
type Undecided struct{}

var errUndecided = errors.New("the client has not been opened")

// Listen implements Network.
func (Undecided) Listen(string) (net.Listener, error) { return nil, errUndecided }

// Dial implements Network.
func (Undecided) Dial(context.Context, string) (net.Conn, error) { return nil, errUndecided }
