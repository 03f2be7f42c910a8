package parquetfile

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Rejects collects the rows that a load has set aside. The zero value is empty.
type Rejects struct {
	List     []sinks.Reject
	memory   int64
	reported int
}

// Add sets aside the record of row i of b, once for all of its rows.
func (r *Rejects) Add(b *sinks.Batch, i int, reason, detail string) {
	if n := len(r.List); n > 0 && r.List[n-1].Partition == b.Partition && r.List[n-1].Offset == b.Records[i].Offset {
		return
	}
	c := clone(&b.Records[i])
	r.List = append(r.List, sinks.Reject{Partition: b.Partition, Offset: c.Offset, ID: record.EnsureID(b.IDs[i], b.Partition, c), Reason: reason, Detail: detail, Record: c})
	r.memory += c.Size()
}

// Memory returns the bytes that the records take.
func (r *Rejects) Memory() int64 { return r.memory }

// Report reports each reject once.
func (r *Rejects) Report(ctx context.Context, report sinks.Report) error {
	if r.reported == len(r.List) {
		return nil
	}
	if err := report(ctx, r.List[r.reported:]); err != nil {
		return &sinks.Error{Kind: sinks.KindOf(err), Reason: "report rejects: " + err.Error(), Err: err}
	}
	r.reported = len(r.List)
	return nil
}

// Refusal returns why Writer.Add rejects r, or "".
func (l *Layout) Refusal(r *record.Record) string {
	if i := l.unreadable(r.Headers); i >= 0 {
		return fmt.Sprintf("the name of header %d is not UTF-8", i)
	}
	return ""
}

// Accepts reports whether Writer.Add writes r instead of rejecting it.
func (l *Layout) Accepts(r *record.Record) bool { return l.unreadable(r.Headers) < 0 }

// unreadable returns the index of the first header whose name is not UTF-8, or -1. Parquet has no
// other type for names, and one such name makes the whole file unreadable for most tools.
func (l *Layout) unreadable(headers []record.Header) int {
	if !l.own.Has(record.PartHeaders) {
		return -1
	}
	return slices.IndexFunc(headers, func(h record.Header) bool { return !utf8.ValidString(h.Key) })
}

// clone returns a deep copy.
func clone(r *record.Record) *record.Record {
	c := *r
	c.Key, c.Value, c.Headers = slices.Clone(r.Key), slices.Clone(r.Value), slices.Clone(r.Headers)
	for i := range c.Headers {
		c.Headers[i].Value = slices.Clone(c.Headers[i].Value)
	}
	return &c
}
