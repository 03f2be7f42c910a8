package postgres

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// deliver holds the values of rejected records, and then moves all values that concern the load as far as they can go.
func (c *carrier) deliver(ctx context.Context) error {
	for _, i := range slices.Sorted(maps.Keys(c.load.refused)) {
		if c.keys.keyed[i] && !c.load.isDelete(i) {
			c.holdRecord(i)
		}
	}
	if len(c.entries) == 0 && !c.active {
		return nil
	}
	if len(c.entries) > 0 || len(c.moves) > 0 { // otherwise collect has read all there is
		if err := c.insert(ctx); err != nil {
			return err
		}
		if err := c.read(ctx); err != nil {
			return err
		}
	}
	byKey := map[keyed.KeyHash][]heldValue{}
	var unneeded []heldValue
	for _, v := range c.values {
		if v, needed := c.moves.route(v); needed {
			byKey[v.key] = append(byKey[v.key], v)
		} else {
			unneeded = append(unneeded, v)
		}
	}
	if len(unneeded) > 0 {
		if _, err := c.batch(ctx, c.refile(unneeded, nil)...); err != nil {
			return err
		}
	}
	return c.eachKey(ctx, slices.Collect(maps.Keys(byKey)), func(ctx context.Context, keys []keyed.KeyHash) error { return c.supplyHeld(ctx, keys, byKey) })
}

// supplyHeld writes held values to the rows of some keys, and removes those that are no longer needed.
func (c *carrier) supplyHeld(ctx context.Context, keys []keyed.KeyHash, byKey map[keyed.KeyHash][]heldValue) error {
	stored, err := c.readKeys(ctx, keys)
	if err != nil {
		return err
	}
	byName := map[string][]heldValue{}
	var all, held []heldValue
	for _, key := range keys {
		taken, kept := stored[key].sift(byKey[key], c.load.rewrite != nil)
		all, held = append(all, byKey[key]...), append(held, kept...)
		for _, v := range taken {
			byName[v.name] = append(byName[v.name], v)
		}
	}
	var steps []statement
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if set := c.assignHeld(name); set != "" {
			steps = append(steps, c.withValues(byName[name], "UPDATE "+c.table.name.sql()+" t SET "+set+", _twg_unchanged = t._twg_unchanged || jsonb_build_object(c.name, l.lineage)"+
				" FROM "+c.table.side(carriedTable)+" c, "+valueList+" WHERE "+isListed+" AND "+c.hasKey()))
		}
	}
	_, err = c.batch(ctx, append(steps, c.refile(all, held)...)...)
	return err
}

// assignHeld returns the assignment of the held value c.value, or "" if the table has no place for it.
func (c *carrier) assignHeld(name string) string {
	if f, ok := c.table.others[name]; ok && !f.inKey && !reservedColumn(name) && f.unwritable() == "" {
		return quote(name) + " = coalesce(c.value::" + f.sqlType + ", " + emptyValue(f) + ")"
	}
	member, ok := strings.CutPrefix(name, keyed.ExtraPrefix)
	if !ok || c.plan.extra == nil {
		return ""
	}
	object := fmt.Sprintf("(coalesce(t._extra::jsonb, '{}') - %s || CASE WHEN c.value IS NULL THEN '{}' ELSE jsonb_build_object(%[1]s, c.value::jsonb) END)", literal(member)+"::text")
	if !c.plan.extra.required() {
		object = "nullif(" + object + ", '{}')"
	}
	return column.Extra + " = " + object + "::" + c.plan.extra.sqlType
}

// valueList has the values of withValues, and isListed joins their entries c to it.
const (
	valueList = "unnest($2::uuid[], $3::bigint[], $4::uuid[], $5::text[], $6::text[]) l (filed, id, hash, lineage, key)"
	isListed  = "c.table_name = $1 AND c.key_hash = l.filed AND c.id = l.id"
)

// withValues returns a statement that uses valueList.
func (c *carrier) withValues(values []heldValue, text string) statement {
	var filed, keys []keyed.KeyHash
	var ids, lineages []string
	for _, v := range values {
		filed, keys, ids, lineages = append(filed, v.filed), append(keys, v.key), append(ids, v.id), append(lineages, hex.EncodeToString(v.lineage))
	}
	return sql(text, c.table.name.table, hashArray(filed), array(ids), hashArray(keys), array(lineages), c.keyArray(keys))
}

// refile returns the statements that remove all values except the held ones, and file these under the keys that they have reached.
func (c *carrier) refile(all, held []heldValue) []statement {
	stays := map[string]bool{}
	for _, v := range held {
		stays[v.id] = true
	}
	carried := c.table.side(carriedTable)
	return []statement{
		c.withValues(slices.DeleteFunc(all, func(v heldValue) bool { return stays[v.id] }), "DELETE FROM "+carried+" c USING "+valueList+" WHERE "+isListed),
		c.withValues(held, "UPDATE "+carried+" c SET key_hash = l.hash, version = decode(l.lineage, 'hex') FROM "+valueList+" WHERE "+isListed+
			" AND c.version <> decode(l.lineage, 'hex')"),
	}
}
