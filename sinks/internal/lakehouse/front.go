// Package lakehouse implements the sink methods that are the same for Iceberg and Delta tables: checks, reads,
// audits, erasures and repairs. It builds on packages tablesink and upsert.
//
// A sink holds a Shared, embeds its Front, and implements Table. The commit protocol, coverage, schema changes, the
// encoding of deletes and the purging of history stay in the sink. Nothing here depends on which format it serves.
package lakehouse

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
)

// Sink is what the sinks of both formats implement.
type Sink interface {
	ability.CommitSharer
	ability.Digester
	ability.KeyFinder
	ability.Migrator
	ability.Repairer
	ability.Replacer
	ability.RowExpirer
	complete.Carrier
	complete.Store
	sinks.Sink
	sinks.BulkEraser
	sinks.BulkRewriter
	sinks.Divider
	sinks.Folder
	sinks.Inventory
	sinks.KeyChecker
	sinks.Maintainer
	sinks.RepeatedRewriter
	sinks.Rereader
	sinks.RowChecker
	sinks.RowReader
	sinks.RowScanner
	sinks.Selective
	sinks.Snapshotter
	sinks.Sweeper
	sinks.TableIdentifier
	sinks.TopicBlocker
	sinks.Typer
	sinks.VersionReporter
}

// Front is embedded in a sink under an unexported name. Its exported methods become the sink's public API, so
// anything that only the sink needs belongs in Shared.
type Front struct{ shared *Shared }

// KeepsLatest implements sinks.Folder.
func (f *Front) KeepsLatest() bool { return f.shared.Keeper != nil }

// OmitsIDs implements ability.IDOmitter.
func (f *Front) OmitsIDs() bool { return f.shared.Encoder.Metadata.OmitsIDs() }

// AcceptRejects implements sinks.TopicBlocker.
func (f *Front) AcceptRejects(accepts sinks.Accepts) {
	if f.KeepsLatest() {
		f.shared.Keeper.Accepts = accepts
	}
}

// RereadWith implements sinks.Rereader.
func (f *Front) RereadWith(reread sinks.Reread) {
	if f.KeepsLatest() {
		f.shared.Keeper.Reread = reread
	}
}

// RewriteAgain implements sinks.RepeatedRewriter.
func (f *Front) RewriteAgain() bool { return f.KeepsLatest() && f.shared.Keeper.RewriteAgain() }

// Maintain implements sinks.Maintainer for the tables that the sink has read or written.
func (f *Front) Maintain(ctx context.Context) error {
	return f.shared.Upkeep.Now(ctx, func() (err error) {
		for _, t := range f.shared.Seen() {
			failure := t.Maintain(ctx)
			f.shared.Upkeep.Failed(t, failure)
			err = errors.Join(err, failure)
		}
		return err
	})
}

// Topic has the methods of Front that must be told the table if each topic has its own. When it is embedded beside a
// sink, they take precedence.
type Topic struct {
	shared *Shared
	table  Table
}

// Topic returns the part of the sink that stores one topic.
func (s *Shared) Topic(topic string) Topic { return Topic{shared: s, table: s.tableOf(topic)} }
