package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// version is the format version of everything that this package writes.
const version = 1

// Claim names the node that begins an incarnation of the cluster. It is written once for each
// incarnation and never changes; of any number of nodes that try, one gets it.
type Claim struct {
	ServerID  string            // name~disk id of the node
	ClusterID members.ClusterID // drawn at random when the cluster is founded
}

// claim is a Claim as stored.
type claim struct {
	Version     int               `json:"version"`
	Cluster     string            `json:"cluster"`
	Incarnation uint64            `json:"incarnation"`
	ServerID    string            `json:"server_id"`
	ClusterID   members.ClusterID `json:"cluster_id,omitzero"`
	Founding    members.ClusterID `json:"founding,omitzero"` // former name of cluster_id; only read
}

// attempts is the maximum number of creates if the outcome remains unknown.
const attempts = 3

// Claim claims an incarnation with a create-only write. It returns the stored claim; won is true if
// that belongs to this server id. So a node that was killed after its claim can resume it, and must
// use the cluster id that is returned. If the answer to the write is lost, Claim reads the claim
// back. After an error it is unknown whether the claim is stored; call Claim again to find out.
func (p *Place) Claim(ctx context.Context, incarnation uint64, c Claim) (stored Claim, won bool, err error) {
	if incarnation == 0 || c.ServerID == "" {
		return Claim{}, false, errors.New("backup: a claim needs an incarnation and a server id")
	}
	body, err := seal(claim{version, p.cluster, incarnation, c.ServerID, c.ClusterID, members.ClusterID{}})
	if err != nil {
		return Claim{}, false, err
	}
	stored, err = createOnce(ctx, p, claimName(incarnation), body, func() (Claim, error) { return p.claim(ctx, incarnation) })
	if err != nil {
		return Claim{}, false, fmt.Errorf("claiming incarnation %d of cluster %s: %w", incarnation, p.cluster, err)
	}
	return stored, stored.ServerID == c.ServerID, nil
}

// Latest returns the greatest claimed incarnation and its claim. ok is false if there is none.
func (p *Place) Latest(ctx context.Context) (incarnation uint64, c Claim, ok bool, err error) {
	entries, err := p.bucket.List(ctx, p.key(claimPrefix), "", 0)
	if err != nil {
		return 0, Claim{}, false, fmt.Errorf("listing the incarnations of cluster %s: %w", p.cluster, err)
	}
	for _, e := range entries {
		if n, is := parseClaim(strings.TrimPrefix(e.Key, p.key(""))); is {
			incarnation = max(incarnation, n)
		}
	}
	if incarnation == 0 {
		return 0, Claim{}, false, nil
	}
	c, err = p.claim(ctx, incarnation)
	return incarnation, c, err == nil, err
}

func (p *Place) claim(ctx context.Context, incarnation uint64) (Claim, error) {
	key := p.key(claimName(incarnation))
	b, err := p.bucket.Read(ctx, key)
	if err != nil {
		return Claim{}, fmt.Errorf("reading the claim of incarnation %d: %w", incarnation, err)
	}
	s, err := unseal[claim](key, b)
	if err != nil {
		return Claim{}, err
	}
	if s.Cluster != p.cluster || s.Incarnation != incarnation {
		return Claim{}, fmt.Errorf("%s: %w: the claim is for incarnation %d of cluster %q", key, ErrDamaged, s.Incarnation, s.Cluster)
	}
	id := cmp.Or(s.ClusterID, s.Founding)
	if id == (members.ClusterID{}) {
		return Claim{}, fmt.Errorf("%s: %w: missing cluster id", key, ErrDamaged)
	}
	return Claim{s.ServerID, id}, nil
}

// note is the stored list of recorded voters: the nodes that have a vote or are about to get one.
// It may have too many names but never too few, so it is written before a promotion.
type note struct {
	Version int      `json:"version"`
	Cluster string   `json:"cluster"`
	Voters  []string `json:"voters"`
}

// Note returns the recorded voters in order, or none if they were never written. It returns an
// error if the note is damaged, because names could be missing.
func (p *Place) Note(ctx context.Context) ([]string, error) {
	b, err := p.bucket.Read(ctx, p.key(noteName))
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the voter list of cluster %s: %w", p.cluster, err)
	}
	n, err := unseal[note](p.key(noteName), b)
	if err == nil && n.Cluster != p.cluster {
		err = fmt.Errorf("%s: %w: the voter list belongs to cluster %q", p.key(noteName), ErrDamaged, n.Cluster)
	}
	if err != nil {
		return nil, err
	}
	return n.Voters, nil
}

// WriteNote replaces the recorded voters. A lost answer is settled by reading back. After an error
// either the old or the new note is stored.
func (p *Place) WriteNote(ctx context.Context, names []string) error {
	n := note{version, p.cluster, slices.Compact(slices.Sorted(slices.Values(names)))}
	body, err := seal(n)
	if err != nil {
		return err
	}
	if err = p.bucket.Replace(ctx, p.key(noteName), body); errors.Is(err, objstore.ErrUnknown) {
		if stored, rerr := p.Note(ctx); rerr == nil && slices.Equal(stored, n.Voters) {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("writing the voter list of cluster %s: %w", p.cluster, err)
	}
	return nil
}
