// Package expiry deletes the rows of a table sink that are older than its option retain.
//
// Rows expire by offset. The owner of a partition first stores a floor: an offset below which all records are older than
// the period. From then on, no audit expects those rows and nothing writes them again. One node for each table, its
// keeper, then deletes the rows below the floors. Floors only rise, so any number of processes may do either at once.
//
// A rebuild stores its lease and then reads the floors. A keeper reads the floors and then looks for the lease. So
// either the keeper waits, or the rebuild knows every row that the keeper deletes.
//
// docs/internals/formats/expiry.md describes the stored objects.
package expiry

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Floor states that all records below Offset are older than Cutoff.
type Floor struct {
	Offset int64
	Cutoff time.Time // in whole milliseconds
}

// nameFormat has the offset and the cutoff of a floor. The names sort by offset.
const nameFormat = "%020d-%d"

func (f Floor) name() string { return fmt.Sprintf(nameFormat, f.Offset, f.Cutoff.UnixMilli()) }

// parseFloor accepts only the results of Floor.name.
func parseFloor(name string) (Floor, bool) {
	var offset, millis int64
	_, err := fmt.Sscanf(name, nameFormat, &offset, &millis)
	f := Floor{Offset: offset, Cutoff: time.UnixMilli(millis)}
	return f, err == nil && f.name() == name
}

// Floors has the latest floors of a sink in ascending order, by the paths of their partitions.
type Floors map[string][]Floor

// Highest returns the offset below which a partition needs no rows, or 0.
func (all Floors) Highest(p record.Partition) int64 {
	floors := all[p.Path()]
	if len(floors) == 0 {
		return 0
	}
	return floors[len(floors)-1].Offset
}

// OlderThan returns the highest floor whose records are known to be older than t, or 0. Rows are deleted only below
// such a floor. After the period was extended, restored rows below the other floors are too young for that.
func (all Floors) OlderThan(p record.Partition, t time.Time) (offset int64) {
	for _, f := range all[p.Path()] {
		if !f.Cutoff.After(t) {
			offset = f.Offset
		}
	}
	return offset
}

// Store has the floors of one sink.
type Store struct {
	Bucket objstore.Bucket // raw's
	Stream string
	Sink   string
}

func (s Store) folder() string { return s.Stream + "/_expiry/" + s.Sink + "/" }

// Load returns the floors of all partitions. It lists their folder, and reads no object.
func (s Store) Load(ctx context.Context) (Floors, error) { return s.list(ctx, "") }

// Highest is Floors.Highest without listing the other partitions.
func (s Store) Highest(ctx context.Context, p record.Partition) (int64, error) {
	floors, err := s.list(ctx, p.Path()+"/")
	return floors.Highest(p), err
}

func (s Store) list(ctx context.Context, prefix string) (Floors, error) {
	entries, err := s.Bucket.List(ctx, s.folder()+prefix, "", 0)
	if err != nil {
		return nil, fmt.Errorf("list the expired offsets of sink %s: %w", s.Sink, err)
	}
	all := Floors{}
	for _, e := range entries {
		if f, ok := parseFloor(path.Base(e.Key)); ok {
			partition := path.Dir(strings.TrimPrefix(e.Key, s.folder()))
			all[partition] = append(all[partition], f)
		}
	}
	return all, nil
}

// keptFloors is how many floors of a partition stay. With the earlier ones, a concurrent listing always finds one, and
// an audit can tell which rows are overdue.
const keptFloors = 3

// Add stores a floor, and deletes the oldest of the earlier floors of its partition.
func (s Store) Add(ctx context.Context, p record.Partition, f Floor, earlier []Floor) error {
	folder := s.folder() + p.Path() + "/"
	err := s.Bucket.Create(ctx, folder+f.name(), nil)
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return fmt.Errorf("store the expired offsets: %w", err)
	}
	for _, old := range earlier[:max(len(earlier)+1-keptFloors, 0)] {
		if err := s.Bucket.Delete(ctx, folder+old.name()); err != nil {
			return fmt.Errorf("delete an earlier floor: %w", err)
		}
	}
	return nil
}
