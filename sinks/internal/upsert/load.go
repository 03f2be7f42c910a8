package upsert

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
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
	keeper  *Keeper
	table   tablesink.Table
	options *keyed.Options // of the table
	part    *tablesink.Part
	again   bool

	key       Key
	fitted    bool // some record has had that key
	uncarried bool // the values of some rows have not had its fields
	runs      map[record.Partition]keyRun
	all       []change // those without a row; once read is true, all changes by key
	read      bool
	deletes   int64                       // records that have no row and were not rejected
	truncates keyed.Truncates             // including sweeps
	bounds    []keyed.Bound               // of Debezium's snapshots
	effects   map[string]tablecopy.Effect // of sweeps, by topic
	moves     moves
	merges    keyed.Merges
	merged    int64                  // rows, according to the last Plan
	undecoded map[keyed.Version]bool // the records that were rejected before the sink
	recalled  []*tablesink.Load      // of the last Plan
	removed   tablesink.Spans        // the records whose rows a rebuild removes

	truncatedRows int64 // sinks.Receipt.Removed, according to the last Plan
}

func (k *Keeper) newChanges(t tablesink.Table) *Changes {
	return &Changes{keeper: k, table: t, options: k.optionsOf(t), runs: map[record.Partition]keyRun{}, truncates: keyed.Truncates{}, effects: map[string]tablecopy.Effect{},
		moves: newMoves(), undecoded: map[keyed.Version]bool{}, removed: tablesink.Spans{}}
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
	c.effects[b.Partition.Topic] = keyed.SweepEffect(b.Values, 0)
	rows := c.add(b, func(i int, reason, detail string) { l.Reject(b, i, reason, detail) })
	if err := l.Load.Add(rows); err != nil {
		return err
	}
	return c.addRejected(rows)
}

// addRejected notes those of the rows from add that the table's columns have rejected.
func (c *Changes) addRejected(rows *sinks.Batch) error {
	written, first := c.part.Rows[rows.Partition].Within(rows.Span), len(rows.Values.Shape().Fields)-len(tablesink.StateFields())
	if written.Len() == int64(len(rows.Records)) {
		return nil
	}
	for i := range rows.Records {
		if offset := rows.Records[i].Offset; written.Overlaps(record.Span{From: offset, To: offset + 1}) {
			continue
		}
		state := func(n int) column.Value { return rows.Values.Column(first + n).Value(i) }
		rejected := change{key: keyOf(state(0).Bytes()), version: keyed.Version(state(1).Bytes()), file: inRaw}
		if !state(2).Null() {
			l, err := parseLineage(state(2).Bytes())
			if err != nil {
				return err
			}
			rejected.unchanged = new(slices.Sorted(maps.Keys(l)))
		}
		c.all = append(c.all, rejected)
	}
	return nil
}

// Discard implements sinks.Writer.
func (l *Load) Discard() {
	for _, c := range l.changes {
		c.discardRecalled()
	}
	l.Load.Discard()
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
	for _, part := range l.Parts() {
		if err := l.Changes(part).checkKeys(ctx); err != nil {
			return sinks.Receipt{}, err
		}
	}
	receipt, err := l.Load.CommitWith(ctx, report, commit)
	if err == nil {
		receipt.Rows += l.deletes()
		for _, c := range l.changes {
			receipt.Merged += c.merged
			receipt.Removed += c.truncatedRows
		}
	}
	return receipt, err
}

// Key returns the Key that a table must record with these changes, given the one that it has.
func (c *Changes) Key(stored Key) (Key, error) {
	switch err := CheckKey(c.options, stored); {
	case err != nil || !c.fitted:
		return stored, err
	case !stored.known():
		return c.key, nil
	case !stored.equal(c.key):
		return stored, &sinks.Error{Kind: sinks.Fenced, Reason: "another writer has chosen its key while the rows were waiting"}
	}
	return stored, nil
}

// Identifiers returns the fields of the key if a table may require them, because the values have them too.
func (c *Changes) Identifiers() []string {
	if !c.fitted || c.uncarried {
		return nil
	}
	return c.key.Columns
}

// add notes the deletes and truncates of b, and returns its other rows in the form of the table's.
func (c *Changes) add(b *sinks.Batch, reject func(i int, reason, detail string)) *sinks.Batch {
	if !c.fitted {
		c.key = c.keeper.keyFor(c.table, b.Values.Shape(), b.Values)
	}
	a := adder{Changes: c, form: c.keeper.formOf(b.Values.Shape(), c.key, c.options), batch: b, partition: keyed.VersionOf(b.Partition), run: c.runs[b.Partition], reject: reject}
	state := stateColumns()
	c.uncarried = c.uncarried || !a.form.carriesKey
	var without []int
	var hash keyed.KeyHash
	marks := keyed.EnvelopeField(b.Values.Shape(), tablecopy.BoundColumn)
	for i := range b.Records {
		version := a.partition.With(&b.Records[i])
		if marks != keyed.NoField && !c.options.IgnoreDeletes {
			if bound, ok := keyed.BoundOf(b.Values.Column(marks).Value(i), b.Partition.Topic, version); ok {
				c.bounds = append(c.bounds, bound)
			}
		}
		k, hasRow := a.record(i, &version)
		if !hasRow {
			without = append(without, i)
		}
		state[0].AppendBytes(k.append(hash[:0]))
		state[1].AppendBytes(version[:])
		if unchanged := a.unchanged(i); hasRow && unchanged != nil {
			a.noteCreate(i, k, &version, unchanged)
			state[2].AppendBytes(unsupplied(unchanged).text())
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

// stateColumns returns an empty column for each of tablesink.StateFields.
func stateColumns() (state []*column.Column) {
	for _, f := range tablesink.StateFields() {
		state = append(state, column.New(f.Type))
	}
	return state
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
	o, operation, refusal := a.options, a.text(a.form.operation, i), a.text(a.form.refusal, i)
	truncate := string(operation) == "t"
	if string(refusal) == sinks.FilteredOut {
		if truncate {
			return key{}, false
		}
		refusal = nil
	}
	deleted := truncate || a.batch.Values.Row(i).Null() && (refusal == nil || string(operation) == "d")
	tombstone := deleted && operation == nil && !a.form.hasBefore(a.batch, i)
	sweep := truncate && tablecopy.IsSweep(&a.batch.Records[i])
	if deleted && o.IgnoreDeletes && !sweep || tombstone && o.FromValue {
		return key{}, false
	}
	k, fault := a.form.read(&a.hasher, a.batch, i)
	keyed, moved := fault == keyFault{}, false
	if keyed && o.FromValue && !o.IgnoreDeletes && string(operation) == "u" { // even if it is rejected: no later record has the old key
		if old, fault := a.form.readBefore(&a.hasher, a.batch, i); fault == (keyFault{}) && old != k {
			a.all, a.fitted, moved = append(a.all, change{key: old, version: *version, file: noRow}), true, true
		} else if fault.lasting {
			a.run = a.run.with(fault)
		}
	}
	if keyed {
		a.noteOrigin(i, version, operation, moved)
	}
	switch {
	case refusal != nil:
		reason, detail, _ := strings.Cut(string(refusal), ": ")
		if a.reject(i, reason, detail); keyed && !deleted {
			a.addWithoutRow(i, k, version, inRaw)
		}
		return k, false
	case truncate:
		a.addTruncate(i, version)
		return k, false
	case keyed || !tombstone: // which only repeats the key of a delete
		a.run = a.run.with(fault)
	}
	if a.fitted = a.fitted || keyed; !keyed {
		a.reject(i, sinks.ReasonContract, fault.detail)
	} else if deleted {
		a.addDelete(i, k, version)
	}
	return k, keyed && !deleted
}

// addTruncate adds a truncate, the end of a copy or a sweep.
func (a *adder) addTruncate(i int, version *keyed.Version) {
	name := a.batch.Partition.Topic
	if tablecopy.IsSweep(&a.batch.Records[i]) {
		name = keyed.SweepsOf(name)
	}
	from, _ := tablecopy.KeepsFrom(a.batch.Partition, &a.batch.Records[i])
	a.truncates.Add(name, version.At(from))
	a.deletes++
}

// addDelete adds a delete, or a record that a query has filtered out.
func (a *adder) addDelete(i int, k key, version *keyed.Version) {
	if a.deletes++; string(a.text(a.form.refusal, i)) == sinks.FilteredOut {
		a.addWithoutRow(i, k, version, filtered)
		return
	}
	a.all = append(a.all, change{key: k, version: *version, file: noRow})
	a.noteDelete(i, k, version)
}

// addWithoutRow adds a record whose values stay in raw.
func (a *adder) addWithoutRow(i int, k key, version *keyed.Version, file int32) {
	c := change{key: k, version: *version, file: file}
	if unchanged := a.unchanged(i); unchanged != nil {
		a.noteCreate(i, k, version, unchanged)
		c.unchanged = &unchanged
	}
	a.all = append(a.all, c)
}

// unchanged returns the fields that row i leaves unchanged, sorted, or nil.
func (a *adder) unchanged(i int) (names []string) {
	if a.form.unchanged == keyed.NoField || a.batch.Values.Column(a.form.unchanged).Value(i).Null() {
		return nil
	}
	fields := a.batch.Values.Column(a.form.unchanged).Value(i)
	for n := range fields.Len() {
		names = append(names, string(fields.At(n).Bytes()))
	}
	slices.Sort(names)
	return slices.Compact(names)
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
