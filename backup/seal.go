package backup

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// SealID identifies one graceful shutdown of a whole cluster, by the term of its last leader.
type SealID struct {
	Incarnation uint64 `json:"incarnation"`
	Term        uint64 `json:"term"`
}

// Seal says that a cluster has shut down, and that it does not continue unless it claims the seal.
type Seal struct {
	SealID
	Backup string  // the name of a backup with everything that the cluster has acknowledged
	Use    SealUse // empty until the seal is claimed
}

// SealUse is what a seal was claimed for. The first claim decides it permanently.
type SealUse string

const (
	SealResumed  SealUse = "resumed"  // the cluster continues from its disks
	SealRestored SealUse = "restored" // the cluster continues from the backup, and the disks are obsolete
)

// sealObject is a seal, or the claim of one, as stored.
type sealObject struct {
	Version int    `json:"version"`
	Cluster string `json:"cluster"`
	SealID
	ServerID string  `json:"server_id"` // of the writer, for people
	Backup   string  `json:"backup,omitempty"`
	Use      SealUse `json:"use,omitempty"`
}

const sealClaimSuffix = ".claim"

func sealPrefix(incarnation uint64) string { return fmt.Sprintf("seal-%d-", incarnation) }

func (id SealID) name() string { return sealPrefix(id.Incarnation) + strconv.FormatUint(id.Term, 10) }

// WriteSeal stores a seal that names the final backup. It may be repeated after an error.
func (p *Place) WriteSeal(ctx context.Context, id SealID, serverID, backup string) error {
	_, err := p.createSealObject(ctx, id.name(), sealObject{SealID: id, ServerID: serverID, Backup: backup})
	return err
}

// ClaimSeal claims a seal with a create-only write, and returns the use in the stored claim. The
// claim belongs to the use rather than to the server, so another server can continue after a crash.
// The seal itself need not be stored yet.
func (p *Place) ClaimSeal(ctx context.Context, id SealID, serverID string, use SealUse) (SealUse, error) {
	stored, err := p.createSealObject(ctx, id.name()+sealClaimSuffix, sealObject{SealID: id, ServerID: serverID, Use: use})
	return stored.Use, err
}

// NewestSeal returns the last seal of an incarnation. ok is false if there is none.
func (p *Place) NewestSeal(ctx context.Context, incarnation uint64) (s Seal, ok bool, err error) {
	prefix := p.key(sealPrefix(incarnation))
	entries, err := p.bucket.List(ctx, prefix, "", 0)
	if err != nil {
		return Seal{}, false, fmt.Errorf("listing the seals of cluster %s: %w", p.cluster, err)
	}
	newest, claimed := SealID{Incarnation: incarnation}, map[uint64]bool{}
	for _, e := range entries {
		digits, isClaim := strings.CutSuffix(strings.TrimPrefix(e.Key, prefix), sealClaimSuffix)
		term, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			continue
		}
		newest.Term = max(newest.Term, term)
		claimed[term] = claimed[term] || isClaim
	}
	if newest.Term == 0 {
		return Seal{}, false, nil
	}
	name := newest.name()
	if claimed[newest.Term] {
		name += sealClaimSuffix
	}
	stored, err := p.readSealObject(ctx, name, newest)
	return Seal{SealID: newest, Backup: stored.Backup, Use: stored.Use}, err == nil, err
}

// CheckSeal reads and verifies the backup that an unclaimed seal names. The error is ErrNone if
// that backup cannot be restored here; any other error is the store's.
func (p *Place) CheckSeal(ctx context.Context, s Seal, verify Verify) error {
	_, err := p.Check(ctx, s.Backup, verify)
	if passable(err) || errors.Is(err, ErrIdentity) || errors.Is(err, ErrVersion) {
		return fmt.Errorf("%w: %w", ErrNone, err)
	}
	return err
}

func (p *Place) createSealObject(ctx context.Context, name string, o sealObject) (sealObject, error) {
	o.Version, o.Cluster = version, p.cluster
	body, err := seal(o)
	if err != nil {
		return sealObject{}, err
	}
	stored, err := createOnce(ctx, p, name, body, func() (sealObject, error) { return p.readSealObject(ctx, name, o.SealID) })
	if err != nil {
		return sealObject{}, fmt.Errorf("storing %s: %w", p.key(name), err)
	}
	return stored, nil
}

func (p *Place) readSealObject(ctx context.Context, name string, id SealID) (sealObject, error) {
	key := p.key(name)
	b, err := p.bucket.Read(ctx, key)
	if err != nil {
		return sealObject{}, fmt.Errorf("reading %s: %w", key, err)
	}
	o, err := unseal[sealObject](key, b)
	if err != nil {
		return sealObject{}, err
	}
	if o.Cluster != p.cluster || o.SealID != id || (o.Use != "") != strings.HasSuffix(name, sealClaimSuffix) {
		return sealObject{}, fmt.Errorf("%s: %w: it does not match its name", key, ErrDamaged)
	}
	return o, nil
}

// createOnce creates a small object unless it exists, and returns what read then finds. It reads
// even after a successful create, because what counts is what later readers see.
func createOnce[T any](ctx context.Context, p *Place, name string, body []byte, read func() (T, error)) (stored T, err error) {
	for range attempts {
		err = p.bucket.Create(ctx, p.key(name), body)
		if err != nil && !errors.Is(err, objstore.ErrExists) && !errors.Is(err, objstore.ErrUnknown) {
			break
		}
		found, readErr := read()
		if !errors.Is(readErr, objstore.ErrNotFound) {
			return found, readErr
		}
		err = errors.Join(err, readErr)
	}
	return stored, err
}
