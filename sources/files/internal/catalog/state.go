// Package catalog stores which files were discovered, and numbers their parts. A part's number
// never changes, so a cursor can name it. docs/internals/formats/discovery.md describes the objects.
package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

// MaxShards is the most shards that a source can have.
const MaxShards = 256

// rememberFor is how long a missing file is recognized if it returns, such as after a remount.
const rememberFor = 7 * 24 * time.Hour

// File is the latest knowledge about a file, under whichever name. A stored File is never modified.
type File struct {
	ID     uint64
	Shard  int
	Name   string
	Format string // by the extension of its first name; may be empty
	folder.Stat

	// Folders has the columns that the directories of its first name give to its rows; see package hive.
	Folders string
	// Markers says that null markers do not make a CSV column text. It is stored so that the file gives the
	// same rows after a change of sample_types.
	Markers bool
	// EmptyRows says that CSV rows of empty fields are records. It is stored for the same reason.
	EmptyRows bool

	// End is how many stored bytes belong to parts. Print and Sum describe them, unless the file is
	// in a bucket.
	End   int64
	Print folder.Fingerprint
	Sum   uint32

	Lines  int64 // line terminators before End
	Sample int64 // bytes of text that decide the layout; 0 means the default

	Whole    bool  // it is binary, compressed or in a bucket, so parts cannot end at lines
	Torn     bool  // End is not after a line terminator
	Replaced bool  // its name has other content now
	Refused  bool  // it was skipped before its first row, so all its parts are Refused
	Gone     int64 // when it was found missing, in seconds since 1970; 0 if it exists
}

// Part is a section of a file that is read in one go.
type Part struct {
	Number uint64
	File   uint64
	From   text.Position
	// To is where the part ends: in the uncompressed text, or in the stored bytes if Whole is set.
	To int64
	// After is the size at which an earlier part read a Whole file. Those rows are skipped.
	After int64
	Whole bool
	Torn  bool // it begins inside a line
	Lost  bool // the file went missing before this became complete
	// Refused parts yield no rows. If the file becomes readable, a later part starts it over.
	Refused bool
}

// Change is stored atomically. Its files replace those with the same ID.
type Change struct {
	Files []*File
	Parts []Part
}

// state is the result of all changes.
type state struct {
	id       uint64 // random; differs if the catalog was ever lost
	nextPart uint64
	nextFile uint64
	settled  uint64 // nextPart at the latest snapshot
	files    map[uint64]*File
	shards   []shard
}

type shard struct {
	parts []Part
	floor uint64 // the number after the last part that was dropped
}

func newState() *state { return &state{nextPart: 1, nextFile: 1, files: map[uint64]*File{}} }

func (s *state) shard(n int) *shard {
	for len(s.shards) <= n {
		s.shards = append(s.shards, shard{})
	}
	return &s.shards[n]
}

func (s *state) apply(c Change) {
	for _, f := range c.Files {
		s.files[f.ID], s.nextFile = f, max(s.nextFile, f.ID+1)
	}
	for _, p := range c.Parts {
		sh := s.shard(s.files[p.File].Shard)
		sh.parts, s.nextPart = append(sh.parts, p), max(s.nextPart, p.Number+1)
	}
}

// from returns the parts with at least that number.
func (sh *shard) from(number uint64) []Part {
	i, _ := slices.BinarySearchFunc(sh.parts, number, func(p Part, n uint64) int { return cmp.Compare(p.Number, n) })
	return sh.parts[i:]
}

// compacted returns a copy without the parts that were read, and the files that are long gone. read
// has the first part of each shard that may be unread. Parts since the previous snapshot stay,
// because raw can lose its last write in a power failure.
func (s *state) compacted(read map[int]uint64, now time.Time) *state {
	out := &state{id: s.id, nextPart: s.nextPart, nextFile: s.nextFile, files: maps.Clone(s.files)}
	needed := map[uint64]bool{}
	for n, sh := range s.shards {
		kept := sh.from(min(read[n], s.settled))
		if dropped := len(sh.parts) - len(kept); dropped > 0 {
			sh.floor = sh.parts[dropped-1].Number + 1
		}
		out.shards = append(out.shards, shard{slices.Clone(kept), sh.floor})
		for _, p := range kept {
			needed[p.File] = true
		}
	}
	maps.DeleteFunc(out.files, func(id uint64, f *File) bool {
		return f.Gone != 0 && !needed[id] && now.Sub(time.Unix(f.Gone, 0)) > rememberFor
	})
	return out
}
