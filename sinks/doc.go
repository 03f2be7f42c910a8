// Package sinks defines the interface between twgd and a destination. A sink makes rows durable and
// classifies its errors. twgd does the rest for all sinks alike: it decodes values, decides when to commit,
// retries with backoff, replays from the raw store ("raw"), and quarantines rejected records.
//
// To receive records in a Go function, use [Func]. docs/internals/writing-connectors.md has an example,
// and package sinktest verifies the contracts below.
//
// # Life cycle
//
// A sink consists of three types:
//
//   - [Config] is the options struct, decoded from YAML. Its tags are those that package sources lists.
//     Embed [Defaults] to implement only Target and New.
//   - [Sink] is a connection to the destination. Several may exist at once, in one process or in many:
//     other nodes, and commands such as `twgd audit`, create their own.
//   - [Writer] is one transaction or file. twgd calls Add for each [Batch], then Commit until it succeeds,
//     and finally Discard. [NewBufferedWriter] builds one from a single function.
//
// # Coverage
//
// A sink's coverage is the set of offsets that it has written, for each [Partition]. twgd reads it at
// startup, and writes whatever is missing from raw. Three rules give exactly-once delivery:
//
//   - Coverage is never ahead of the rows. Store it in the same transaction, or after them.
//   - Writes are idempotent. A span may be written again, out of order, or by two nodes at once, so
//     identify each row by its [RecordID], or by partition and offset.
//   - A batch's whole span is covered, even if some or all of its offsets have no row.
//
// A sink that cannot read its destination sets [Traits.WriteOnly]. twgd then stores its coverage beside
// raw, and delivery is at least once.
//
// A sink that needs each partition in offset order, or cannot store a row idempotently, sets [Traits.Ordered].
// Its coverage is one offset for each partition, and it drops the rows before that offset. It can recover a range
// only with [Traits.Replays].
//
// # Errors and rejects
//
// Return an [*Error] if the destination is at fault: [Retry] if the failure may pass, [Blocked] if an
// operator must act. No record is lost in either case. If a single record is at fault, pass a [Reject] to
// the [Report] function of Commit, and store the others.
//
// # Optional interfaces
//
// A sink supports more of twgd by implementing optional interfaces. They form four levels. Most sinks stop at the
// first or second, and each level needs only these:
//
//   - Write: [Config], [Sink] and [Writer]. Records are delivered, and `twgd audit` checks coverage and counts.
//   - Audit: [RowReader]. `twgd audit --values` compares each row with raw.
//   - Repair and erase: [Eraser] for `twgd forget`, and [TableRewriter] or [FileRewriter] for `twgd sink rebuild`.
//   - Replica: [Folder] and [Snapshotter]. The destination keeps the latest row of each key.
//
// The other interfaces adapt a level to a kind of destination, or make it faster. In the tables below, "On" is the
// type that has the methods, and "both" means the Sink and its Config. A method with a wrong signature silently
// turns its feature off, so assert each interface:
//
//	var _ sinks.RowReader = (*store)(nil)
//
// # Level 1: write
//
// For options that depend on the stream:
//
//	Interface        On      Enables                                       Without it
//	Completer        Config  defaults that depend on the stream            only the struct tags set defaults
//	Relaxable        Config  durable: false                                commits stay durable, and validate says so
//	Deriving         Config  derived tables (from)                         the option is refused
//	VolatileChecker  Config  a custom rule for tables that call a sidecar  such a table is refused if it uses unnest
//
// For files and tables:
//
//	Interface   On    Enables                                    Without it
//	Spot        Sink  one file for each range of offsets         Traits.Files must be false
//	Expirer     Sink  a retention period for files               files are kept forever
//	PerTopic    Sink  a separate table for each topic            all topics share the destination
//	Selective   Sink  tables that lack a column for some fields  every field is assumed to be stored
//	Typer       Sink  inferred columns take a table's types      the values alone decide
//	Linked      Sink  rereading the coverage after a reconnect   reconnects are not noticed
//	Inventory   Sink  detecting rows from an earlier raw store   a new raw store may load them again
//	Maintainer  Sink  run --once finishes due maintenance        Close may interrupt it
//
// For diagnostics:
//
//	Interface      On      Enables                                       Without it
//	Warner         Sink    warnings about the destination in the status  the guarantee is assumed to hold
//	Inspectable    Config  validate --connect shows such warnings        it shows no such warning
//	AccessChecker  Sink    validate --connect checks all privileges      only Open is tried
//	RowChecker     Sink    validate --connect checks recent records      only the known columns are checked
//	ColumnNamer    Sink    validate --connect shows renamed columns      columns are named like their fields
//	PartlyProbed   both    validate --connect says what it cannot check  a sink that opens counts as fully checked
//
// # Level 2: audit
//
// [RowReader] is enough. The others only make it faster.
//
//	Interface       On    Enables                                     Without it
//	RowReader       Sink  audit --values                              the audit of values is incomplete
//	ParallelReader  Sink  audit --values reads on all cores           it reads one partition at a time
//	Divider         Sink  audit and rebuild follow the table's files  they take one partition at a time
//	RowScanner      Sink  a Divider's files are audited in one pass   they are read for each partition
//
// # Level 3: repair and erase
//
// Implement [Eraser] and [TableRewriter] or [FileRewriter]. If erased rows can survive in the destination, add the
// interface that finds or reports them. The bulk interfaces must give the same results as the plain ones.
//
//	Interface        On    Enables                                       Without it
//	Eraser           Sink  forget                                        forget reports that the sink was not erased
//	TableRewriter    Sink  sink rebuild and retyping, for a table        a rebuild is refused
//	FileRewriter     Sink  sink rebuild and retyping, for files          a rebuild is refused
//	Sweeper          Sink  forget in old snapshots and orphan files      Erase is assumed to leave no copy
//	CopyFinder       Sink  forget lists copies made by other programs    such files are not searched
//	VersionReporter  Sink  a warning about old versions of objects       the store is assumed to keep none
//	BulkEraser       Sink  forget erases several partitions in one pass  it erases one at a time
//	BulkRewriter     Sink  rebuilds with few, large commits              a rebuild uses small transactions
//
// # Level 4: replica
//
// A [Folder] applies updates and deletes. Its rows change while they are audited, so the audit reads a [Snapshot].
//
//	Interface          On        Enables                                     Without it
//	Folder             both      one row per key                             one row per record
//	Snapshotter        Sink      the audit of a Folder                       that audit is incomplete
//	ValueKeyed         Config    a Folder with keys from the record's value  deletes use the record's key
//	Keyed              Config    a Folder that can take a derived table      it cannot take one
//	KeyChecker         Sink      validate --connect checks a Folder's keys   bad keys are found when they are written
//	TopicBlocker       Sink      operators can accept a topic's rejects      the sink is not told of that decision
//	Rereader           Sink      a Folder takes unchanged values from raw    it has only the records of its loads
//	RejectNoter        Writer    knowing which records could not be decoded  it does not hear of them
//	RepeatedRewriter   Sink      a second pass of a rebuild                  the sink cannot ask for one
//	Waiter             Sink      records that wait for other rows            the audit cannot name such records
//	TableIdentifier    Sink      audit notices a Folder's replaced table     it may name keys that forget erased
//	UnorderedSnapshot  Snapshot  rows in any order                           its rows must be in offset order
//	ForeignRowCounter  Snapshot  counting rows that no record has written    audit --end-to-end does not see such rows
package sinks
