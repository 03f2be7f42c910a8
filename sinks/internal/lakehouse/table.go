package lakehouse

import (
	"context"

	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// Table is a sink's connection to one table, and with keep: latest to the table of its deleted keys. It is safe for
// concurrent use.
type Table interface {
	tablesink.Table
	Name() string
	// Owner is Name, except that a table of deleted keys returns the name of the table with the rows.
	Owner() string
	Options() *TableOptions
	// LastSeen describes the latest version that was read, without a request. It returns nil if there is none.
	LastSeen() *Description
	// WasSeen reports whether LastSeen has a result. Unlike that, it leaves the version of an idle table packed.
	WasSeen() bool
	// Maintain does the maintenance that is due. Unlike the other methods, it applies Failure to its errors.
	Maintain(context.Context) error
	// MaintainLatest is like Maintain, but first reads the versions that other nodes have committed.
	MaintainLatest(context.Context) error
	// CommitOffers implements committer.Tables.Commit. It never creates or alters the table, and deletes no data file.
	CommitOffers(context.Context, []*committer.Pending) error
	// Completeness implements complete.Store.ReadCompleteness, and Heartbeat its StoreCompleteness.
	Completeness(context.Context) (complete.Version, error)
	Heartbeat(context.Context, complete.Cut) error
	// Withdraw implements complete.Store.WithdrawCompleteness.
	Withdraw(context.Context) error
	// Current reads the current version. It returns nil if the table does not exist.
	Current(context.Context) (Version, error)
	// TryFit is a tablesink.TryFit for the version last seen, or else for the table that the sink would create.
	TryFit(shape *column.Shape, partial bool) (mapping.Fit, error)
	// DropStatement returns the SQL with which the table's owner can drop a column.
	DropStatement(name string) string
	// Sweep calls SearchCurrent if the table exists, and then deletes or reports its other files with selected rows.
	Sweep(context.Context, *Sweep) error

	// Survey reads the current version without any cache, even if it is damaged. It returns nil if the table does not exist.
	Survey(context.Context) (*Survey, error)
	// Create creates the table if it does not exist.
	Create(context.Context) error
	// Evolve creates the table if necessary, and gives it the columns for a file.
	Evolve(context.Context, *tablesink.Encoded) error
	// StageAt turns an unused table of Shared.Twin into the replacement at a place.
	StageAt(Place)
	// AddRows commits the files of a load to a replacement, without coverage and without comparing keys. foreign says
	// that another engine may have written their rows.
	AddRows(ctx context.Context, rows *tablesink.Part, foreign bool) error
	// Swap gives the table the definition, rows and coverage of a replacement in one commit, after its deleted keys.
	// That commit applies only to a version that admit has accepted. Unless mask is 0, it becomes the table's Survey.Mask.
	Swap(ctx context.Context, stage Table, mask int64, admit func(*Survey) error) error
	// DeleteStaged deletes the data files for whose location staged returns true.
	DeleteStaged(ctx context.Context, staged func(location string) bool) error

	Close() error
}

// Version is one version of a table, which later commits do not change. It is used by one goroutine at a time.
type Version interface {
	// Rows returns its data files, and Keyed the same files in the same order for a lookup of keys.
	Rows() *tablesink.Scan
	Keyed() upsert.Files
	// Renamed pairs the names that a column has had.
	Renamed() ([][2]string, error)
	// AuditView returns the files, coverage, key and deleted keys of a table with one row per key.
	AuditView(context.Context) (upsert.View, error)

	// AddDeleted commits entries to the table of deleted keys. It hides no rows.
	AddDeleted(context.Context, []upsert.Deletion) error
	// CheckDelete returns an error if the table forbids removing rows.
	CheckDelete() error
	// Remove commits copies of files without their matching rows, or returns ErrReplaced. If plan is not nil, the
	// commit also adds its rows, and its deleted keys must be committed first.
	Remove(ctx context.Context, matches []tablesink.Match, plan *upsert.Plan) error
	// Expire is Remove for rows that may stay in earlier versions, so it leaves no work for a later erasure.
	Expire(ctx context.Context, matches []tablesink.Match) error
	// FinishErasure is called once no data file of the version has a selected row, even if none was removed.
	FinishErasure(context.Context, *Erasure) error
}

// Description is the metadata that decides whether rows fit a table.
type Description struct {
	Columns *mapping.Table
	Written bool   // twgd has committed to the table
	Key     string // the stored upsert.Key, if any
}

// Failure is Table.Failure for an error that may be nil.
func Failure(t Table, doing string, err error) error {
	if err == nil {
		return nil
	}
	return t.Failure(doing, err)
}

// withCurrent calls use with the current version if the table exists, and applies Failure to any error.
func withCurrent(ctx context.Context, t Table, doing string, use func(Version) error) error {
	v, err := t.Current(ctx)
	if v != nil && err == nil {
		err = use(v)
	}
	return Failure(t, doing, err)
}
