package postgres

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

var (
	_ sinks.RepeatedRewriter = (*Sink)(nil)
	_ sinks.RepeatedRewriter = (*topicTables)(nil)
)

// revoke clears the values that rows have from records which leave them unchanged, so that earlier records
// can supply them. Such a value is a placeholder that was not recognized when its record was written.
func (c *carrier) revoke(ctx context.Context) error {
	rowsOf := map[keyed.KeyHash][]int{}
	for i := range c.load.changes {
		if change := &c.load.changes[i]; c.keys.keyed[i] && len(change.Unchanged) > 0 {
			rowsOf[change.Key] = append(rowsOf[change.Key], i)
		}
	}
	return c.eachKey(ctx, slices.Collect(maps.Keys(rowsOf)), func(ctx context.Context, keys []keyed.KeyHash) error {
		literals, versions := map[string][]string{}, map[string][]string{} // by the name of a value
		for _, key := range keys {
			text := c.keyLiteral(rowsOf[key][0])
			for _, i := range rowsOf[key] {
				for _, name := range c.load.changes[i].Unchanged {
					literals[name], versions[name] = append(literals[name], text), append(versions[name], hex.EncodeToString(c.load.changes[i].Version[:]))
				}
			}
		}
		var steps []statement
		for _, name := range slices.Sorted(maps.Keys(literals)) {
			if kept := c.table.others[name]; c.table.likeJDBC() && kept.hasDefault() { // the value is the default, and no placeholder
				continue
			}
			set := "_twg_unchanged = coalesce(t._twg_unchanged, '{}') || jsonb_build_object($1::text, '')"
			if value := clearSQL(c.table, name); value != "" {
				set += ", " + value
			}
			steps = append(steps, sql("UPDATE "+c.table.name.sql()+" t SET "+set+" FROM unnest($2::text[], $3::text[]) l (key, version) WHERE "+c.hasKey()+
				" AND coalesce(t._twg_unchanged ->> $1::text, encode(t._twg_version, 'hex')) = l.version", name, array(literals[name]), array(versions[name])))
		}
		if len(steps) == 0 {
			return nil
		}
		results, err := c.batch(ctx, steps...)
		for _, r := range results {
			if r.CommandTag.RowsAffected() > 0 {
				c.load.sink.needsEarlier.Store(true)
			}
		}
		return err
	})
}

// revokeDeletes forgets the deletes of records that an earlier query has filtered out, and that have a row
// now. Earlier records can then supply their unchanged values.
func (u *upserter) revokeDeletes(ctx context.Context) error {
	if !u.load.sink.opts.Derived {
		return nil
	}
	var keys []keyed.KeyHash
	var versions []string
	for _, g := range u.groups {
		for _, i := range g.rows {
			keys, versions = append(keys, u.load.changes[i].Key), append(versions, hex.EncodeToString(u.load.changes[i].Version[:]))
		}
	}
	revoked, err := u.query(ctx, "DELETE FROM "+u.table.side(deletedTable)+" d USING unnest($2::uuid[], $3::text[]) l (hash, version)"+
		" WHERE d.table_name = $1 AND d.key_hash = l.hash AND d.version = decode(l.version, 'hex') RETURNING 1", u.table.name.table, hashArray(keys), array(versions))
	if len(revoked) > 0 {
		u.load.sink.needsEarlier.Store(true)
	}
	return err
}

// RewriteAgain implements sinks.RepeatedRewriter.
func (s *Sink) RewriteAgain() bool { return s.needsEarlier.Swap(false) }

func (m *topicTables) RewriteAgain() (again bool) {
	for _, s := range m.opened() {
		again = s.RewriteAgain() || again
	}
	return again
}
