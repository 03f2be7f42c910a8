package postgres

import (
	"cmp"
	"context"
	"errors"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/interleave"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

// Sizes of a chunk, including the recordOverhead of its rows. Only one with a single row may exceed the limit.
const (
	chunkSize  = 2 << 20
	chunkLimit = 4 * chunkSize
)

const beginRead = `BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '500ms'; SET LOCAL max_parallel_workers_per_gather = 0`

var errChunkLimit = errors.New("the rows exceed the limit of a read")

// job is a read of a table's copy.
type job struct {
	*interleave.Read
	of *tableCopy // a fetcher uses only access and whole
}

// chunk has the rows of a job. Only the read of a whole table has several.
type chunk struct {
	job
	interleave.Result
	lines []byte // in the text format of COPY
	more  bool
	err   error // driver.ErrReopen if the table was altered
}

// lineWriter receives the output of COPY, which has one row in each message.
type lineWriter func(line []byte) error

func (w lineWriter) Write(line []byte) (int, error) { return len(line), w(line) }

// copyRows calls f with each row of a query, which is valid only during the call.
func copyRows(ctx context.Context, db *catalog.DB, query string, width int, f func([]pgoutput.Value) error) error {
	var row []pgoutput.Value
	_, err := db.Conn.CopyTo(ctx, lineWriter(func(line []byte) (err error) {
		if row, err = pgoutput.AppendCopied(row[:0], line, width); err != nil {
			return err
		}
		return f(row)
	}), "COPY ("+query+") TO STDOUT")
	return err
}

// fetcher runs jobs on one connection.
type fetcher struct {
	server server
	chunks chan<- *chunk
	db     *catalog.DB // nil until a job needs it
	buffer []byte
}

func (f *fetcher) run(ctx context.Context, jobs <-chan job) {
	defer f.close()
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-jobs:
			c := &chunk{job: j}
			if c.err = f.fetch(ctx, c); c.err != nil {
				f.close()
			}
			_ = f.send(ctx, *c) // fails only if ctx has ended
		}
	}
}

func (f *fetcher) close() {
	if f.db != nil {
		hangUp(f.db.Conn)
	}
	f.db, f.buffer = nil, nil
}

func (f *fetcher) send(ctx context.Context, c chunk) error {
	if len(f.buffer) > chunkLimit {
		c.lines, f.buffer = f.buffer, nil
	} else {
		c.lines, f.buffer = append([]byte(nil), f.buffer...), f.buffer[:0]
	}
	select {
	case f.chunks <- &c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *fetcher) fetch(ctx context.Context, c *chunk) (err error) {
	if f.db == nil {
		if f.db, err = f.server.sql(ctx); err != nil {
			return err
		}
	}
	err = f.server.yielding(ctx, f.db.Conn.PID(), func(ctx context.Context) error { return f.read(ctx, c) })
	switch {
	case code(err) != "" && f.db.Exec(ctx, "ROLLBACK") == nil: // the query may name what is gone
		return cmp.Or(c.verify(ctx, f.db), err)
	case err != nil || c.of.whole:
		return err
	}
	return c.verify(ctx, f.db)
}

// verify checks that the table has not been altered since the session's inspection. A snapshot would not show that: it is
// taken before the table's lock, and finds a table empty that was rewritten in between.
func (j job) verify(ctx context.Context, db *catalog.DB) error {
	leaves := j.of.access.Leaves
	if j.Range != nil {
		leaves = leaves[j.Range.Part:][:1]
	}
	if same, err := db.Unaltered(ctx, j.of.access, leaves); !same {
		return cmp.Or(err, driver.ErrReopen)
	}
	return nil
}

// read leaves the last rows of a job in the buffer.
func (f *fetcher) read(ctx context.Context, c *chunk) error {
	query, err := f.begin(ctx, c)
	if err != nil {
		return err
	}
	_, err = f.db.Conn.CopyTo(ctx, lineWriter(func(line []byte) (err error) {
		switch size := c.Size + len(line); {
		case len(line) > wal.MaxMessage:
			return errTooLarge
		case c.Size > 0 && size > chunkSize && c.of.whole:
			c.Size, err = 0, f.send(ctx, chunk{job: c.job, Result: c.Result, more: true})
		case c.Size > 0 && size > chunkLimit:
			return errChunkLimit
		}
		f.buffer, c.Size = append(f.buffer, line...), c.Size+len(line)+recordOverhead
		return err
	}), "COPY ("+query+") TO STDOUT; COMMIT")
	return err
}

// begin takes the snapshot of a job, and returns its query.
func (f *fetcher) begin(ctx context.Context, c *chunk) (query string, err error) {
	begin, part := beginRead, uint32(0)
	if c.Range != nil {
		begin, part = begin+"; SET LOCAL enable_seqscan = off", c.of.access.Leaves[c.Range.Part].OID
	}
	if err := f.db.Exec(ctx, begin); err != nil {
		return "", err
	}
	result, err := f.db.Snapshot(ctx, part)
	if err != nil {
		return "", err
	}
	c.Result = *result
	if query, err = f.db.Select(ctx, c.of.access, c.Read); err != nil || !c.of.whole {
		return query, err
	}
	// The rows of a whole table are sent before its transaction ends, so it is locked and verified first.
	if err := f.db.Exec(ctx, query+" LIMIT 0"); err != nil {
		return "", err
	}
	other, err := f.server.sql(ctx)
	if err != nil {
		return "", err
	}
	defer hangUp(other.Conn)
	return query, c.verify(ctx, other)
}
