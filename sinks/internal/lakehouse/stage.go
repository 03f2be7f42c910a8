package lakehouse

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
)

// Place is where the replacement of a table is staged. Its metadata is below Dir in Bucket, out of the sight of readers.
// Its data files are in the table's own folder, where an erasure finds them, and have Tag in their names.
type Place struct {
	Bucket objstore.Bucket
	Dir    string // with a trailing slash
	Tag    string
}

// StagedMark starts each Tag.
const StagedMark = "staged-"

// OfKeys returns the place for the table's deleted keys.
func (p Place) OfKeys() Place { return Place{p.Bucket, p.Dir + "keys/", p.Tag} }

// Empty objects in a Place, which outlast an erasure.
const (
	seededKey   = "seeded"   // the replacement can be continued
	swappingKey = "swapping" // a commit may have added its files to the table; it sorts last
)

// ErrStale means that the table was changed in a way that voids the work so far.
var ErrStale = errors.New("it was altered or replaced during the rebuild; run the command again")

// staged implements ability.Staged.
type staged struct {
	sinks.Sink
	tables   []*replacement // those that are not swapped yet
	prepared bool
}

// replacement is the staged version of one table.
type replacement struct {
	*repair
	twin  sinks.Sink
	stage Table
	place Place

	checksum uint64 // of the carried rows, as the table had them
	fileSums map[fileVersion]uint64

	catchUps int // how often its swap has stopped with an ability.BehindError
}

// Stage implements ability.Replacer. A table that does not exist is created first.
func (f *Front) Stage(ctx context.Context, g ability.Goal, id string) (ability.Staged, error) {
	sink, twin := f.shared.Twin()
	twin.Upkeep.Suspend(true)
	if f.KeepsLatest() {
		twin.Keeper.Accepts, twin.Keeper.Reread = f.shared.Keeper.Accepts, f.shared.Keeper.Reread
		twin.Keeper.Staging = true
	}
	f.shared.mu.Lock()
	f.shared.twins = append(f.shared.twins, twin)
	f.shared.mu.Unlock()
	s := &staged{Sink: sink}
	return s, forEach(f.shared.repairs(g), "stage the replacement of", func(r *repair) error {
		t := &replacement{repair: r, twin: sink, stage: twin.tableOf(r.partitions[0].Topic), fileSums: map[fileVersion]uint64{}}
		s.tables = append(s.tables, t)
		return t.start(ctx, id)
	})
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:8])
}

// start continues the replacement with an id if it is intact, and otherwise begins it.
func (r *replacement) start(ctx context.Context, id string) error {
	r.replacing = true
	err := r.read(ctx)
	if r.survey == nil && err == nil {
		if err = r.create(ctx); err == nil {
			err = r.read(ctx)
		}
	}
	if err != nil {
		return err
	} else if r.survey == nil {
		return ErrStale
	}
	if err := r.check(ctx, true); err != nil {
		return err
	}
	r.staging = true
	r.checksum, err = r.sumCarried(ctx, r.survey)
	if err != nil {
		return err
	}
	if r.older != nil { // since an interruption, raw may have lost more records, or the older rows may have changed
		id += fmt.Sprint(r.older, r.checksum)
	}
	r.place = r.placeOf(StagedMark + digest(r.dir(), id, r.survey.Identity))
	r.stage.StageAt(r.place)
	resumes, err := r.intact(ctx)
	if err != nil {
		return err
	}
	tags, err := r.goal.Scratch.Dirs(ctx, r.dir())
	for _, tag := range tags {
		if err == nil && strings.HasPrefix(tag, StagedMark) && (tag != r.place.Tag || !resumes) {
			err = r.discard(ctx, r.placeOf(tag))
		}
	}
	if !resumes && err == nil {
		if err = r.survey.Seed(ctx, r.stage, r.layout); err == nil {
			err = r.inheritErased(ctx)
		}
		if err == nil {
			err = r.carry(ctx)
		}
		if err == nil {
			err = r.place.Bucket.Replace(ctx, r.place.Dir+seededKey, nil)
		}
	}
	if err == nil {
		_, err = r.stage.Current(ctx) // rows are encoded for the columns that were seen last
	}
	return err
}

func (r *repair) dir() string { return r.goal.ScratchPrefix + digest(r.table.Name()) + "/" }

func (r *repair) placeOf(tag string) Place {
	return Place{r.goal.Scratch, r.dir() + tag + "/", tag}
}

func (p Place) has(ctx context.Context, key string) (bool, error) {
	found, err := p.Bucket.List(ctx, p.Dir+key, "", 1)
	return len(found) > 0, err
}

// findEarlierStages sets r.swapping and r.abandoned.
func (r *repair) findEarlierStages(ctx context.Context) error {
	stored, err := r.goal.Scratch.List(ctx, r.dir(), "", 0)
	swapping := map[string]bool{}
	for _, e := range stored {
		tag, name, _ := strings.Cut(strings.TrimPrefix(e.Key, r.dir()), "/")
		swapping[tag] = swapping[tag] || name == swappingKey
	}
	for _, tag := range slices.Sorted(maps.Keys(swapping)) {
		if swapping[tag] && r.shared.Keeper != nil {
			r.swapping = append(r.swapping, r.placeOf(tag))
		} else if strings.HasPrefix(tag, StagedMark) {
			r.abandoned = append(r.abandoned, r.placeOf(tag))
		}
	}
	return err
}

// intact reports whether the replacement was begun, and has all its files. Other programs take those for orphans.
func (r *replacement) intact(ctx context.Context) (bool, error) {
	if seeded, err := r.place.has(ctx, seededKey); !seeded || err != nil {
		return false, err
	}
	v, err := r.stage.Survey(ctx)
	if v == nil || err != nil || v.Keys == nil && r.shared.Keeper != nil {
		return false, err
	}
	for ; v != nil; v = v.Keys {
		if lost, err := v.findLost(ctx, nil); len(lost)+len(v.damage()) > 0 || err != nil {
			return false, err
		}
	}
	return true, nil
}

// discard deletes a replacement, and its data files unless the table may have them.
func (r *repair) discard(ctx context.Context, p Place) error {
	swapping, err := p.has(ctx, swappingKey)
	if !swapping && err == nil {
		err = r.table.DeleteStaged(ctx, func(location string) bool { return strings.Contains(location, p.Tag) })
	}
	if err == nil {
		err = p.Bucket.Delete(ctx, p.Dir+seededKey)
	}
	if err != nil {
		return err
	}
	stored, err := p.Bucket.List(ctx, p.Dir, "", 0)
	for i := 0; i < len(stored) && err == nil; i++ {
		err = p.Bucket.Delete(ctx, stored[i].Key)
	}
	return err
}
