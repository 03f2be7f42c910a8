// Package driver turns a small [Origin] into a sources.Source. The driver assigns offsets, shares logs
// among nodes by lease, reads ahead within the stream's budget, pauses, limits the rate, and reconnects
// with backoff. An Origin only lists its logs and reads one from a cursor.
//
// # Writing a source
//
// Define an options struct that embeds [Defaults], and give it three methods: Describe states the
// guarantees (see sources.Described), Probe tests the connection, and New calls [New] with the Origin. The
// options struct can be the Origin itself. docs/internals/writing-connectors.md has a complete source, and
// package sources lists the struct tags and the optional interfaces.
//
// # Delivery
//
// Each [Piece] that a [Reader] returns is stored in one atomic write, together with its cursor. After a
// restart or a change of owner, [Origin.Open] receives the cursor of the last stored piece.
//
//   - An origin that can be read again from a cursor, such as a file, delivers each record exactly once.
//     Describe it with sources.PositionInRaw and Traits.Replayable.
//   - An origin that redelivers until it is acknowledged, such as a queue, delivers at least once. Describe
//     it with sources.PositionInSender and Traits.Prompt, acknowledge in [Piece.Done], and use
//     [Start.Recent] to detect redeliveries.
//
// Record values are JSON objects, or Avro with the header that sources.Deps.Schema returns.
//
// # Errors
//
// Return errors instead of retrying. The driver shows them in the status, closes the Reader, and opens a
// new one at the stored cursor. Wrap an error with [Blocked] if an operator must act, or with [Permanent]
// if `twgd run --once` should also fail without waiting. Errors must not contain secrets or record data.
package driver
