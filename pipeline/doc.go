// Package pipeline runs a stream: it moves records from a source into the raw store, and from there
// into sinks.
//
// [Config] describes a stream, [Stream] runs it, and [Status] reports its state. [RawReader] gives
// commands such as audit and rebuild access to its data, whether or not it is running.
//
// A batch of records passes these stages:
//
//  1. The [Intake] admits it within the memory budget, stores it in raw, and only then commits its
//     position to the source.
//  2. If deduplication is on, the intake finds its duplicates and logs those that it drops.
//  3. Each sink's lane (package lane) queues it. A lane without room reads it from raw later, so a slow
//     sink does not delay the source.
//  4. For a sink with typed rows, the lane decodes the values (packages schema and codec) and evaluates
//     the queries of the sink's derived table (package tables).
//  5. The lane logs rejected records, commits the rows, and records which offsets the sink covers.
//
// In a cluster, package recovery lets all nodes share the backlog of a lane. A stream without raw has
// one sink, and commits only the positions that this sink covers; see [Gate].
//
// Other work runs beside these stages, or in a command:
//
//   - Package audit compares the sinks with raw, and package forget erases records from both.
//   - Packages internal/apply and internal/rebuild make existing rows follow an edit, and repair them.
//   - Package internal/follow makes replicas follow the schema changes of their source.
//   - Package internal/trim deletes old records from raw, and old files and rows from sinks.
//   - Package internal/rejectlog stores and counts the rejects that the lanes report.
//   - Package internal/completeness finds the time through which each table is complete.
//
// Lanes, audits, changes and repairs ask package internal/rowstate which offsets should have rows.
// docs/internals/architecture.md describes the shared packages in the module's own internal folder.
//
// The files config*.go, stream*.go, status*.go and reader*.go have the configuration, the lifecycle, the
// status and the commands on a stream's data. stream_open.go creates the parts of a stream, and
// stream_workers.go lists the goroutines that run beside the intake. intake.go has the [Intake], and
// trial.go has the [Trial], which runs queries without storing anything.
package pipeline
