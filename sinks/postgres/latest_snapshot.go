package postgres

import (
	"context"
	"errors"
	"iter"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/latest"
)

var (
	_ sinks.Folder      = (*Sink)(nil)
	_ sinks.Snapshotter = (*Sink)(nil)
)

// Snapshot implements sinks.Snapshotter with a read-only transaction that only ctx limits.
func (s *Sink) Snapshot(ctx context.Context, f func(sinks.Snapshot) error) (result error) {
	if s.opts.Latest == nil {
		return errors.ErrUnsupported
	}
	t, err := s.keyedTable(ctx)
	if err != nil {
		return err
	}
	err = s.session(ctx, "read "+t.name.String(), func(ss *session) error {
		v := &snapshot{sink: s, table: t, session: ss, deleted: map[[8]byte]latest.Version{}}
		if _, err := ss.batch(ctx, beginRead()...); err != nil {
			return err
		}
		if err := v.readDeleted(ctx); err != nil {
			return err
		}
		if result = f(v); result != nil || ss.conn.IsClosed() {
			return nil
		}
		return ss.exec(ctx, "COMMIT")
	})
	return errors.Join(err, result)
}

// keyedTable returns the table as it is now. Another writer may have added its key or columns.
func (s *Sink) keyedTable(ctx context.Context) (*table, error) {
	if s.table() == nil {
		return nil, s.notOpen()
	}
	if err := s.reopen(ctx, true); err != nil {
		return nil, err
	}
	return s.table(), nil
}

type snapshot struct {
	sink    *Sink
	table   *table
	session *session
	deleted map[[8]byte]latest.Version // by the hash of the key's bytes, or with key_from: value, of its columns

	truncated latest.Truncates
}

func (v *snapshot) readDeleted(ctx context.Context) error {
	truncates, err := v.session.scan(ctx, selectTruncates(v.table))
	if err != nil {
		return err
	}
	v.truncated = truncatesIn(truncates)
	result := v.session.conn.ExecParams(ctx, "SELECT version, key_hash FROM "+v.table.side(deletedTable)+" WHERE table_name = $1 AND length(version) = 40",
		[][]byte{[]byte(v.table.name.table)}, nil, nil, []int16{1})
	for result.NextRow() {
		at := latest.Version(result.Values()[0])
		hash := at[latest.VersionKey:]
		if v.table.latest.FromValue {
			hash = result.Values()[1]
		}
		v.deleted[[8]byte(hash)] = at
	}
	_, err = result.Close()
	return err
}

func (v *snapshot) DeletedAfter(p record.Partition, r *record.Record, fields ...string) bool {
	at := latest.VersionOf(p).With(r)
	if v.truncated.Of(p.Topic).Removes(&at) {
		return true
	}
	hash := at[latest.VersionKey:]
	if v.table.latest.FromValue {
		key, ok := hashFields(v.table.key, fields)
		if !ok {
			return false
		}
		hash = key[:]
	}
	deleted, ok := v.deleted[[8]byte(hash)]
	return ok && deleted.After(&at)
}

// hashFields is hashKey for the fields of sinks.Snapshot.DeletedAfter. It returns false if they do not fit the key.
func hashFields(key []found, fields []string) (_ latest.KeyHash, ok bool) {
	if len(fields) != len(key) {
		return latest.KeyHash{}, false
	}
	var c converter
	var cells, scratch []byte
	for i, field := range fields {
		m := exact
		if t := &key[i].typ; t.format == formatBytea {
			cells = appendString(cells, []byte(field))
		} else if cells, m = c.fromString(cells, t, []byte(field)); m != exact {
			return latest.KeyHash{}, false
		}
	}
	return hashKey(&scratch, key, cells), true
}

func (v *snapshot) Keying() sinks.Keying {
	k := sinks.Keying{FromValue: v.table.latest.FromValue, IgnoreDeletes: v.table.latest.IgnoreDeletes, Typed: v.sink.opts.ValueAs == Typed}
	if !v.table.keyedByBytes() {
		for _, c := range v.table.key {
			k.Columns = append(k.Columns, c.name)
		}
	}
	return k
}

func (v *snapshot) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	set, err := v.sink.readSpans(ctx, v.session, v.table, v.table.stream, v.sink.opts.Sink, p)
	if err != nil {
		return set, v.sink.failure("read the coverage of "+p.String(), err)
	}
	return set, nil
}

func (v *snapshot) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		scan := rowScan{sink: v.sink, table: v.table, partition: p, spans: offsets.Spans()}
		err := scan.read(ctx, v.session, func(r sinks.StoredRow) bool { return yield(r, nil) })
		if err != nil && !errors.Is(err, errReadStopped) {
			yield(sinks.StoredRow{}, v.sink.failure("read the rows of "+p.String(), err))
		}
	}
}
