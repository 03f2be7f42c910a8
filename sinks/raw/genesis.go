package raw

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// genesis is the create-only object that fixes a chain's first offset and its partition. The last
// field is a checksum, because a flipped digit would move the beginning of the chain.
type genesis struct {
	Version    int    `json:"version"`
	First      int64  `json:"first"`
	Cluster    string `json:"cluster"`
	Topic      string `json:"topic"`
	TopicID    string `json:"topic_id"`
	Partition  int32  `json:"partition"`
	Generation int32  `json:"generation"`
	Created    string `json:"created"`
	Nonce      string `json:"nonce"`
	CRC        string `json:"crc32c"`
}

func (g *genesis) crc() *string { return &g.CRC }

func (g *genesis) partition() (record.Partition, error) {
	p := record.Partition{Cluster: g.Cluster, Topic: g.Topic, Number: g.Partition, Generation: g.Generation}
	if n, err := hex.Decode(p.TopicID[:], []byte(g.TopicID)); err != nil || n != len(p.TopicID) {
		return p, fmt.Errorf("%q is not a topic id", g.TopicID)
	}
	return p, nil
}

// sealed is a small JSON object that contains its own checksum.
type sealed interface{ crc() *string }

// marshalSealed encodes v. The checksum is the CRC-32C of the same JSON with an empty checksum.
func marshalSealed(v sealed) ([]byte, error) {
	*v.crc() = ""
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return nil, err
	}
	*v.crc() = fmt.Sprintf("%08x", crc32.Checksum(b, castagnoli))
	return json.MarshalIndent(v, "", " ")
}

// unmarshalSealed decodes what marshalSealed wrote. Encoding v again must give the same bytes.
func unmarshalSealed(b []byte, v sealed) error {
	if err := json.Unmarshal(b, v); err != nil {
		return err
	}
	again, err := marshalSealed(v)
	if err == nil && !bytes.Equal(again, b) {
		err = errors.New("checksum mismatch")
	}
	return err
}

// firstOffset asks where a new chain begins.
func firstOffset(ctx context.Context, p record.Partition, want func(context.Context) (int64, error)) (int64, error) {
	first, err := want(ctx)
	if err == nil && first < 0 {
		err = fmt.Errorf("%d is not an offset", first)
	}
	if err != nil {
		return 0, fmt.Errorf("finding the start offset of %v: %w", p, err)
	}
	return first, nil
}

// found returns the chain's first offset from its genesis, which it creates if there is none.
func (m *files) found(ctx context.Context, id chainID, want func(context.Context) (int64, error)) (int64, error) {
	first, err := m.genesis(ctx, id)
	if !errors.Is(err, sinks.ErrNoChain) && !errors.Is(err, errOtherCluster) { // after a move, want redirects the caller to that chain
		return first, err
	}
	p := id.partition
	if first, err = firstOffset(ctx, p, want); err != nil {
		return 0, err
	}
	body, err := marshalSealed(&genesis{1, first, p.Cluster, p.Topic, hex.EncodeToString(p.TopicID[:]), p.Number, p.Generation,
		m.now().UTC().Format(time.RFC3339Nano), fmt.Sprintf("%x", objstore.NewNonce()), ""})
	if err != nil {
		return 0, err
	}
	stored, _, err := objstore.Once(ctx, m.bucket, id.dir+"/_genesis", body)
	if err != nil {
		return 0, fmt.Errorf("writing _genesis of %v: %w", p, err)
	}
	g, err := ownGenesis(stored, id)
	return g.First, err
}

// origin implements medium.
func (m *files) origin(ctx context.Context, id chainID) (int64, error) {
	b, err := m.bucket.Read(ctx, id.dir+"/_genesis")
	if errors.Is(err, objstore.ErrNotFound) {
		return 0, sinks.ErrNoChain
	}
	if err != nil {
		return 0, fmt.Errorf("reading _genesis of %v: %w", id.partition, err)
	}
	g, err := ownGenesis(b, id)
	return g.First, err
}

// genesis implements medium. The chain begins later if what was in front was deleted.
func (m *files) genesis(ctx context.Context, id chainID) (int64, error) {
	origin, err := m.origin(ctx, id)
	if err != nil {
		return 0, err
	}
	first, _, err := m.stateOf(ctx, id)
	return max(origin, first), err
}

var errOtherCluster = errors.New("offsets are not valid across clusters")

// ownGenesis parses a genesis and returns an error if it belongs to another partition.
func ownGenesis(b []byte, id chainID) (genesis, error) {
	g, err := parseGenesis(b, id.dir)
	if err != nil {
		return g, err
	}
	switch p, err := g.partition(); {
	case err != nil:
		return g, fmt.Errorf("%w: %s/_genesis: %v", avrofile.ErrDamaged, id.dir, err)
	case p.Cluster != id.partition.Cluster:
		return g, fmt.Errorf("%s/_genesis belongs to source cluster %q, not %q; %w", id.dir, p.Cluster, id.partition.Cluster, errOtherCluster)
	case p.TopicID != id.partition.TopicID:
		return g, fmt.Errorf("%s/_genesis belongs to topic id %x, which has the same prefix as the current id %x; use a different raw location for the stream",
			id.dir, p.TopicID, id.partition.TopicID)
	case p != id.partition:
		return g, fmt.Errorf("%w: %s/_genesis belongs to %v", avrofile.ErrDamaged, id.dir, p)
	}
	return g, nil
}

func parseGenesis(b []byte, dir string) (g genesis, err error) {
	if err := unmarshalSealed(b, &g); err != nil {
		return g, fmt.Errorf("%w: %s/_genesis: %v", avrofile.ErrDamaged, dir, err)
	}
	if g.Version != 1 || g.First < 0 {
		return g, fmt.Errorf("%s/_genesis has unsupported version %d", dir, g.Version)
	}
	return g, nil
}

// partitions implements medium. If a folder is damaged, it returns all others together with an error.
func (m *files) partitions(ctx context.Context, known bool) (out []record.Partition, damage error) {
	topics, err := m.bucket.Dirs(ctx, m.stream+"/")
	if err != nil {
		return nil, fmt.Errorf("listing the topics in raw: %w", err)
	}
	for _, t := range topics {
		if t[0] == '_' || m.migrating && t == "logs" {
			continue
		}
		numbers, err := m.bucket.Dirs(ctx, m.stream+"/"+t+"/")
		if err != nil {
			return nil, fmt.Errorf("listing the partitions in raw: %w", err)
		}
		for _, n := range numbers {
			path := t + "/" + n
			if p, ok := m.known.Load(path); ok && known {
				out = append(out, p.(record.Partition))
				continue
			}
			p, err := m.identify(ctx, path)
			switch {
			case err == nil:
				m.known.Store(path, p)
				out = append(out, p)
			case errors.Is(err, avrofile.ErrDamaged):
				damage = errors.Join(damage, err)
			default:
				return nil, err
			}
		}
	}
	return out, damage
}

// identify reads from the genesis in a folder which partition the chain belongs to.
func (m *files) identify(ctx context.Context, path string) (record.Partition, error) {
	dir := m.stream + "/" + path
	if _, _, _, _, err := record.ParsePath(path); err != nil {
		return record.Partition{}, fmt.Errorf("%w: %w", record.ErrForeignFolder, err)
	}
	b, err := m.bucket.Read(ctx, dir+"/_genesis")
	if errors.Is(err, objstore.ErrNotFound) {
		return record.Partition{}, fmt.Errorf("%w: %s contains objects but no _genesis", avrofile.ErrDamaged, dir)
	}
	if err != nil {
		return record.Partition{}, fmt.Errorf("reading _genesis of %s: %w", path, err)
	}
	g, err := parseGenesis(b, dir)
	if err != nil {
		return record.Partition{}, err
	}
	p, err := g.partition()
	if err != nil || p.Path() != path {
		return p, fmt.Errorf("%w: %s/_genesis belongs to %v", avrofile.ErrDamaged, dir, p)
	}
	return p, nil
}

// A directory keeps one of two layouts permanently. If one process owns it, that process appends to
// files, under a lock. If several nodes share it, commits are create-only objects, as on object
// storage: hosts can agree on who created a name first, but file locks over a network cannot be
// trusted.
//
// Opening a directory in the other layout would damage it, so each layout leaves a mark: the lock
// file, which is never removed, or the object _layout. Both sides look for the other's mark before
// and after they write their own. If two first starts race, at most one continues.
const (
	layoutName = "_layout"
	layoutText = "objects\n"
	lockName   = "lock"
)

// ErrLayout means that the directory is written in the other layout. Nothing was changed.
var ErrLayout = errors.New("incompatible raw store layout")

// openShared opens a directory that several nodes share.
func (s *Store) openShared(ctx context.Context, dir string) error {
	if err := s.noFiles(dir); err != nil {
		return err
	}
	if !s.opt.ReadOnly {
		if _, _, err := objstore.Once(ctx, s.opt.Bucket, s.opt.Stream+"/"+layoutName, []byte(layoutText)); err != nil {
			return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
		}
		if err := s.noFiles(dir); err != nil {
			return err
		}
	}
	return s.openLogs(ctx)
}

// openLogs opens what several processes share. It refuses what was written before there were logs:
// the partitions would begin again beside it.
func (s *Store) openLogs(ctx context.Context) error {
	m := newLogs(s.opt, s.codec)
	s.medium = m
	if _, begun, err := m.owners.Series.Newest(ctx); err != nil || begun || s.opt.Migrating {
		return err
	}
	topics, err := s.opt.Bucket.Dirs(ctx, s.opt.Stream+"/")
	if err != nil {
		return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
	}
	for _, t := range topics {
		if !strings.Contains(t, "~") {
			continue
		}
		numbers, err := s.opt.Bucket.Dirs(ctx, s.opt.Stream+"/"+t+"/")
		if err != nil {
			return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
		}
		for _, n := range numbers {
			key := s.opt.Stream + "/" + t + "/" + n + "/_genesis"
			if _, err := s.opt.Bucket.Read(ctx, key); err == nil {
				return &objstore.Error{Op: "open the raw store of stream " + s.opt.Stream, Kind: objstore.ErrPermission, Err: fmt.Errorf(
					"%w: %s is from storage format 1 or from a single-node directory, and needs a %w: stop all nodes and run `twgd migrate -c FILE`", ErrLayout, key, objstore.ErrMigration)}
			} else if !errors.Is(err, objstore.ErrNotFound) {
				return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
			}
		}
	}
	return nil
}

// openFiles opens a directory that this process owns.
func (s *Store) openFiles(ctx context.Context, dir string) error {
	if err := s.noObjects(ctx); err != nil {
		return err
	}
	s.medium = newFiles(s.opt, dir, s.codec)
	if s.opt.ReadOnly {
		return nil
	}
	lock, err := objstore.LockIn(s.opt.FS, filepath.Join(dir, s.opt.Stream, lockName))
	if err != nil {
		return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
	}
	if err := s.noObjects(ctx); err != nil {
		return errors.Join(err, lock.Unlock())
	}
	s.lock = lock
	return nil
}

// noFiles returns an error if a process has owned the directory alone.
func (s *Store) noFiles(dir string) error {
	if s.opt.Migrating {
		return nil
	}
	fsys := s.opt.FS
	if fsys == nil {
		fsys = objstore.OS
	}
	lock := filepath.Join(dir, s.opt.Stream, lockName)
	switch _, err := fsys.Stat(lock); {
	case err == nil:
		return &objstore.Error{Op: "open the raw store of stream " + s.opt.Stream, Kind: objstore.ErrPermission, Err: fmt.Errorf(
			"%w: %s marks a single-node directory, but the stream is configured with shared: true; convert it with `twgd migrate -c FILE`, set shared: false, or use a different raw location", ErrLayout, lock)}
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
	}
	return nil
}

// noObjects returns an error if several nodes share the directory.
func (s *Store) noObjects(ctx context.Context) error {
	if s.opt.Migrating {
		return nil
	}
	key := s.opt.Stream + "/" + layoutName
	switch _, err := s.opt.Bucket.Read(ctx, key); {
	case err == nil:
		return &objstore.Error{Op: "open the raw store of stream " + s.opt.Stream, Kind: objstore.ErrPermission, Err: fmt.Errorf(
			"%w: %s marks a shared directory, but the stream is configured with shared: false; set shared: true, or use a different raw location", ErrLayout, key)}
	case !errors.Is(err, objstore.ErrNotFound):
		return fmt.Errorf("raw store of stream %s: %w", s.opt.Stream, err)
	}
	return nil
}
