package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

// addressBook maps server ids to addresses (host:port). Check-ins, gossip, hellos and the members
// that the leader reports update it; the latest one counts. It is kept in a file, since after a
// restart of all nodes only the file may still name them. An old address costs a failed call.
//
// Raft uses server ids as addresses, so a node that moves changes no configuration: the next dial
// looks its address up here.
//
// The file also keeps the facts of the cluster that the disk belongs to. Raft applies its log only
// when a leader has sent the commit index, and a node has to say earlier which cluster
// it belongs to. The facts may lag.
//
// Safe for concurrent use.
type addressBook struct {
	path string
	log  *slog.Logger

	mu struct {
		sync.Mutex
		at    map[string]string    // server id → address
		seen  map[string]time.Time // server id → when this process last learned its address
		swept time.Time            // when expire last ran
		facts factsFile
		dirty bool
	}
}

func openAddressBook(path string, log *slog.Logger) *addressBook {
	b := &addressBook{path: path, log: log}
	b.mu.at, b.mu.seen = map[string]string{}, map[string]time.Time{}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return b
	}
	var f addressBookFile
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	if err != nil {
		log.Warn("cannot read cached peer addresses; using join and gossip", "file", path, "error", err)
		return b
	}
	maps.Copy(b.mu.at, f.Addresses)
	b.mu.facts = f.Facts
	b.mu.facts.ClusterID, b.mu.facts.Founding = cmp.Or(f.Facts.ClusterID, f.Facts.Founding), members.ClusterID{}
	return b
}

// addressBookFile is the file. docs/internals/formats/node-files.md draws it.
type addressBookFile struct {
	Version   int               `json:"version"`
	Facts     factsFile         `json:"facts"`
	Addresses map[string]string `json:"addresses"`
}

type factsFile struct {
	ServerID string `json:"server_id"` // whose disk it was: the facts of another say nothing
	members.Facts
	Founding members.ClusterID `json:"founding,omitzero"` // the name of ClusterID in format 1
}

// know keeps the facts of the cluster that the server belongs to.
func (b *addressBook) know(id string, f members.Facts) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := factsFile{ServerID: id, Facts: members.Facts{ClusterID: f.ClusterID, Incarnation: f.Incarnation, Confirmed: f.Confirmed}}
	if b.mu.facts.ServerID == id && b.mu.facts.ClusterID == f.ClusterID {
		now.Incarnation = max(now.Incarnation, b.mu.facts.Incarnation)
		now.Confirmed = now.Confirmed || b.mu.facts.Confirmed
	}
	if b.mu.facts != now {
		b.mu.facts, b.mu.dirty = now, true
	}
}

// known returns the last known facts of the server's cluster, without the dedup key.
func (b *addressBook) known(id string) members.Facts {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.facts.ServerID != id {
		return members.Facts{}
	}
	return b.mu.facts.Facts
}

// find returns the address of a server.
func (b *addressBook) find(id string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.mu.at[id]; a != "" {
		return a, nil
	}
	return "", fmt.Errorf("no known address for %s yet", id)
}

// see keeps the address of a server, and reports whether it is new.
func (b *addressBook) see(id, address string) bool {
	if id == "" || address == "" {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.seen[id] = time.Now()
	if b.mu.at[id] == address {
		return false
	}
	b.mu.at[id] = address
	b.mu.dirty = true
	return true
}

const (
	// addressFor is how long the address of a server that is no member is kept after it was last
	// seen. By then it may belong to another machine.
	addressFor = time.Minute
	sweepEvery = 10 * time.Second
)

// expire drops the addresses of departed servers. current are the members that a leader has just
// reported: without a leader nothing expires, because any address may lead back to the cluster.
func (b *addressBook) expire(current []MemberStatus) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if len(current) == 0 || now.Sub(b.mu.swept) < sweepEvery {
		return
	}
	b.mu.swept = now
	member := make(map[string]bool, len(current))
	for _, m := range current {
		member[m.ServerID] = true
	}
	for id := range b.mu.at {
		if !member[id] && now.Sub(b.mu.seen[id]) > addressFor {
			delete(b.mu.at, id)
			delete(b.mu.seen, id)
			b.mu.dirty = true
		}
	}
}

// addresses returns all known addresses, sorted, each once.
func (b *addressBook) addresses() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Compact(slices.Sorted(maps.Values(b.mu.at)))
}

// save writes the file if anything changed. If that fails, the next change tries again.
func (b *addressBook) save() {
	b.mu.Lock()
	f := addressBookFile{Version: 1, Facts: b.mu.facts, Addresses: maps.Clone(b.mu.at)}
	dirty := b.mu.dirty
	b.mu.dirty = false
	b.mu.Unlock()
	if !dirty {
		return
	}
	if err := writeJSON(b.path, f); err != nil {
		b.log.Debug("caching peer addresses failed", "file", b.path, "error", err)
	}
}

// writeJSON replaces a small file as a whole: a reader, or a restart after a crash, sees the old or
// the new one.
func writeJSON(path string, v any) error {
	data, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	tmp := path + ".tmp"
	if err := writeSynced(tmp, append(data, '\n')); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func writeSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// defaultRoutes are addresses reserved for documentation, so only the default route leads to them.
var defaultRoutes = []string{"192.0.2.1:9", "[2001:db8::1]:9"}

// outward is the address under which other hosts most likely reach this one: the source address
// towards the first peer that has a route, else that of the default route, else any global one.
// from returns source addresses, own are the addresses of this host.
func outward(peers []string, from func(to netip.AddrPort) netip.Addr, own []netip.Addr) netip.Addr {
	for _, to := range slices.Concat(peers, defaultRoutes) {
		to, err := netip.ParseAddrPort(to)
		if err != nil {
			continue // a name that was not resolved
		}
		if a := from(to).Unmap(); a.IsGlobalUnicast() {
			return a
		}
	}
	if i := slices.IndexFunc(own, netip.Addr.IsGlobalUnicast); i >= 0 {
		return own[i]
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// speaksFrom is the source address of this host towards another. It sends nothing.
func speaksFrom(to netip.AddrPort) netip.Addr {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr()
}

func ownAddresses() (own []netip.Addr) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own = append(own, p.Addr())
		}
	}
	return own
}

// unnamed reports whether the configuration names no host under which other nodes reach this one.
func (o *Options) unnamed() bool {
	host, _, err := net.SplitHostPort(o.Listen.String())
	ip := net.ParseIP(host)
	return err == nil && o.Advertise == "" && (host == "" || ip != nil && ip.IsUnspecified())
}

// advertised returns the address under which other nodes reach what listens on bound. found is the
// host to use if the configuration names none.
func (o *Options) advertised(bound string, found netip.Addr) (string, error) {
	_, port, err := net.SplitHostPort(bound)
	if err != nil {
		return "", fmt.Errorf("cluster: listen address: %w", err)
	}
	if o.unnamed() {
		return net.JoinHostPort(found.String(), port), nil
	}
	if o.Advertise != "" {
		if _, _, err := net.SplitHostPort(o.Advertise); err == nil {
			return o.Advertise, nil
		}
		return net.JoinHostPort(o.Advertise, port), nil
	}
	host, _, err := net.SplitHostPort(o.Listen.String())
	if err != nil {
		return "", fmt.Errorf("cluster: listen: %w", err)
	}
	return net.JoinHostPort(host, port), nil
}

// joined returns the addresses of the join list, in its order. All names are resolved at once,
// within askWithin.
func (n *Node) joined(ctx context.Context) []string {
	found := make([][]string, len(n.o.Join))
	var resolving sync.WaitGroup
	for i, j := range n.o.Join {
		resolving.Go(func() { found[i] = n.resolve(ctx, j) })
	}
	resolving.Wait()
	all := slices.Concat(found...)
	// While no name is resolved the address stays what it was.
	if n.o.unnamed() && (n.host.Load() == nil || len(all) == 0 || slices.ContainsFunc(all, isResolved)) {
		a := outward(all, speaksFrom, ownAddresses())
		n.host.Store(&a)
	}
	return all
}

func isResolved(address string) bool {
	_, err := netip.ParseAddrPort(address)
	return err == nil
}

// address is where other nodes reach this node's port; empty if it has none.
func (n *Node) address() string {
	if n.port == nil {
		return ""
	}
	var found netip.Addr
	if a := n.host.Load(); a != nil {
		found = *a
	}
	a, err := n.o.advertised(n.port.Addr(), found)
	if err != nil { // checked in listen
		return n.port.Addr()
	}
	return a
}
