package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/admin"
)

// acceptOwnListener returns the error of a probe, unless its cause is that the node in dataDir already listens for the stream.
func (c *connection) acceptOwnListener(ctx context.Context, dataDir string, probed error) error {
	failed, ok := errors.AsType[*net.OpError](probed)
	if !ok || failed.Op != "listen" || !errors.Is(failed, syscall.EADDRINUSE) {
		return probed
	}
	wanted, ok := failed.Addr.(*net.TCPAddr)
	if !ok {
		return probed
	}
	listeners, err := askListeners(ctx, dataDir)
	if errors.Is(err, admin.ErrNoNode) {
		return probed
	} else if err != nil {
		return fmt.Errorf("%s is already in use, and the node did not say whether by this stream: %v", wanted, err)
	}
	own := net.TCPAddrFromAddrPort(listeners[c.Stream])
	switch {
	case own.IP == nil || own.Port != wanted.Port:
		return probed
	case own.IP.Equal(wanted.IP) || own.IP.IsUnspecified():
		return nil
	case wanted.IP == nil || wanted.IP.IsUnspecified():
		c.NotChecked = append(c.NotChecked, fmt.Sprintf("whether the port is free on other interfaces; the running stream listens on %s", own))
		return nil
	}
	return probed
}

func askListeners(ctx context.Context, dataDir string) (listeners node.Listeners, err error) {
	client, err := admin.Dial(ctx, dataDir)
	if err != nil {
		return nil, err
	}
	body, err := client.Call(ctx, node.ListenersCommand, struct{}{}, nil)
	if err == nil {
		err = json.Unmarshal(body, &listeners)
	}
	return listeners, err
}
