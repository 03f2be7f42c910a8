package sinks

import (
	"context"
	"iter"
)

// Divider is implemented by sinks whose files hold the rows of several partitions. Audit and rebuild then work
// through all partitions together, one group of files after the other. If the sink is a BulkRewriter, its Replacement
// and WithRows must accept records of several partitions.
type Divider interface {
	// Divide returns parts that together have each of the offsets once, such that few files have rows of more than
	// one part. A part has about rows rows unless its files need more, and is cut if it would exceed maxRows.
	//
	// The result affects only the cost: the files may be replaced at any time.
	Divide(ctx context.Context, offsets map[Partition]SpanSet, rows, maxRows int64) ([]map[Partition]SpanSet, error)
}

// RowScanner is a RowReader that can read the rows of several partitions in one pass. A Snapshot may implement it too.
type RowScanner interface {
	// ScanRows yields the rows that ReadRows would yield for each partition, in groups of any order. An error
	// ends the sequence.
	ScanRows(ctx context.Context, offsets map[Partition]SpanSet) iter.Seq2[RowGroup, error]
}

// RowGroup reads some rows, those of one partition after those of another and each in offset order. It stops at
// an error of take, and returns it. Several groups may be read at once, also after their sequence has ended. A
// row's layout stays valid.
type RowGroup func(take func(Partition, StoredRow) error) error

// ParallelReader is a RowReader whose ReadRows may be called from several goroutines.
type ParallelReader interface {
	ReadsInParallel()
}

// BulkEraser is an Eraser whose files hold the rows of several partitions. Its methods are Erase and Search for
// several partitions in one pass. Rows that were removed, Keys and Others may be in the result of any of them.
type BulkEraser interface {
	Eraser

	EraseAll(ctx context.Context, records map[Partition][]Erased) (map[Partition]EraseResult, error)

	// SearchAll takes Query.Below from below.
	SearchAll(ctx context.Context, f Filter, below map[Partition]int64, erase bool) (map[Partition]EraseResult, error)
}
