package delta

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

const (
	// deletedFolder has the table of deleted keys. VACUUM skips a folder whose name starts with an underscore.
	deletedFolder = "_twg_deleted/"
	// ownerProperty has the id of the table whose keys they are. Those of an earlier table in the folder are void.
	ownerProperty = "twgd.deleted-keys-of"
)

func (v *view) owns(deleted *view) bool {
	return deleted.exists() && deleted.Metadata.Properties[ownerProperty] == v.Metadata.ID
}

// readDeletedKeys returns the current version of the table of deleted keys.
func (v *view) readDeletedKeys(ctx context.Context) (files upsert.Files, _ error) {
	err := v.deletedKeys.read(ctx, func(deleted *view) error {
		if v.owns(deleted) {
			files = deleted.scan().keyed
			deleted.index.Prune(files.Files)
		}
		return nil
	})
	return files, v.deletedKeys.wrap(err)
}

// addDeletedKeys appends to the table of deleted keys. A row that is appended twice does no harm.
func (v *view) addDeletedKeys(ctx context.Context, rows []upsert.Deletion) error {
	if len(rows) == 0 {
		return nil
	}
	l := &tableLoad{}
	defer func() { l.upload.abandon() }()
	return v.deletedKeys.wrap(v.deletedKeys.transact(ctx, func(deleted *view) (*change, error) {
		switch {
		case l.upload.done():
			deleted.schedule(l.upload)
			return nil, nil
		case !v.owns(deleted):
			return v.adopt(deleted)
		}
		err := l.store(deleted, "", func(u *upload) error {
			spool := &datafile.Spool{Dir: v.sink.deps.SpoolDir}
			defer spool.Close()
			if err := upsert.WriteDeleted(v.sink.shared.Encoder.Rewriter, spool, deleted.Definition.Columns, rows); err != nil {
				return err
			}
			return u.addNew(ctx, spool, datafile.Placement{}, ownMark)
		})
		return &change{operation: "STREAMING UPDATE", upload: l.upload}, err
	}))
}

// superseded returns the rows that a compaction of the scanned files may drop, if they have deleted keys.
func (s *scan) superseded(ctx context.Context) (upsert.Positions, error) {
	if !s.view.sink.KeepsLatest() || s.view.deletedKeys != nil {
		return nil, nil
	}
	var locations []string
	for _, f := range s.Files {
		locations = append(locations, f.Location)
	}
	return s.view.scan().keyed.Superseded(ctx, locations)
}

// adopt returns the change that creates the table of deleted keys, or empties that of an earlier table.
func (v *view) adopt(deleted *view) (*change, error) {
	d := definition.Blank(v.sink.newProperties())
	if deleted.exists() {
		d = deleted.Definition
	}
	fit, err := d.Columns.Fit(upsert.DeletedSchema())
	if err == nil {
		d, err = d.With(fit.Table)
	}
	if err == nil {
		d, err = d.WithProperty(ownerProperty, v.Metadata.ID, "")
	}
	c, err := alter("CREATE OR REPLACE TABLE", d, err)
	if err == nil {
		c.remove = slices.Collect(maps.Values(deleted.state.Files))
	}
	return c, err
}

// wrap names the table in an error that is reported for another one.
func (t *table) wrap(err error) error {
	if err == nil {
		return nil
	}
	failure := t.Failure("use", err)
	failure.Reason = strings.TrimPrefix(failure.Reason, "delta: ")
	return failure
}
