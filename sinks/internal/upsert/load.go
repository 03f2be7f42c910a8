package upsert

import (
	"context"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Load is a sinks.Replacement without the commit protocol. It encodes the rows of all records, since which of them
// win is known only at the commit.
type Load struct {
	*tablesink.Load
	keeper  *Keeper
	again   bool
	changes map[*tablesink.Part]*Changes
}

// Begin returns a Load that encodes its rows with an empty tablesink.Load. again means that it is for a rebuild, so
// that a record replaces the row that it already has.
func (k *Keeper) Begin(l *tablesink.Load, again bool) *Load {
	return &Load{Load: l, keeper: k, again: again, changes: map[*tablesink.Part]*Changes{}}
}

// Changes is what a Load does to one table.
type Changes struct {
	keeper *Keeper
	table  tablesink.Table
	part   *tablesink.Part
	again  bool

	key       Key
	fitted    bool // some record has had that key
	runs      map[record.Partition]keyRun
	all       []change // the deletes; once read is true, all changes by key
	read      bool
	deletes   int64 // records that have no row and were not rejected
	truncates keyed.Truncates
	moves     moves
	removed   tablesink.Spans // the records whose rows a rebuild removes
}

func (k *Keeper) newChanges(t tablesink.Table) *Changes {
	return &Changes{keeper: k, table: t, runs: map[record.Partition]keyRun{}, truncates: keyed.Truncates{}, removed: tablesink.Spans{}}
}

// Changes returns those of a part.
func (l *Load) Changes(part *tablesink.Part) *Changes {
	if l.changes[part] == nil {
		c := l.keeper.newChanges(part.Table)
		c.part, c.again, l.changes[part] = part, l.again, c
	}
	return l.changes[part]
}

// Add implements sinks.Writer.
func (l *Load) Add(b *sinks.Batch) error {
	if len(b.Records) == 0 || b.Values == nil || b.Values.Rows() != len(b.Records) {
		return l.Load.Add(b)
	}
	c := l.Changes(l.PartFor(b.Partition))
	if c.read {
		return fmt.Errorf("add %v of %v: the writer was closed by Commit", b.Span, b.Partition)
	}
	return l.Load.Add(c.add(b, func(i int, reason, detail string) { l.Reject(b, i, reason, detail) }))
}

// Remove implements sinks.Replacement.
func (l *Load) Remove(p record.Partition, records []sinks.Erased) {
	part := l.PartFor(p)
	offsets, _ := tablesink.Identify(records)
	offsets.Union(l.Changes(part).removed[p])
	l.Changes(part).removed[p], part.Spans[p] = offsets, l.Spans()[p] // the part now knows p, even if nothing is added
}

// changeMemory is what a commit needs for each change: the change itself, and the row that it replaces.
const changeMemory = 200

// Size implements sinks.Writer.
func (l *Load) Size() sinks.Size {
	size := l.Load.Size()
	size.Rows += l.deletes()
	size.Held += size.Rows * changeMemory
	return size
}

func (l *Load) deletes() (n int64) {
	for _, c := range l.changes {
		n += c.deletes
	}
	return n
}

// CommitWith is that of tablesink.Load, after the keys were checked.
func (l *Load) CommitWith(ctx context.Context, report sinks.Report, commit func(context.Context, *tablesink.Part) error) (sinks.Receipt, error) {
	for _, c := range l.changes {
		if l.again || sinks.IsReplay(ctx) { // these report their rejects
			break
		}
		if err := c.checkKeys(ctx); err != nil {
			return sinks.Receipt{}, err
		}
	}
	receipt, err := l.Load.CommitWith(ctx, report, commit)
	if err == nil {
		receipt.Rows += l.deletes()
	}
	return receipt, err
}

// Key returns the Key that a table must record with these changes, given the one that it has.
func (c *Changes) Key(stored Key) (Key, error) {
	switch err := c.keeper.CheckKey(stored); {
	case err != nil || !c.fitted:
		return stored, err
	case !stored.known():
		return c.key, nil
	case !stored.equal(c.key):
		return stored, &sinks.Error{Kind: sinks.Fenced, Reason: "another writer has chosen its key while the rows were waiting"}
	}
	return stored, nil
}

// add notes the deletes and truncates of b, and returns its other rows in the form of the table's.
func (c *Changes) add(b *sinks.Batch, reject func(i int, reason, detail string)) *sinks.Batch {
	if !c.fitted {
		c.key = c.keeper.keyFor(c.table, b.Values.Shape(), b.Values)
	}
	a := adder{Changes: c, form: c.keeper.formOf(b.Values.Shape(), c.key), batch: b, partition: keyed.VersionOf(b.Partition), run: c.runs[b.Partition], reject: reject}
	var state []*column.Column
	for _, f := range tablesink.StateFields() {
		state = append(state, column.New(f.Type))
	}
	var without []int
	var hash keyed.KeyHash
	for i := range b.Records {
		version := a.partition.With(&b.Records[i])
		k, hasRow := a.record(i, &version)
		if !hasRow {
			without = append(without, i)
		}
		state[0].AppendBytes(k.append(hash[:0]))
		state[1].AppendBytes(version[:])
		unchanged := a.unchanged(i)
		if hasRow && unchanged != nil {
			a.noteMove(i, &version, unchanged)
			state[2].AppendBytes(unchanged.text())
		} else {
			state[2].AppendNull()
		}
	}
	c.runs[b.Partition] = a.run
	rows, root := *b, column.NewBatch(&column.Shape{})
	root.EndRows(len(b.Records))
	rows.Values = root.Extend(a.form.shape, append(a.columns(), state...)...)
	return rows.Without(without)
}

// adder is the state of Changes.add.
type adder struct {
	*Changes
	form      *form
	batch     *sinks.Batch
	partition keyed.Version
	hasher    hasher
	run       keyRun
	reject    func(i int, reason, detail string)
}

// text returns a text field of the envelope in row i, or nil.
func (a *adder) text(field, i int) []byte {
	if field == keyed.NoField || a.batch.Values.Column(field).Value(i).Null() {
		return nil
	}
	return a.batch.Values.Column(field).Value(i).Bytes()
}

// record handles row i, and returns its key if the table gets the row.
func (a *adder) record(i int, version *keyed.Version) (_ key, hasRow bool) {
	o, operation, refusal := &a.keeper.options, a.text(a.form.operation, i), a.text(a.form.refusal, i)
	truncate := string(operation) == "t"
	deleted := truncate || a.batch.Values.Row(i).Null() && (refusal == nil || string(operation) == "d")
	tombstone := deleted && operation == nil
	if deleted && o.IgnoreDeletes || tombstone && o.FromValue {
		return key{}, false
	}
	k, fault := a.form.read(&a.hasher, a.batch, i)
	keyed := fault == keyFault{}
	if keyed && o.FromValue && !o.IgnoreDeletes && string(operation) == "u" { // even if it is rejected: no later record has the old key
		if old, fault := a.form.readBefore(&a.hasher, a.batch, i); fault == (keyFault{}) && old != k {
			a.all, a.fitted = append(a.all, change{key: old, version: *version, file: noRow}), true
		}
	}
	switch {
	case refusal != nil:
		reason, detail, _ := strings.Cut(string(refusal), ": ")
		a.reject(i, reason, detail)
		return k, false
	case truncate:
		a.truncates.Add(a.batch.Partition.Topic, *version)
		a.deletes++
		return k, false
	case keyed || !tombstone: // which only repeats the key of a delete
		a.run = a.run.with(fault)
	}
	if a.fitted = a.fitted || keyed; !keyed {
		a.reject(i, sinks.ReasonContract, fault.detail)
	} else if deleted {
		a.all = append(a.all, change{key: k, version: *version, file: noRow})
		a.deletes++
	}
	return k, keyed && !deleted
}

// unchanged returns the lineage that row i has if no earlier record supplies its unchanged values, or nil.
func (a *adder) unchanged(i int) lineage {
	if a.form.unchanged == keyed.NoField || a.batch.Values.Column(a.form.unchanged).Value(i).Null() {
		return nil
	}
	fields, l := a.batch.Values.Column(a.form.unchanged).Value(i), lineage{}
	for n := range fields.Len() {
		l[string(fields.At(n).Bytes())] = origin{}
	}
	return l
}

// columns returns a column for each source of the form.
func (a *adder) columns() (out []*column.Column) {
	for _, s := range a.form.sources {
		switch {
		case s.field == keyed.NoField:
			keys := column.New(column.Type{Kind: column.Text})
			for i := range a.batch.Records {
				keys.AppendBytes(a.batch.Records[i].Key) // a row whose key is not text is rejected
			}
			out = append(out, keys)
		case s.member == keyed.NoField:
			out = append(out, a.batch.Values.Column(s.field))
		default:
			out = append(out, a.batch.Values.Column(s.field).Child(s.member))
		}
	}
	return out
}
