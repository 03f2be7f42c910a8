package txlog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/table/complete"
)

// State is one version of a table. Its maps change with the next version, but their values, Protocol and Metadata do not.
type State struct {
	Version    int64 // -1 if the table does not exist
	Protocol   *Protocol
	Metadata   *Metadata
	Txns       map[string]*Txn
	Domains    map[string]*Domain
	Files      map[string]*Add // by FileID.Path
	Tombstones map[FileID]*Remove
	InCommit   int64 // the in-commit timestamp of this version, or 0
	Restored   int64 // the latest version that is known to be a RESTORE, or 0
	// ForeignDelete is the latest version in which another engine is known to have deleted rows, or 0.
	ForeignDelete int64
	// NotedFrom is the version from which on all entries that the log has were read. A checkpoint says nothing of the
	// operations in earlier ones.
	NotedFrom int64
	// Times has the operation parameters with complete.Prefix, from the latest entry that is known to have any. It is nil
	// if a RESTORE follows that entry. The map is replaced and never changed.
	Times map[string]string
}

// FileID identifies a data file with one deletion vector.
type FileID struct{ Path, Vector string }

// identify gives the spellings of a path one FileID. Spark takes /a, file:/a and file:///a for the same file.
func identify(uri string, v *Vector) FileID {
	path := Unescape(uri)
	if local, ok := strings.CutPrefix(path, "file:/"); ok {
		path = "/" + strings.TrimLeft(local, "/")
	}
	return FileID{path, v.ID()}
}

func newState() *State {
	return &State{Version: -1, Txns: map[string]*Txn{}, Domains: map[string]*Domain{}, Files: map[string]*Add{}, Tombstones: map[FileID]*Remove{}}
}

// Clone returns a copy that later versions do not change.
func (s *State) Clone() *State {
	c := *s
	c.Txns, c.Domains, c.Files, c.Tombstones = maps.Clone(s.Txns), maps.Clone(s.Domains), maps.Clone(s.Files), maps.Clone(s.Tombstones)
	return &c
}

// Txn returns the version of an application, or 0.
func (s *State) Txn(app string) int64 {
	if t := s.Txns[app]; t != nil {
		return t.Version
	}
	return 0
}

// Live returns the action that the table has for the same data file, or nil.
func (s *State) Live(a *Add) *Add { return s.Files[identify(a.Path, nil).Path] }

// Has reports whether the table has a file with the same deletion vector.
func (s *State) Has(a *Add) bool {
	live := s.Live(a)
	return live != nil && live.Vector.ID() == a.Vector.ID()
}

// apply does not depend on the order of the actions within one version.
func (s *State) apply(a Action) {
	s.Protocol, s.Metadata = cmp.Or(a.Protocol, s.Protocol), cmp.Or(a.Metadata, s.Metadata)
	if a.Txn != nil {
		s.Txns[a.Txn.App] = a.Txn
	}
	if d := a.Domain; d != nil && d.Removed {
		delete(s.Domains, d.Name)
	} else if d != nil {
		s.Domains[d.Name] = d
	}
	if a.Remove != nil {
		r, id := *a.Remove, identify(a.Remove.Path, a.Remove.Vector)
		if live := s.Files[id.Path]; live != nil && live.Vector.ID() == id.Vector {
			delete(s.Files, id.Path)
		}
		r.Extended, r.Partition = false, nil // they may be the values of erased rows
		s.Tombstones[id] = &r
	}
	if a.Add != nil {
		id := identify(a.Add.Path, a.Add.Vector)
		s.Files[id.Path] = a.Add
		delete(s.Tombstones, id)
	}
}

// advance applies the entry of the next version.
func (s *State) advance(actions []Action) error {
	s.Version++
	for _, a := range actions {
		s.apply(a)
	}
	s.note(s.Version, actions)
	return s.check(entryKey(s.Version))
}

// note takes what only the entry of a version says.
func (s *State) note(version int64, actions []Action) {
	info := infoOf(actions)
	if info.Operation == "RESTORE" {
		s.Restored = max(s.Restored, version)
		s.Times = nil
	} else if times := info.times(); len(times) > 0 {
		s.Times = times
	}
	if isForeignDelete(actions) {
		s.ForeignDelete = max(s.ForeignDelete, version)
	}
	if version == s.Version {
		s.InCommit = *cmp.Or(info.InCommit, new(int64))
	}
}

// times returns the parameters that say through what time the table is complete.
func (i *Info) times() map[string]string {
	times := map[string]string{}
	for key, value := range i.Parameters {
		var text string
		if strings.HasPrefix(key, complete.Prefix) && json.Unmarshal(value, &text) == nil {
			times[key] = text
		}
	}
	return times
}

func infoOf(actions []Action) *Info {
	if i := slices.IndexFunc(actions, func(a Action) bool { return a.Info != nil }); i >= 0 {
		return actions[i].Info
	}
	return &Info{}
}

func (s *State) check(key string) error {
	if s.Protocol == nil || s.Metadata == nil {
		return corrupt(key, "the table has no protocol or no metadata")
	}
	return s.checkSize(key)
}

var errTooLarge = fmt.Errorf("the table has more than %d data files and tombstones; run OPTIMIZE and VACUUM", MaxFiles)

func (s *State) checkSize(key string) error {
	if len(s.Files)+len(s.Tombstones) > MaxFiles {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, key, errTooLarge)
	}
	return nil
}

// Expire drops the tombstones for which expired returns true.
func (s *State) Expire(expired func(*Remove) bool) {
	maps.DeleteFunc(s.Tombstones, func(_ FileID, r *Remove) bool { return expired(r) })
}

// DropRedundant keeps only the latest tombstone of each data file and of each file of deletion vectors, which protect
// the same files from a vacuum as all do. A commit that hides rows in a hundred files adds a hundred tombstones.
func (s *State) DropRedundant() {
	latest := map[FileID]*Remove{} // each key has a data file or a file of vectors
	files := func(r *Remove) []FileID {
		if r.Vector == nil || r.Vector.Storage == "i" {
			return []FileID{{Path: r.Path}}
		}
		return []FileID{{Path: r.Path}, {Vector: r.Vector.Text}}
	}
	for _, r := range s.Tombstones {
		for _, f := range files(r) {
			if latest[f] == nil || r.Time().After(latest[f].Time()) {
				latest[f] = r
			}
		}
	}
	s.Expire(func(r *Remove) bool {
		return !slices.ContainsFunc(files(r), func(f FileID) bool { return latest[f] == r })
	})
}

// Time returns when the file was removed. Without a timestamp, that is long ago.
func (r *Remove) Time() time.Time { return time.UnixMilli(*cmp.Or(r.Deleted, new(int64))) }
