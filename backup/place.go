// Package backup stores a cluster's replicated state outside the cluster: snapshots in containers,
// the claims that number the cluster's incarnations, the recorded voters, and the seals of its
// shutdowns. All are in one [Place], a folder of an [objstore.Bucket].
//
// The package does not know what a snapshot contains. The caller passes a function that reads and
// verifies a whole snapshot. It is called before a backup gets its name, and before one is
// restored.
package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Options configure a Place. The zero value does not encrypt and deletes nothing.
type Options struct {
	Keep      int      // number of newest backups to keep; 0 keeps all
	EncryptTo []string // age recipients, as in age1…; if empty, backups are not encrypted
	// IdentityFile has age identities. Without it, encrypted backups cannot be read.
	IdentityFile string
	// SpoolDir is for unlinked temporary files while a backup is read. Empty means the system's
	// directory.
	SpoolDir string
	Log      *slog.Logger // nil means silent
}

// Place is the folder <bucket>/<cluster>/ with the backups of one cluster. It is safe for
// concurrent use, also by several processes: everything except the recorded voters is create-only,
// and all that is read is checked.
type Place struct {
	bucket     objstore.Bucket
	cluster    string
	opt        Options
	recipients []age.Recipient
	identities []age.Identity
}

// Errors of a backup. Errors of the store are different ones.
var (
	// ErrDamaged means that the object is incomplete, changed, or was never a backup.
	ErrDamaged = errors.New("corrupt")
	// ErrVersion means that a newer program has written it.
	ErrVersion = errors.New("written by a newer version")
	// ErrIdentity means that it is encrypted, and none of our identities can decrypt it.
	ErrIdentity = errors.New("encrypted, and no configured identity can decrypt it")
	// ErrNone means that no backup could be verified.
	ErrNone = errors.New("no valid backup")
)

// Open returns the Place of a cluster. It reads the identity file but does not connect.
func Open(bucket objstore.Bucket, cluster string, opt Options) (*Place, error) {
	if err := objstore.CheckKey(cluster); err != nil || strings.Contains(cluster, "/") {
		return nil, fmt.Errorf("backup: cluster name %q is not a valid folder name", cluster)
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	p := &Place{bucket: bucket, cluster: cluster, opt: opt}
	var err error
	if p.recipients, err = recipients(opt.EncryptTo); err != nil {
		return nil, err
	}
	if p.identities, err = identities(opt.IdentityFile); err != nil {
		return nil, err
	}
	return p, nil
}

// CheckRecipient returns an error for an invalid age recipient, without repeating it.
func CheckRecipient(text string) error {
	_, err := parseRecipient(text)
	return err
}

// parseRecipient accepts an X25519 or a post-quantum recipient.
func parseRecipient(text string) (age.Recipient, error) {
	//lint:ignore SA1019 Released configurations have X25519 recipients, which the replacement refuses.
	parsed, err := age.ParseRecipients(strings.NewReader(text))
	if err != nil || len(parsed) != 1 {
		return nil, errors.New("invalid age recipient: must start with age1")
	}
	return parsed[0], nil
}

func recipients(texts []string) (all []age.Recipient, err error) {
	for i, t := range texts {
		r, err := parseRecipient(t)
		if err != nil {
			return nil, fmt.Errorf("backup: recipient %d: %w", i+1, err)
		}
		all = append(all, r)
	}
	return all, nil
}

// identities reads an identity file. Its errors contain nothing of the file.
func identities(file string) ([]age.Identity, error) {
	if file == "" {
		return nil, nil
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("backup: reading the age identities: %w", err)
	}
	all, err := age.ParseIdentities(bytes.NewReader(b))
	if err != nil {
		return nil, fmt.Errorf("backup: %s contains no age identities (lines that start with AGE-SECRET-KEY-)", file)
	}
	return all, nil
}

// Meta describes the snapshot in a backup.
type Meta struct {
	Incarnation uint64 `json:"incarnation"`    // incarnation of the cluster, from 1
	Index       uint64 `json:"index"`          // last log entry in it
	Term        uint64 `json:"term,omitempty"` // term of that entry; 0 from List
	// Time is the wall time on the node that took the snapshot, in milliseconds. It is part of the
	// name, for people.
	Time time.Time `json:"time"`
}

// Info describes a stored backup.
type Info struct {
	Meta
	Name  string `json:"name"`                  // <incarnation>-<index>-<time>.twgb
	Size  int64  `json:"bytes"`                 // size of the object
	Plain int64  `json:"plain_bytes,omitempty"` // size of the snapshot in it; 0 from List
	// Sealed is true if it is encrypted. List does not set it.
	Sealed bool `json:"encrypted,omitempty"`
	// Skipped lists the newer backups that Newest could not use, the newest first.
	Skipped []Skipped `json:"-"`
}

// Skipped is a backup that cannot be restored, with the reason.
type Skipped struct {
	Name string
	Err  error
}

// Verify reads a whole snapshot and returns what is wrong with it.
type Verify = func(snapshot io.Reader) error

// Names in the cluster's folder. The numbers in a backup's name have twenty digits, so that names
// sort by incarnation and then by index.
const (
	suffix       = ".twgb"
	claimPrefix  = "incarnation-"
	uploadPrefix = "_upload-" // temporary objects of older versions
	noteName     = "voters"
	timeLayout   = "20060102T150405Z"
)

func (p *Place) key(name string) string { return p.cluster + "/" + name }

// backupName returns the name of a backup.
func backupName(m Meta) string {
	return fmt.Sprintf("%020d-%020d-%s%s", m.Incarnation, m.Index, m.Time.UTC().Format(timeLayout), suffix)
}

// parseName parses a backup's name. ok is false for any other name.
func parseName(name string) (m Meta, ok bool) {
	parts := strings.SplitN(strings.TrimSuffix(name, suffix), "-", 3)
	if len(parts) != 3 {
		return m, false
	}
	var err [3]error
	m.Incarnation, err[0] = strconv.ParseUint(parts[0], 10, 64)
	m.Index, err[1] = strconv.ParseUint(parts[1], 10, 64)
	m.Time, err[2] = time.Parse(timeLayout, parts[2])
	return m, err == [3]error{} && backupName(m) == name
}

func claimName(incarnation uint64) string { return claimPrefix + strconv.FormatUint(incarnation, 10) }

func parseClaim(name string) (incarnation uint64, ok bool) {
	digits, ok := strings.CutPrefix(name, claimPrefix)
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, ok && err == nil && n > 0 && claimName(n) == name
}

// List returns the backups, the oldest first, as described by their names. It reads none of them.
func (p *Place) List(ctx context.Context) ([]Info, error) {
	entries, err := p.bucket.List(ctx, p.key(""), "", 0)
	if err != nil {
		return nil, fmt.Errorf("listing the backups of cluster %s: %w", p.cluster, err)
	}
	return p.infos(entries), nil
}

func (p *Place) infos(entries []objstore.Entry) (all []Info) {
	for _, e := range entries {
		name := strings.TrimPrefix(e.Key, p.key(""))
		if m, ok := parseName(name); ok {
			all = append(all, Info{Meta: m, Name: name, Size: e.Size})
		}
	}
	return all // names sort from oldest to newest
}

// Newest returns the newest backup that can be verified, with a reader for its snapshot, which the
// caller closes. The reader returns a copy of exactly what was verified, Info.Plain bytes. Newer
// backups that are damaged or cannot be verified are skipped, and listed in the log and in
// Info.Skipped. If none is left, the error is ErrNone.
//
// Newest fails if the store does not answer, a backup has a newer version, or an identity is
// missing. Skipping such a backup would restore an older one without need.
func (p *Place) Newest(ctx context.Context, verify Verify) (Info, io.ReadCloser, error) {
	var skipped []Skipped
	for {
		// List again after each failure: a missing backup was pruned in favor of a newer one, which
		// the last listing may lack.
		all, err := p.List(ctx)
		if err != nil {
			return Info{Skipped: skipped}, nil, err
		}
		all = slices.DeleteFunc(all, func(b Info) bool {
			return slices.ContainsFunc(skipped, func(s Skipped) bool { return s.Name == b.Name })
		})
		if len(all) == 0 {
			return Info{Skipped: skipped}, nil, fmt.Errorf("cluster %s: %w", p.cluster, ErrNone)
		}
		name := all[len(all)-1].Name
		info, snapshot, err := p.open(ctx, name, verify)
		if err == nil {
			info.Skipped = skipped
			return info, plain{snapshot.reader(), snapshot}, nil
		}
		if !passable(err) {
			return Info{Skipped: skipped}, nil, err
		}
		p.opt.Log.Warn("skipping a backup that cannot be restored", "backup", name, "error", err)
		skipped = append(skipped, Skipped{name, err})
	}
}

// passable reports whether Newest may skip a backup after err. A missing one was deleted after the
// listing.
func passable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, errRefused) || errors.Is(err, objstore.ErrNotFound)
}

// Check reads and verifies one backup. ErrIdentity means that it is complete, but cannot be
// decrypted here.
func (p *Place) Check(ctx context.Context, name string, verify Verify) (Info, error) {
	info, snapshot, err := p.open(ctx, name, verify)
	if err == nil {
		err = snapshot.Close()
	}
	return info, err
}

// Read returns the snapshot of one backup, like Newest.
func (p *Place) Read(ctx context.Context, name string, verify Verify) (Info, io.ReadCloser, error) {
	info, snapshot, err := p.open(ctx, name, verify)
	if err != nil {
		return info, nil, err
	}
	return info, plain{snapshot.reader(), snapshot}, nil
}

// open copies a backup into a spool, decodes it into another one, and verifies it there.
func (p *Place) open(ctx context.Context, name string, verify Verify) (Info, *spool, error) {
	meta, ok := parseName(name)
	if !ok {
		return Info{}, nil, fmt.Errorf("%q is not a valid backup name", name)
	}
	packed, err := p.fetch(ctx, name)
	if err != nil {
		return Info{}, nil, err
	}
	defer packed.Close()
	c, err := openContainer(packed, packed.size)
	if err == nil {
		err = p.fits(c.head, name)
	}
	if err != nil {
		return Info{Meta: meta, Name: name, Size: packed.size}, nil, fmt.Errorf("%s: %w", name, err)
	}
	info := c.info(name, packed.size)
	snapshot, err := p.decode(ctx, c, verify)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return info, snapshot, err
}

func (c *container) info(name string, size int64) Info {
	return Info{Meta: c.Meta, Name: name, Size: size, Plain: c.plain, Sealed: c.sealed}
}

// fits checks that a backup matches its name and its folder.
func (p *Place) fits(h head, name string) error {
	if h.cluster != p.cluster {
		return fmt.Errorf("%w: the backup belongs to cluster %q", ErrDamaged, h.cluster)
	}
	if backupName(h.Meta) != name {
		return fmt.Errorf("%w: the file contains backup %s", ErrDamaged, backupName(h.Meta))
	}
	return nil
}

func (p *Place) decode(ctx context.Context, c *container, verify Verify) (*spool, error) {
	s, err := newSpool(p.opt.SpoolDir)
	if err != nil {
		return nil, err
	}
	if err = c.decode(s, p.identities); err == nil {
		err = verifying(verify, func(w io.Writer) error {
			_, err := io.Copy(w, until{ctx, s.reader()})
			return err
		})
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}
