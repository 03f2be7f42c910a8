package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/internal/config"
)

// Config is what a file says of the cluster: what its nodes of a cluster share, and how this one
// takes part.
type Config struct {
	Name           string          `yaml:"name" pattern:"^([a-z0-9_-]{1,100})?$" form:"up to 100 characters from a-z, 0-9, _ and -" default:"" example:"prod" doc:"Cluster name, used in handshakes and as the backup folder. Required if size is above 0."`
	Size           int             `yaml:"size" default:"0" form:"0, 1, 3, 5 or 7" doc:"Number of voters. 0 runs a standalone node; 3 is the smallest size that tolerates a node failure. Other even numbers are rejected."`
	Listen         config.Address  `yaml:"listen" default:"0.0.0.0:7481" doc:"Listen address for traffic between nodes (mutual TLS)."`
	Gossip         config.Address  `yaml:"gossip" default:"0.0.0.0:7482" doc:"Listen address for failure detection (TCP and UDP)."`
	Advertise      string          `yaml:"advertise" default:"" auto:"the local address used to reach peers" pattern:"^(\\[[0-9a-fA-F:.]+\\](:[0-9]{1,5})?|[0-9a-fA-F:.]+|[A-Za-z0-9._-]+(:[0-9]{1,5})?)?$" form:"a host, or host:port" example:"#node-1.example.com" doc:"Address that other nodes use to reach this node."`
	Join           []string        `yaml:"join" pattern:"^(\\[[0-9a-fA-F:.]+\\]|[A-Za-z0-9._-]+)(:[0-9]{1,5})?$" form:"host:port, or a host (the port defaults to that of listen)" doc:"Seed nodes; a DNS name may resolve to several. If empty, a node without state bootstraps a new cluster."`
	FoundAfter     config.Duration `yaml:"found_after" default:"15s" min:"1s" max:"1h" doc:"How long ordinal 0 waits for a node with state at the join addresses before it bootstraps the cluster."`
	Secret         config.Secret   `yaml:"secret" secret:"true" empty:"allowed" default:"" example:"#${file:/etc/twgd/secret}" doc:"Secret shared by all nodes; any process that has it can join. Use 32 random bytes. Required for more than one node."`
	PreviousSecret config.Secret   `yaml:"previous_secret" secret:"true" empty:"allowed" default:"" doc:"Previous secret, still accepted during rotation."`
	VoterBudget    float64         `yaml:"voter_budget" default:"0.5" min:"0.05" max:"1" doc:"Fraction of its byte budgets and batch sizes that a node uses while it is a voter."`
	ReplaceAfter   config.Duration `yaml:"replace_after" formerly:"settle" default:"15m" min:"10s" max:"7d" doc:"How long an unreachable node stays a member, and how long a node must be back before a vote returns to it."`
	FailoverAfter  config.Duration `yaml:"failover_after" default:"0" max:"7d" doc:"How long a voter or standby may be unreachable before a running node takes its place: at least 10s. 0 means 30s, or replace_after if you have changed that."`
	ResumeWith     string          `yaml:"resume_with" auto:"the environment variable TWGD_RESUME_WITH, or majority" enum:"majority|lowest" example:"#lowest" doc:"Which nodes regain the quorum after all were stopped together: any majority of the voters, or the node with the lowest ordinal, which then suffices and is required."`
	Backup         BackupConfig    `yaml:"backup" doc:"Backups of the replicated state: leases, settings and membership. Records are not included."`
}

// BackupConfig says where the replicated state is kept outside of the cluster.
type BackupConfig struct {
	To           config.Location `yaml:"to" default:"" example:"#s3://bucket/twgd" doc:"A directory shared by all nodes, or a bucket, as in raw.to. If unset, backups are disabled."`
	Every        config.Duration `yaml:"every" default:"5m" min:"10s" max:"30d" doc:"Backup interval. A backup is skipped if nothing has changed."`
	Keep         int             `yaml:"keep" default:"24" min:"1" max:"100000" doc:"Number of most recent backups to keep."`
	EncryptTo    []string        `yaml:"encrypt_to" form:"an age recipient, age1…" doc:"The age recipients to encrypt backups for. If empty, backups are unencrypted."`
	IdentityFile string          `yaml:"identity_file" default:"" doc:"File with the age identities that decrypt backups during a restore."`
	Restore      string          `yaml:"restore" auto:"auto, or never if backups are encrypted and identity_file is not set" enum:"auto|sealed|never" example:"#auto" doc:"Whether to restore automatically after the cluster has lost all its disks. auto needs the former voters' ids; sealed also lets nodes with new ids restore after a graceful shutdown."`
}

const (
	defaultReplaceAfter  = 15 * time.Minute
	defaultFailoverAfter = 30 * time.Second
)

// Sizes are what cluster.size may be.
var sizes = []int{0, 1, 3, 5, 7}

// Peers reports whether there are, or may be, other nodes.
func (c *Config) Peers() bool { return len(c.Join) > 0 || c.Size > 1 }

// unreadable reports whether this node cannot read its own backups: they are encrypted, and it has
// no identity file.
func (b *BackupConfig) unreadable() bool { return len(b.EncryptTo) > 0 && b.IdentityFile == "" }

// automatic reports whether nodes may restore the cluster without twgd restore.
func (b *BackupConfig) automatic() bool { return b.Restore == "auto" || b.Restore == restoreSealed }

// Complete fills in the defaults that depend on other keys.
func (c *Config) Complete(d *config.File) {
	if b := &c.Backup; !d.Given("cluster.backup.restore") {
		b.Restore = "auto"
		if b.unreadable() {
			b.Restore = "never"
		}
	}
	_, port, err := net.SplitHostPort(c.Listen.String())
	for i, a := range c.Join {
		if err == nil && a != "" && !strings.Contains(a[strings.LastIndexByte(a, ']')+1:], ":") {
			c.Join[i] = a + ":" + port
		}
	}
}

// Check notes what a single key does not show. With size 0 the other keys say nothing.
func (c *Config) Check(d *config.File) {
	checkSize(d, c.Size)
	if c.Size == 0 {
		if len(c.Join) > 0 {
			d.Problem("cluster.join", config.Problem{Text: "a standalone node (size 0) cannot join a cluster: set cluster.size to the number of voters", Found: "size 0"})
		}
		return
	}
	if c.Name == "" {
		d.Problem("cluster.name", config.Problem{Text: "missing required key: the name identifies the cluster and its backup folder"})
	}
	if c.FailoverAfter != 0 && time.Duration(c.FailoverAfter) < settings.MinReplaceAfter {
		d.Problem("cluster.failover_after", config.Problem{Text: "value too small", Found: c.FailoverAfter.String(), Allowed: "at least 10s, or 0 for the default"})
	}
	c.checkSecrets(d)
	c.checkJoin(d)
	c.Backup.check(d)
}

func checkSize(d *config.File, size int) {
	if slices.Contains(sizes, size) {
		return
	}
	p := config.Problem{Text: "unsupported cluster size", Found: fmt.Sprint(size), Allowed: "0 (standalone), 1, 3, 5, 7"}
	if size > 0 && size < 8 {
		p.Text = "the size must be odd: an even size tolerates no more failures than the next smaller one, and can split into halves without a majority"
	}
	d.Problem("cluster.size", p)
}

func (c *Config) checkSecrets(d *config.File) {
	switch {
	case c.Secret == "" && c.Size > 1:
		d.Problem("cluster.secret", config.Problem{Text: "missing required key: with a size above 1, nodes authenticate each other with a shared secret"})
	case c.Secret == "" && len(c.Join) > 0:
		d.Problem("cluster.secret", config.Problem{Text: "missing required key: joining a cluster requires its shared secret"})
	case c.Secret != "" && len(c.Secret) < shortestSecret && (c.Size > 1 || len(c.Join) > 0):
		d.Problem("cluster.secret", config.Problem{Text: "the secret is too short and could be guessed", Allowed: "at least 16 bytes, preferably 32 random bytes: head -c 32 /dev/urandom | base64"})
	case c.Secret == "" && c.PreviousSecret != "":
		d.Problem("cluster.secret", config.Problem{Text: "missing required key: previous_secret is set without secret"})
	}
}

// checkJoin looks at ports; what the pattern lets through is a host, with or without one.
func (c *Config) checkJoin(d *config.File) {
	for i, a := range c.Join {
		if a != "" && !reachable(a) {
			path := fmt.Sprintf("cluster.join[%d]", i)
			d.Problem(path, config.Problem{Text: "invalid node address", Found: d.Shown(path, a), Allowed: "host:port"})
		}
	}
	if _, _, err := net.SplitHostPort(c.Advertise); err == nil && !reachable(c.Advertise) {
		d.Problem("cluster.advertise", config.Problem{Text: "invalid listen address", Found: d.Shown("cluster.advertise", c.Advertise), Allowed: "a host, or host:port"})
	}
}

// reachable reports whether an address has a port above 0.
func reachable(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if _, perr := config.ParseAddress(address); err != nil || perr != nil {
		return false
	}
	return strings.Trim(port, "0") != ""
}

func (b *BackupConfig) check(d *config.File) {
	for i, r := range b.EncryptTo {
		if err := backup.CheckRecipient(r); err != nil {
			path := fmt.Sprintf("cluster.backup.encrypt_to[%d]", i)
			d.Problem(path, config.Problem{Text: err.Error(), Found: d.Shown(path, r)})
		}
	}
	if b.automatic() && b.unreadable() {
		d.Problem("cluster.backup.restore", config.Problem{Text: "encrypted backups cannot be restored automatically: identity_file is missing", Found: config.Quote(b.Restore), Allowed: "never, or " + b.Restore + " with an identity_file"})
	}
}

// shortestSecret is in bytes. Keys are derived from the secret without slowing a guess down.
const shortestSecret = 16

// Ordinal is a node's number among its kind: the lowest come first where votes are given. The zero
// value is "auto".
type Ordinal struct{ plusOne int }

// Of returns the number, or -1 where there is none. Under auto it is what the node's id ends with,
// which is the host name by default.
func (o Ordinal) Of(id string) int {
	if o.plusOne > 0 {
		return o.plusOne - 1
	}
	host, _, _ := strings.Cut(id, ".")
	digits := host[len(strings.TrimRight(host, "0123456789")):]
	if n, err := strconv.Atoi(digits); err == nil && n <= mostOrdinal {
		return n
	}
	return -1
}

const mostOrdinal = math.MaxInt32 - 1

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *Ordinal) UnmarshalText(text []byte) error {
	if string(text) == "auto" {
		*o = Ordinal{}
		return nil
	}
	n, err := strconv.ParseUint(string(text), 10, 31)
	if err != nil || n > mostOrdinal {
		return errors.New("invalid ordinal")
	}
	*o = Ordinal{int(n) + 1}
	return nil
}

func (o Ordinal) String() string {
	if o.plusOne == 0 {
		return "auto"
	}
	return fmt.Sprint(o.plusOne - 1)
}

// Form and Pattern are for the schema.
func (Ordinal) Form() string { return "auto, or a non-negative integer" }

// Pattern is of the text.
func (Ordinal) Pattern() string { return "^(auto|[0-9]{1,10})$" }

// Numbers says that a plain whole number is taken, too.
func (Ordinal) Numbers() bool { return true }

// Options are what a node is given at its start: what its file says of the cluster, who it is, and
// what it works with. What the whole cluster shares (size, replace_after, failover_after, voter_budget)
// is proposed when the cluster is founded; afterwards the replicated settings hold.
type Options struct {
	Config

	Node     string // the node's name, unique in the cluster
	Instance string // distinguishes processes of one name (holder of leases: node~instance)
	Ordinal  int    // the lowest is preferred for a vote; -1: none, the order of joining counts
	Mode     string // ingest, both or recovery; a recovery node does not vote
	Dir      string // the node's data directory: Raft lies in Dir/raft

	Found   bool          // found, though a peer is silent (run --found)
	Joining bool          // never found (twgd join)
	Grace   time.Duration // from the end of Run's context to its return, at most

	Commit  func(ctx context.Context, body []byte) ([]byte, error)     // of Node.CallCommit; may be nil
	Answer  func(ctx context.Context, question string) ([]byte, error) // of Node.Ask; nil: nobody asks
	Observe func([]ProcessStatus)                                      // is called with each answer of a leader, and must return soon; may be nil
	Noticed func(Notices)                                              // likewise
	Digest  func() string                                              // a short summary of the configuration, for ProcessStatus.Digest; must return soon; may be nil
	Backups *backup.Place                                              // where backups are stored; nil: none are made

	Network         rpc.Network                                              // nil: TCP
	Lookup          func(ctx context.Context, host string) ([]string, error) // nil: the system's resolver
	GossipTransport memberlist.NodeAwareTransport                            // nil: UDP and TCP
	Registerer      prometheus.Registerer                                    // nil: no metrics
	Log             *slog.Logger                                             // nil: slog.Default
	Stop            func(reason error)                                       // asks the process to end: this node has left the cluster. nil: nothing is called
}

var errNoName = errors.New("cluster: the node and the cluster need a name")

// lonely reports whether this node can have no peers. Then it opens no port.
func (o *Options) lonely() bool { return o.Size <= 1 && len(o.Join) == 0 && o.Secret == "" }

const modeRecovery = "recovery"

func (o *Options) recoveryOnly() bool { return o.Mode == modeRecovery }

func (o *Options) fill() error {
	if o.Node == "" || o.Name == "" {
		return errNoName
	}
	if strings.ContainsAny(o.Node, "~/") {
		return fmt.Errorf("cluster: node name %q must not contain ~ or /", o.Node)
	}
	if o.Secret == "" && !o.lonely() {
		return errors.New("cluster: a node that has peers needs a secret")
	}
	if o.Network == nil {
		o.Network = rpc.TCP()
	}
	if o.Lookup == nil {
		o.Lookup = net.DefaultResolver.LookupHost
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Answer == nil {
		o.Answer = func(context.Context, string) ([]byte, error) {
			return nil, errors.New("this node does not serve queries")
		}
	}
	if o.Stop == nil {
		o.Stop = func(error) {}
	}
	// While the other nodes are stopped, the join list may resolve to recovery nodes only.
	if o.recoveryOnly() && len(o.Join) > 0 && !o.Found {
		o.Joining = true
	}
	o.fillNumbers()
	return nil
}

func (o *Options) fillNumbers() {
	if o.Size == 0 {
		o.Size = 1
	}
	if o.ReplaceAfter == 0 {
		o.ReplaceAfter = config.Duration(defaultReplaceAfter)
	}
	if o.FoundAfter == 0 {
		o.FoundAfter = config.Duration(15 * time.Second)
	}
	if o.Grace == 0 {
		o.Grace = 25 * time.Second
	}
	if o.VoterBudget == 0 {
		o.VoterBudget = 0.5
	}
}

// holder names this process as a holder of leases.
func (o *Options) holder() string { return o.Node + "~" + o.Instance }
