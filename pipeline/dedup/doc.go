// Package dedup finds the records of a stream that have equal content. It hashes the content of
// each record, claims the hashes in the cluster's dedup set, and returns the records whose hash
// another record has claimed. It does not decide what happens to them.
//
// A collision would drop a record, so contents get a 128-bit hash with a random key that producers do
// not know. The key is separate from the cluster secret, so rotation does not affect it. Duplicates
// within a batch are resolved locally, because commands can overtake each other. The rest are claimed
// in groups, and batches leave in partition order.
//
// A claim names its record, so repeating it is safe. Claims younger than 2.5 s are never evicted;
// otherwise two retrying records could each be dropped in favor of the other. A later answer counts
// only if the set has lost no claim since the call began.
//
// While a leader answers (ADR 0021), batches wait for their check and hold the budget, which pauses the
// source. A revocation waits for them too, but offset commits do not. Without a leader, or after 10 s
// without an answer, whole batches pass, and a circuit breaker keeps the outage from slowing the
// stream. The outcome for each span is stored beside raw for the audit.
//
// Commands carry a fingerprint of the key, so a node with an obsolete key cannot replace the set. Lanes
// hold a span during its check, or recovery would write it unchecked. The last node to declare a window
// and capacity sets them.
package dedup
