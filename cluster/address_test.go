package cluster

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
)

func TestOutwardAddressFollowsTheRouteToPeers(t *testing.T) {
	const docker, loop = "172.17.0.1", "127.0.0.1"
	for _, c := range []struct {
		what  string
		peers []string
		ways  map[string]string // from which address each other one is spoken to
		own   []string
		want  string
	}{
		{"towards a peer", []string{"100.64.0.2:7481"}, map[string]string{"100.64.0.2": "100.64.0.1", "192.0.2.1": docker}, []string{loop, docker, "100.64.0.1"}, "100.64.0.1"},
		{"itself first in the list", []string{"127.0.1.1:7481", "203.0.113.2:7481"}, map[string]string{"127.0.1.1": loop, "203.0.113.2": "203.0.113.1"}, nil, "203.0.113.1"},
		{"a name that is not resolved", []string{"n2:7481"}, map[string]string{"192.0.2.1": "203.0.113.1"}, []string{loop, docker}, "203.0.113.1"},
		{"no way to the first peer", []string{"10.0.0.2:1", "10.1.0.2:1"}, map[string]string{"10.1.0.2": "10.1.0.1"}, nil, "10.1.0.1"},
		{"no peer", nil, map[string]string{"192.0.2.1": "203.0.113.1"}, []string{docker, "203.0.113.1"}, "203.0.113.1"},
		{"IPv6 alone", nil, map[string]string{"2001:db8::1": "fd00::1"}, []string{"::1", "fe80::1", "fd00::1"}, "fd00::1"},
		{"no default route", nil, nil, []string{loop, "::1", "fe80::1", "100.64.0.1"}, "100.64.0.1"},
		{"an IPv4 address in IPv6", []string{"10.0.0.2:1"}, map[string]string{"10.0.0.2": "::ffff:10.0.0.1"}, nil, "10.0.0.1"},
		{"nothing but the loopback", nil, nil, []string{loop, "::1"}, loop},
	} {
		var own []netip.Addr
		for _, a := range c.own {
			own = append(own, netip.MustParseAddr(a))
		}
		from := func(to netip.AddrPort) netip.Addr {
			a, _ := netip.ParseAddr(c.ways[to.Addr().String()])
			return a
		}
		if got := outward(c.peers, from, own).String(); got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}

func TestConfiguredAddressOverridesTheDetectedOne(t *testing.T) {
	found := netip.MustParseAddr("fd00::1")
	for _, c := range []struct{ listen, advertise, want string }{
		{"0.0.0.0:7481", "", "[fd00::1]:7481"},
		{":7481", "", "[fd00::1]:7481"},
		{"[::]:7481", "", "[fd00::1]:7481"},
		{"10.0.0.1:7481", "", "10.0.0.1:7481"},
		{"n1:7481", "", "n1:7481"},
		{"0.0.0.0:7481", "n1.example", "n1.example:7481"},
		{"10.0.0.1:7481", "n1.example:99", "n1.example:99"},
	} {
		o := Options{Config: Config{Listen: config.Address(c.listen), Advertise: c.advertise}}
		if got, err := o.advertised("[::]:7481", found); err != nil || got != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

// A resolver that does not answer holds up nothing for long.
func TestHangingResolverDoesNotBlockJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{o: Options{Config: Config{Listen: "n1:1", Join: []string{"n1", "n2", "n3"}}, Lookup: func(ctx context.Context, _ string) ([]string, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}}
		began := time.Now()
		if all := n.joined(t.Context()); len(all) != 3 || time.Since(began) > askWithin {
			t.Errorf("%q after %v", all, time.Since(began))
		}
	})
}
