// Package rowstate answers which offsets of a partition should have rows in a sink. Audits, rebuilds, retries and
// repairs of raw all ask it, so that they agree. There are three answers:
//
//   - [Erasures.Forbidden] offsets must have no row, because a request has erased their records, or the records that
//     replaced them in a replica.
//   - [Excused] offsets need no row, for example because the sink has rejected their records.
//   - [Records.Reproducible] offsets are those whose rows can be written again from raw. Any other row exists only in
//     the sink, so a rebuild must keep it or ask for permission to drop it.
//
// A lane asks a [Filter] which records of its backlog to leave out.
//
// There is no set of expected rows, because the filters of a query and the keys of a replica decide that too.
// ability.MayBeOthers tells whether another program may have written a row.
package rowstate
