// Package tablefeed is a source for tables that grow by immutable files. It polls a [Table] for changes,
// stores their file lists beside raw, and reads the files in shards. A file's number in its shard never
// changes, so a cursor can name it. docs/internals/formats/table-plan.md describes the stored objects.
package tablefeed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

// Limits of a table.
const (
	MaxShards = 256
	MaxFiles  = 500_000 // in one Change
)

// ErrGone is wrapped by the error about a file that will never be readable again. The rest of the file is
// recorded as a gap.
var ErrGone = errors.New("the file no longer exists")

// Table is the system that is read.
type Table interface {
	// Next returns the change after a position, or nil if there is none yet. The position is nil at the
	// first start. One goroutine calls it: again at once after a change, and otherwise every Options.Poll.
	// After an error, the files of earlier changes are still read. Wrap it with driver.Blocked if an
	// operator must act.
	Next(ctx context.Context, position json.RawMessage) (*Change, error)

	// Open returns the rows of a file whose Number is above skip. Another process may have listed the file.
	// ctx lasts until the Rows are closed. It is called concurrently, and must not modify c or f.
	//
	// An error of Open or Rows.Next may wrap ErrGone or filerows.ContentError. After any other, the file is
	// opened again.
	Open(ctx context.Context, c *Change, f *File, skip int64) (Rows, error)

	// Close is called once, after all Rows are closed.
	Close() error
}

// Change is what one version adds to a table. It is stored, so it must not contain secrets.
type Change struct {
	Position json.RawMessage `json:"position"`         // for the next call of Table.Next
	Detail   json.RawMessage `json:"detail,omitempty"` // for Table.Open
	Gap      string          `json:"gap,omitempty"`    // what could not be delivered before the files
	Files    []File          `json:"files,omitempty"`

	// Extended says that release 0.2.0 would misread the files. The change is stored in a version
	// that it refuses.
	Extended bool `json:"-"`
}

// File is a data file.
type File struct {
	Name   string          `json:"name"` // appears in messages and in sources.HeaderOrigin
	Size   int64           `json:"size"`
	Rows   int64           `json:"rows"` // 0 if unknown
	Detail json.RawMessage `json:"detail,omitempty"`
}

// Rows are the rows of a file. *filerows.Reader implements it.
type Rows interface {
	// Schema returns the Avro schema of the values, or an empty string if they are JSON.
	Schema() string
	// Next returns io.EOF after the last row. Numbers ascend, and may have holes.
	Next(*filerows.Row) error
	Close()
}

// Options configure a source.
type Options struct {
	Topic     string // if empty, the stream's name
	Shards    int    // 1 to MaxShards
	RateLimit int    // records per second on this node; 0 means no limit
	Poll      time.Duration
	OnError   string // "skip" records a gap for a corrupt file; otherwise its shard is blocked
}

var topicName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,248}$`)

// Check reports an invalid topic.
func (o Options) Check(report sources.Report) {
	if o.Topic != "" && !topicName.MatchString(o.Topic) {
		report("topic", o.Topic, "use at most 249 letters, digits, dots, hyphens and underscores")
	}
}

// New returns the source for a Table. It does not connect. Cursors refer to the stored plan, so the Table
// must recognize from the position that it has been replaced.
func New(t Table, traits sources.Traits, opt Options, deps sources.Deps) sources.Source {
	opt.Topic, opt.Shards = cmp.Or(opt.Topic, deps.Stream), max(opt.Shards, 1)
	return driver.New(newOrigin(t, opt, deps), driver.Options{Traits: traits, ID: "plan", Leased: true, Rate: float64(opt.RateLimit)}, deps)
}
