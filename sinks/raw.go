package sinks

import (
	"context"
	"errors"
	"time"
)

// Raw is the durable, readable store that every record of a stream enters first. Package sinks/raw
// implements it; a connector does not. A partition's contiguous commits are its chain. One atomic write
// holds the records and the next position. Methods on different partitions may run concurrently; each
// partition has one Append in flight.
type Raw interface {
	// Begin opens the chain of p for writing, taking it over from other processes, and returns its head. If the chain does not exist yet,
	// it begins at the offset that genesis returns. That is a create-only write: if two writers
	// race, both get the first one's offset. Begin is called before anything of p is fetched.
	Begin(ctx context.Context, p Partition, genesis func(context.Context) (int64, error)) (Head, error)

	// Earlier returns the chain that continues with the records of p, if p has no chain of its own: one that
	// was created before the brokers assigned topic ids. Its partition keeps the zero topic id, so that record
	// ids do not change.
	Earlier(ctx context.Context, p Partition) (Partition, bool, error)

	// Append stores the batches in one commit. They must follow each other, beginning at the head.
	//
	// If Stored.Lost is true, another process has taken the chain over. Nothing is stored, and nothing
	// will be until Begin takes it back.
	//
	// If Ours is false, the Append of an earlier assignment in this process has committed at this
	// place, and Head says where the chain ends now. Our batches are not stored, and the caller must
	// drop the records before that head.
	//
	// If Ours is true, the head may still be below the end of the last batch: an earlier attempt,
	// whose answer was lost, had stored fewer batches. The caller appends the rest next.
	//
	// Append opens the chain again if End has closed it, which an earlier assignment may do late.
	//
	// Any other error leaves the head unchanged. The same Append may be retried, with the same or
	// more batches.
	Append(ctx context.Context, p Partition, batches []*RecordBatch) (Stored, error)

	// End waits for an Append in flight, then closes the chain of p and its files.
	End(p Partition)

	// Head returns the head of the chain as stored now, for readers. It returns ErrNoChain if p has
	// no chain.
	Head(ctx context.Context, p Partition) (Head, error)

	// Read calls f with the stored batches of p that overlap s, in order and trimmed to s. Read
	// stops at the head, without an error.
	//
	// A batch and the bytes of its records are valid until f returns, because their memory is used
	// again for the next ones. If f keeps any of it for longer, it calls Retain, and Release when
	// it is done with it.
	Read(ctx context.Context, p Partition, s Span, f func(*RecordBatch) error) error

	// Written returns when the commit that holds offset was written, by the writer's clock. It
	// returns false if the offset is not stored yet.
	Written(ctx context.Context, p Partition, offset int64) (time.Time, bool, error)

	// Partitions lists the chains that exist.
	Partitions(ctx context.Context) ([]Partition, error)

	Close() error
}

// Head is the end of a chain.
type Head struct {
	Genesis     int64 // the chain's first offset
	Last        int64 // the first offset of the last commit; Genesis if nothing is stored
	Next        int64 // the next offset to store
	LeaderEpoch int32 // of the last record or marker stored; -1 if unknown
}

// Stored is the result of one Append.
type Stored struct {
	Head
	Lost    bool
	Ours    bool
	Written time.Time // the writer's time, as stored in the commit
	Bytes   int64     // bytes written to the store
}

// ErrNoChain means that a partition is not in raw.
var ErrNoChain = errors.New("partition not found in raw")
