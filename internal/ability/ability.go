// Package ability finds the optional interfaces of a sink, and of its options, writers and snapshots. No other
// package of the pipeline asserts them. Each result has a field for each interface, which is nil if the value does
// not implement it. Package sinks documents what they enable, and has the functions KeepsLatest, KeyingOf and DeletesBy
// for the remaining ones.
//
// The set of public interfaces is closed. A hook that only built-in sinks need is declared here.
package ability

import (
	"context"

	"github.com/stream-arrow/twgd/internal/change/removal"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
)

// Sink holds the optional interfaces of a sinks.Sink, by level.
type Sink struct {
	// Write
	Spot            sinks.Spot
	Tailer          Tailer
	Expirer         sinks.Expirer
	Linked          sinks.Linked
	Inventory       sinks.Inventory
	PerTopic        sinks.PerTopic
	Selective       sinks.Selective
	Typer           sinks.Typer
	Maintainer      sinks.Maintainer
	Warner          sinks.Warner
	AccessChecker   sinks.AccessChecker
	RowChecker      sinks.RowChecker
	ColumnNamer     sinks.ColumnNamer
	PartlyProbed    sinks.PartlyProbed
	IDOmitter       IDOmitter
	Preflighter     Preflighter
	Cataloger       Cataloger
	CommitSharer    CommitSharer
	Historian       Historian
	TimeStore       complete.Store
	TimeCarrier     complete.Carrier
	SuspectReporter SuspectReporter

	// Audit
	RowReader      sinks.RowReader
	ParallelReader sinks.ParallelReader
	Divider        sinks.Divider
	RowScanner     sinks.RowScanner
	Digester       Digester

	// Repair and erase
	TableRewriter   sinks.TableRewriter
	FileRewriter    sinks.FileRewriter
	BulkRewriter    sinks.BulkRewriter
	Eraser          sinks.Eraser
	BulkEraser      sinks.BulkEraser
	Sweeper         sinks.Sweeper
	CopyFinder      sinks.CopyFinder
	CopySearcher    CopySearcher
	VersionReporter sinks.VersionReporter
	Resender        Resender
	Repairer        Repairer
	Replacer        Replacer
	Converter       Converter
	Truncatable     Truncatable
	RowExpirer      RowExpirer
	Remover         removal.Lister

	// Replica
	Snapshotter      sinks.Snapshotter
	KeyChecker       sinks.KeyChecker
	KeyFinder        KeyFinder
	TopicBlocker     sinks.TopicBlocker
	Rereader         sinks.Rereader
	RepeatedRewriter sinks.RepeatedRewriter
	Waiter           sinks.Waiter
	TableIdentifier  sinks.TableIdentifier
	TableNamer       TableNamer
	Migrator         Migrator
	SourceTyper      SourceTyper
}

// Of returns the abilities of a sink, which may be nil or held in any of its interfaces.
func Of(sink any) (can Sink) {
	can.Spot, _ = sink.(sinks.Spot)
	can.Tailer, _ = sink.(Tailer)
	can.Expirer, _ = sink.(sinks.Expirer)
	can.CommitSharer, _ = sink.(CommitSharer)
	can.Linked, _ = sink.(sinks.Linked)
	can.Inventory, _ = sink.(sinks.Inventory)
	can.PerTopic, _ = sink.(sinks.PerTopic)
	can.Selective, _ = sink.(sinks.Selective)
	can.Typer, _ = sink.(sinks.Typer)
	can.Maintainer, _ = sink.(sinks.Maintainer)
	can.Warner, _ = sink.(sinks.Warner)
	can.AccessChecker, _ = sink.(sinks.AccessChecker)
	can.RowChecker, _ = sink.(sinks.RowChecker)
	can.ColumnNamer, _ = sink.(sinks.ColumnNamer)
	can.PartlyProbed, _ = sink.(sinks.PartlyProbed)
	can.IDOmitter, _ = sink.(IDOmitter)
	can.Preflighter, _ = sink.(Preflighter)
	can.Cataloger, _ = sink.(Cataloger)
	can.Historian, _ = sink.(Historian)
	can.TimeStore, _ = sink.(complete.Store)
	can.TimeCarrier, _ = sink.(complete.Carrier)
	can.SuspectReporter, _ = sink.(SuspectReporter)
	can.RowReader, _ = sink.(sinks.RowReader)
	can.ParallelReader, _ = sink.(sinks.ParallelReader)
	can.Divider, _ = sink.(sinks.Divider)
	can.RowScanner, _ = sink.(sinks.RowScanner)
	can.Digester, _ = sink.(Digester)
	can.TableRewriter, _ = sink.(sinks.TableRewriter)
	can.FileRewriter, _ = sink.(sinks.FileRewriter)
	can.BulkRewriter, _ = sink.(sinks.BulkRewriter)
	can.Eraser, _ = sink.(sinks.Eraser)
	can.BulkEraser, _ = sink.(sinks.BulkEraser)
	can.Sweeper, _ = sink.(sinks.Sweeper)
	can.CopyFinder, _ = sink.(sinks.CopyFinder)
	can.CopySearcher, _ = sink.(CopySearcher)
	can.VersionReporter, _ = sink.(sinks.VersionReporter)
	can.Resender, _ = sink.(Resender)
	can.Repairer, _ = sink.(Repairer)
	can.Replacer, _ = sink.(Replacer)
	can.Converter, _ = sink.(Converter)
	can.Truncatable, _ = sink.(Truncatable)
	can.RowExpirer, _ = sink.(RowExpirer)
	can.Remover, _ = sink.(removal.Lister)
	can.Snapshotter, _ = sink.(sinks.Snapshotter)
	can.KeyChecker, _ = sink.(sinks.KeyChecker)
	can.KeyFinder, _ = sink.(KeyFinder)
	can.TopicBlocker, _ = sink.(sinks.TopicBlocker)
	can.Rereader, _ = sink.(sinks.Rereader)
	can.RepeatedRewriter, _ = sink.(sinks.RepeatedRewriter)
	can.Waiter, _ = sink.(sinks.Waiter)
	can.TableIdentifier, _ = sink.(sinks.TableIdentifier)
	can.TableNamer, _ = sink.(TableNamer)
	can.Migrator, _ = sink.(Migrator)
	can.SourceTyper, _ = sink.(SourceTyper)
	return can
}

// Options holds the optional interfaces of a sinks.Config.
type Options struct {
	Completer       sinks.Completer
	Relaxable       sinks.Relaxable
	Deriving        sinks.Deriving
	VolatileChecker sinks.VolatileChecker
	Inspectable     sinks.Inspectable
	PartlyProbed    sinks.PartlyProbed
	Rehearsable     Rehearsable
	Overridable     Overridable
	RowRetainer     RowRetainer
	TypeTaker       TypeTaker
	TableConfigurer TableConfigurer
	TableSharer     TableSharer
}

// OfOptions returns the abilities of a sink's options, which may be nil.
func OfOptions(options sinks.Config) (can Options) {
	can.Completer, _ = options.(sinks.Completer)
	can.Relaxable, _ = options.(sinks.Relaxable)
	can.Deriving, _ = options.(sinks.Deriving)
	can.VolatileChecker, _ = options.(sinks.VolatileChecker)
	can.Inspectable, _ = options.(sinks.Inspectable)
	can.PartlyProbed, _ = options.(sinks.PartlyProbed)
	can.Rehearsable, _ = options.(Rehearsable)
	can.Overridable, _ = options.(Overridable)
	can.RowRetainer, _ = options.(RowRetainer)
	can.TypeTaker, _ = options.(TypeTaker)
	can.TableConfigurer, _ = options.(TableConfigurer)
	can.TableSharer, _ = options.(TableSharer)
	return can
}

// Writer holds the optional interfaces of a sinks.Writer.
type Writer struct {
	Replacement sinks.Replacement
	RejectNoter sinks.RejectNoter
	Spiller     Spiller
	EmptyStorer EmptyStorer
}

// EmptyStorer is implemented by the sinks.Writer of a file.
type EmptyStorer interface {
	// StoreEmpty follows a Commit without rows. It creates the file anyway, so that an upload of the same file by
	// another process fails. A file that already exists stays.
	StoreEmpty(context.Context) error
}

// Spiller is implemented by a sinks.Writer that can move its rows to the disk and stay open.
type Spiller interface {
	// Spillable returns the memory that Spill would free, or 0 if that is not worth it.
	Spillable() int64
	// Spill leaves any error to Commit.
	Spill()
}

// OfWriter returns the abilities of a writer.
func OfWriter(w sinks.Writer) (can Writer) {
	can.Replacement, _ = w.(sinks.Replacement)
	can.RejectNoter, _ = w.(sinks.RejectNoter)
	can.Spiller, _ = w.(Spiller)
	can.EmptyStorer, _ = w.(EmptyStorer)
	return can
}

// Snapshot holds the optional interfaces of a sinks.Snapshot.
type Snapshot struct {
	RowScanner        sinks.RowScanner
	UnorderedSnapshot sinks.UnorderedSnapshot
	ForeignRowCounter sinks.ForeignRowCounter
}

// OfSnapshot returns the abilities of a snapshot.
func OfSnapshot(s sinks.Snapshot) (can Snapshot) {
	can.RowScanner, _ = s.(sinks.RowScanner)
	can.UnorderedSnapshot, _ = s.(sinks.UnorderedSnapshot)
	can.ForeignRowCounter, _ = s.(sinks.ForeignRowCounter)
	return can
}
