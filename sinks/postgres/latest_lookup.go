package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

var _ ability.KeyFinder = (*Sink)(nil)

// LacksKeys implements ability.KeyFinder. It looks up each key in the form in which a commit would write it.
func (s *Sink) LacksKeys(ctx context.Context, b *sinks.Batch) (lacks bool, _ error) {
	t := s.table()
	if t == nil || t.latest == nil {
		return false, nil
	}
	if len(t.key) == 0 { // the sink has created the table, and its first rows will choose the key
		return true, nil
	}
	keys, err := s.remainingKeys(t, b)
	if err != nil || len(keys) == 0 {
		return false, err
	}
	var equal []string
	for i, c := range t.key {
		equal = append(equal, fmt.Sprintf("%s = $%d::%s", quote(c.name), i+1, c.sqlType))
	}
	query := "SELECT FROM " + t.name.sql() + " WHERE " + strings.Join(equal, " AND ")
	err = s.session(ctx, "look up keys in "+t.name.String(), func(ss *session) error {
		for _, key := range keys {
			result := ss.conn.ExecParams(ctx, query, key, nil, []int16{1}, nil).Read()
			if result.Err != nil || result.CommandTag.RowsAffected() > 0 {
				return result.Err
			}
		}
		lacks = true
		return nil
	})
	return lacks, err
}

// remainingKeys returns the binary values of the key columns for each key whose last change in b leaves a row.
func (s *Sink) remainingKeys(t *table, b *sinks.Batch) (keys [][][]byte, _ error) {
	l := newLoad(s, t.layout)
	defer l.Discard()
	if err := l.Add(b); err != nil {
		return nil, err
	}
	x := identifier{load: l, table: t}
	if s.opts.ValueAs == Typed {
		x.placer = newPlacer(l, &t.planFor([]*column.Shape{b.Values.Shape()}, false).plan)
	}
	upserts, deletes, _ := x.identify()
	last := map[keyed.KeyHash]int{}
	for _, i := range slices.Concat(upserts, deletes) {
		last[l.changes[i].Key] = max(last[l.changes[i].Key], i)
	}
	for _, i := range upserts {
		if last[l.changes[i].Key] != i {
			continue
		}
		encoded, _ := x.appendKey(nil, i) // identify has accepted it
		cells := fields(encoded)
		var key [][]byte
		for range t.key {
			key = append(key, cells.bytes())
		}
		keys = append(keys, key)
	}
	return keys, nil
}
