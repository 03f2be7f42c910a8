package objstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// MigrationName is the object in a stream's folder that keeps nodes out during and after `twgd migrate`.
const MigrationName = "_migration"

// The states of a Migration.
const (
	MigrationCopying  = "copying"  // the folder is incomplete
	MigrationVerified = "verified" // the folder is complete, and the originals are being removed
	MigrationMoved    = "moved"    // the folder is no longer used
)

// ErrMigration means that a folder is being migrated, or that its content was moved elsewhere.
var ErrMigration = errors.New("migration")

// Migration is the content of that object; docs/internals/formats/migration.md describes it.
type Migration struct {
	Version int      `json:"version"`
	State   string   `json:"state"`
	Command string   `json:"command"`           // resumes the migration
	To      string   `json:"to,omitempty"`      // the new location, in state moved
	Removed bool     `json:"removed,omitempty"` // in state moved: the folder's content is no longer complete
	Moves   []string `json:"moves,omitempty"`   // identifies the plan, in the other states
}

// ReadMigration returns the marker of a stream's folder, or nil if it has none.
func ReadMigration(ctx context.Context, b Bucket, stream string) (*Migration, error) {
	key := stream + "/" + MigrationName
	body, err := b.Read(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m := new(Migration)
	if err := json.Unmarshal(body, m); err != nil || m.Version != 1 {
		return nil, &Error{Op: "read", Key: key, Kind: ErrPermission,
			Err: fmt.Errorf("%w marker is corrupt or from a later release; finish the migration with the release that started it", ErrMigration)}
	}
	return m, nil
}

// Write stores the marker in a stream's folder, replacing an earlier one.
func (m Migration) Write(ctx context.Context, b Bucket, stream string) error {
	m.Version = 1
	body, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	return b.Replace(ctx, stream+"/"+MigrationName, append(body, '\n'))
}

// Refusal explains why the folder cannot be used. It matches ErrMigration and ErrPermission.
func (m *Migration) Refusal(stream string) error {
	err := fmt.Errorf("a %w is unfinished; run `%s` again", ErrMigration, m.Command)
	if m.State == MigrationMoved {
		err = fmt.Errorf("a %w moved this data to %s; use the new configuration, and if `%s` was interrupted, run it again", ErrMigration, m.To, m.Command)
	}
	return &Error{Op: "open", Key: stream + "/", Kind: ErrPermission, Err: err}
}

// CheckMigration returns the Refusal of a stream's folder if it has a marker.
func CheckMigration(ctx context.Context, b Bucket, stream string) error {
	m, err := ReadMigration(ctx, b, stream)
	if m == nil {
		return err
	}
	return m.Refusal(stream)
}
