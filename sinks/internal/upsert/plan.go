package upsert

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Table is one version of a table.
type Table struct {
	Rows Files
	// Deleted must not be older than Rows.
	Deleted Files
	// Partitions has the source partitions that the table covers, and those of the load.
	Partitions []record.Partition
}

// Plan is what a commit must do to one version of a table.
type Plan struct {
	Deleted []Deletion // entries to append to the table of deleted keys first
	Hide    Positions  // rows that are visible now

	writer
	winners []*roaring.Bitmap // for each of the load's files: the rows that are written as they are
	newest  map[log]int64     // the highest offset that gets a row

	sweeps sweeps
	swept  []sweptRows // stored rows that are written again with their markers set
}

// log is the part of a version that identifies its source partition, with the generation.
type log [16]byte

func logOf(v *keyed.Version) log { return log(v[keyed.VersionLog:]) }

func logFor(p record.Partition) log {
	v := keyed.VersionOf(p)
	return logOf(&v)
}

func offsetOf(v *keyed.Version) record.Span {
	offset := int64(binary.BigEndian.Uint64(v[keyed.VersionKey-8:]))
	return record.Span{From: offset, To: offset + 1}
}

// Decide returns the Plan for one version of the table. fit returns how a file goes into it, without changes.
// The Plan is valid until the next call.
func (c *Changes) Decide(ctx context.Context, t Table, fit func(*parquetfile.Layout) (mapping.Fit, error)) (*Plan, error) {
	c.discardRecalled()
	p := &Plan{Hide: Positions{}, writer: writer{rewriter: c.keeper.encoder.Rewriter, table: t.Rows}, newest: map[log]int64{}}
	for _, f := range c.part.Files {
		fitted, err := fit(f.Layout)
		if err != nil {
			return nil, err
		}
		spool, file, err := c.part.Label(ctx, f, fitted)
		if err != nil {
			return nil, err
		}
		p.spools, p.files, p.winners = append(p.spools, spool), append(p.files, file), append(p.winners, roaring.New())
	}
	if err := c.readRows(p.files, t.Rows.Columns); err != nil {
		return nil, err
	}
	truncated, err := c.truncate(ctx, t, p)
	if err != nil {
		return nil, err
	}
	all, err := c.hideWhole(ctx, t.Rows, truncated, p.Hide)
	if err != nil {
		return nil, err
	}
	if err := c.decideKeys(ctx, t, all, truncated, p); err != nil {
		return nil, err
	}
	return p, p.sweepStored(ctx)
}

// readRows adds a change for each row of the load's files, which lack the rejected ones, and sorts all by key.
func (c *Changes) readRows(files []*parquetfile.File, columns *mapping.Table) error {
	if c.read {
		return nil
	}
	all, lists := c.all, map[string]*[]string{}
	for i, f := range files {
		first := len(all)
		all = slices.Grow(all, int(f.NumRows()))
		err := readStates(f, columns, func(row *state) {
			all = append(all, change{key: row.key, version: row.version, file: int32(i), position: uint32(len(all) - first)})
		})
		if err != nil {
			return err
		}
		err = readLineages(f, columns, allGroups, func(position int64, text []byte) error {
			if lists[string(text)] == nil {
				l, err := parseLineage(text)
				if err != nil {
					return err
				}
				lists[string(text)] = new(slices.Sorted(maps.Keys(l)))
			}
			all[first+int(position)].unchanged = lists[string(text)]
			return nil
		})
		if err != nil {
			return err
		}
	}
	sortSpread(all, func(c *change) uint64 { return c.key.high }, byKey)
	c.all, c.read = all, true
	return nil
}

func byKey(a, b change) int {
	if c := a.key.compare(b.key); c != 0 {
		return c
	}
	return slices.Compare(a.version[keyed.VersionLog:], b.version[keyed.VersionLog:])
}

// truncations has the truncates that apply to the records of each source partition.
type truncations map[log]keyed.Truncations

func (ts truncations) removes(v *keyed.Version) bool {
	return len(ts) > 0 && ts[logOf(v)].Removes(v)
}

// truncates returns the truncates, sweeps and bounds of snapshots that the table of deleted keys has.
func (t Table) truncates(ctx context.Context) (keyed.Truncates, error) {
	var keys []key
	for _, p := range t.Partitions {
		for _, name := range []string{p.Topic, keyed.SweepsOf(p.Topic), keyed.BeginsOf(p.Topic), keyed.EndsOf(p.Topic)} {
			hash := keyed.TruncateKey(name, keyed.VersionOf(p))
			keys = append(keys, keyOf(hash[:]))
		}
	}
	slices.SortFunc(keys, key.compare)
	rows, err := t.Deleted.find(ctx, slices.Compact(keys))
	known := keyed.Truncates{}
	for _, row := range rows {
		addTruncate(known, row.key.hash(), row.version)
	}
	return known, err
}

func (t Table) truncations(known keyed.Truncates) truncations {
	out, byTopic := truncations{}, map[string]keyed.Truncations{}
	for _, p := range t.Partitions {
		if _, ok := byTopic[p.Topic]; !ok {
			byTopic[p.Topic] = known.Of(p.Topic)
		}
		if len(byTopic[p.Topic]) > 0 {
			out[logFor(p)] = byTopic[p.Topic]
		}
	}
	return out
}

// truncate adds the new truncates, including the snapshots that the load completes, and all sweeps to the plan. It returns
// the new and the stored events that remove rows.
func (c *Changes) truncate(ctx context.Context, t Table, p *Plan) (truncations, error) {
	known, err := t.truncates(ctx)
	for _, b := range c.bounds {
		for _, begin := range known.Completed(b.Topic, c.bounds) {
			c.truncates.Add(b.Topic, begin)
		}
	}
	for _, b := range c.bounds {
		c.truncates.Add(b.Name, b.Version)
	}
	for hash, v := range c.truncates {
		if addTruncate(known, hash, v) {
			p.Deleted = append(p.Deleted, Deletion{Key: hash, Version: v})
		}
	}
	removing := t.truncations(known)
	p.sweeps = c.sweeps(t, known)
	for id, s := range p.sweeps {
		if s.Removes {
			removing[id] = slices.Concat(removing[id], s.events)
		}
	}
	return removing, err
}

// addTruncate is Truncates.Add for an event whose hash is known.
func addTruncate(to keyed.Truncates, hash keyed.KeyHash, v keyed.Version) bool {
	if known, ok := to[hash]; ok && !v.After(&known) {
		return false
	}
	to[hash] = v
	return true
}

// hideWhole hides the rows that the load removes without naming their keys, which takes a pass over the whole index.
// It returns the load's changes, and one for each later row that has a value from before a truncate.
func (c *Changes) hideWhole(ctx context.Context, rows Files, truncated truncations, hide Positions) ([]change, error) {
	c.truncatedRows = 0
	removed, partial := map[log]record.SpanSet{}, Positions{}
	for p, offsets := range c.removed {
		if offsets.Len() > 0 {
			removed[logFor(p)] = offsets
		}
	}
	for i := 0; i < len(rows.Files) && len(c.truncates)+len(removed) > 0; i++ {
		hidden, err := rows.Files[i].hidden(ctx)
		if err != nil {
			return nil, err
		}
		err = rows.each(ctx, i, func(position uint32) bool { return !hidden.Contains(position) }, func(row *stored) {
			isTruncated := truncated.removes(&row.version)
			if isTruncated {
				c.truncatedRows++
			}
			if isTruncated || removed[logOf(&row.version)].Overlaps(offsetOf(&row.version)) {
				hide.Add(rows.Files[i].Location, row.position)
			} else if row.partial && len(c.truncates) > 0 {
				partial.Add(rows.Files[i].Location, row.position)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	outdated := Positions{}
	err := rows.eachLineage(ctx, partial, func(at place, text []byte) error {
		l, err := parseLineage(text)
		for _, o := range l {
			if o.known() && truncated.removes(o.entered()) {
				outdated.Add(rows.Files[at.file].Location, at.position)
			}
		}
		return err
	})
	if err != nil || len(outdated) == 0 {
		return c.all, err
	}
	later, err := rows.at(ctx, outdated)
	all := slices.Clone(c.all)
	for _, row := range later {
		all = append(all, change{key: row.key, file: revisit})
	}
	slices.SortFunc(all, byKey)
	return all, err
}

// decideKeys looks up the keys of the load in both tables, and adds the outcome for each to the plan.
func (c *Changes) decideKeys(ctx context.Context, t Table, all []change, truncated truncations, p *Plan) error {
	s := &scope{truncated: truncated.removes, again: c.again, supplies: map[sought]supply{}, moves: c.moves.clone()}
	l, err := s.lookUpMoved(ctx, t, all, p.Hide)
	if err == nil {
		err = l.findUndecoded(ctx, t.Deleted, c.noteUndecoded(p))
	}
	if err != nil {
		return err
	}
	if !c.options.AllowMerges && !c.again && !sinks.IsReplay(ctx) {
		c.merged = c.countMerges(t, l, p.sweeps)
	}
	for values := l.pending(); len(values) > 0; values = l.pending() {
		if err := c.recall(ctx, t, values, s, p); err != nil {
			return err
		}
	}
	l.each(func(h *history, visible []stored) {
		row := h.row
		out := h.decide()
		p.Deleted = h.newEntries(p.Deleted, row)
		if p.add(h, visible, out); out.revoked && c.again {
			c.keeper.needsEarlier.Store(true)
		}
	})
	return nil
}

// add applies the outcome for a key that has these visible rows. Only another engine can have left more than one.
func (p *Plan) add(h *history, visible []stored, out outcome) {
	for i := range visible {
		if row := &visible[i]; row != h.row || !out.keeps {
			p.Hide.Add(p.table.Files[row.file].Location, row.position)
		}
	}
	if c := out.from; c != nil {
		p.newest[logOf(&c.version)] = max(p.newest[logOf(&c.version)], offsetOf(&c.version).From)
	}
	var marks []string
	if out.from != nil {
		marks = p.sweeps.marks(&out.from.version)
	} else if out.values != nil {
		marks = p.sweeps.marks(&h.row.version)
	}
	if out.values != nil || len(marks) > 0 {
		p.patches = append(p.patches, p.patchFor(h.row, out, marks))
	} else if out.from != nil {
		p.winners[out.from.file].Add(out.from.position)
	}
}

// HasRows reports whether Write has anything to write.
func (p *Plan) HasRows() bool {
	return len(p.patches)+len(p.swept) > 0 || slices.ContainsFunc(p.winners, func(rows *roaring.Bitmap) bool { return !rows.IsEmpty() })
}

// Newest returns the highest offset of a partition whose record gets a row.
func (p *Plan) Newest(of record.Partition) (offset int64, ok bool) {
	offset, ok = p.newest[logFor(of)]
	return offset, ok
}

// Signature is equal for two plans of one load if Write yields the same rows.
func (p *Plan) Signature() string {
	sum := sha256.New()
	for _, rows := range p.winners {
		rows.WriteTo(sum)
	}
	name := func(at place) string {
		if i := int(at.file) - len(p.files); i >= 0 {
			return p.table.Files[i].Location
		}
		return fmt.Sprint(at.file)
	}
	var text []byte
	for _, patch := range p.patches {
		text = binary.BigEndian.AppendUint32(append(text[:0], name(patch.base)...), patch.base.position)
		for _, v := range patch.values {
			text = append(append(append(text, v.origin.version[:]...), v.origin.via[:]...), byte(v.origin.fate))
			text = binary.BigEndian.AppendUint32(append(text, name(v.from)...), v.from.position)
		}
		for _, field := range patch.marks {
			text = append(text, field...)
		}
		sum.Write(text)
	}
	for _, rows := range p.swept {
		fmt.Fprint(sum, p.table.Files[rows.file].Location, rows.marks)
		rows.positions.WriteTo(sum)
	}
	return string(sum.Sum(nil))
}

// Write calls emit with the data files of the rows that win. to.Fit is not used.
func (p *Plan) Write(ctx context.Context, to tablesink.Target, emit tablesink.Emit) error {
	for i, rows := range p.winners {
		if rows.IsEmpty() {
			continue
		}
		var losers []int64
		for position := range roaring.Values(roaring.Flip(rows, 0, uint64(p.files[i].NumRows()))) {
			losers = append(losers, int64(position))
		}
		if err := to.Place(ctx, p.rewriter, p.spools[i], losers, emit); err != nil {
			return err
		}
	}
	if err := p.writePatches(ctx, p.patches, to, emit); err != nil {
		return err
	}
	return p.writeSwept(ctx, to, emit)
}
