package move

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// begin stores the markers. The one in the new raw store comes first, because it identifies the plan.
func (m *plan) begin(ctx context.Context, _ *migrate.Progress) error {
	source := folder{m.Old.Raw.To, m.Old.Name}
	if source.singleNode() { // a node with another data directory may be using it
		lock, err := objstore.Lock(filepath.Join(source.dir(), lockName))
		if err != nil {
			return fmt.Errorf("%w; stop the node that uses it", err)
		}
		defer lock.Unlock()
	}
	for _, t := range m.transfers {
		if err := t.probe(ctx); err != nil {
			return fmt.Errorf("%s: %w", t.what, err)
		}
	}
	if err := m.mark(ctx, objstore.MigrationCopying); err != nil {
		return err
	}
	for _, t := range m.transfers {
		if err := t.retire(ctx, false); err != nil {
			return err
		}
	}
	return nil
}

// commit records that all copies are verified.
func (m *plan) commit(ctx context.Context, _ *migrate.Progress) error {
	return m.mark(ctx, objstore.MigrationVerified)
}

// end lets nodes start.
func (m *plan) end(ctx context.Context, _ *migrate.Progress) error {
	return m.home.with(ctx, func(b objstore.Bucket) error {
		changes := change.Store{Bucket: b, Stream: m.home.stream}
		for _, t := range m.transfers {
			if t.kind != lake {
				continue
			}
			if err := changes.MovePlace(ctx, t.sink, change.PlaceOf(t.from.at), change.PlaceOf(t.to.at)); err != nil {
				return err
			}
		}
		return b.Delete(ctx, m.home.stream+"/"+objstore.MigrationName)
	})
}

func (m *plan) mark(ctx context.Context, state string) error {
	marker := objstore.Migration{State: state, Command: m.Command}
	for _, t := range m.transfers {
		marker.Moves = append(marker.Moves, t.id())
	}
	return m.home.with(ctx, func(b objstore.Bucket) error { return marker.Write(ctx, b, m.home.stream) })
}

// retire marks an old location as moved. removed says that its content is about to be deleted.
func (t *transfer) retire(ctx context.Context, removed bool) error {
	if t.kind == quarantine {
		return nil
	}
	return t.from.with(ctx, func(b objstore.Bucket) error {
		if !t.inPlace {
			marker := objstore.Migration{State: objstore.MigrationMoved, Command: t.command, To: t.to.String(), Removed: removed}
			if err := marker.Write(ctx, b, t.from.stream); err != nil {
				return err
			}
		}
		if t.kind != rawStore || !t.from.singleNode() {
			return nil
		}
		// Releases that do not know the marker refuse a directory that has the marks of both layouts.
		return b.Replace(ctx, t.from.stream+"/"+layoutName, []byte("objects\n"))
	})
}

// probe checks both locations, and that they are not two names of one: removing the originals would then
// remove the copies.
func (t *transfer) probe(ctx context.Context) error {
	return t.with(ctx, func(from, to objstore.Bucket) error {
		if err := to.Probe(ctx); err != nil || t.inPlace {
			return err
		}
		key := t.probeKey()
		if err := from.Replace(ctx, key, nil); err != nil {
			return err
		}
		same, err := exists(ctx, to, key)
		if same {
			err = migrate.Refuse("%s and %s are the same location; spell it the same way in both configurations", t.from, t.to)
		}
		return errors.Join(err, from.Delete(ctx, key))
	})
}

// probeKey is the same in every attempt, so that the next one removes what a killed one has left.
func (t *transfer) probeKey() string {
	sum := sha256.Sum256([]byte(t.from.stream + " " + t.id()))
	return fmt.Sprintf("_probe-%x-a", sum[:8])
}
