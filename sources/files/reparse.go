package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

// How many of a shard's latest records are searched for unparsed rows. The search is shorter if it is
// not known that there are any, since it then delays every stream that is upgraded.
const (
	searchKnown   = 50_000_000
	searchUnknown = 1_000_000
)

// reparse is a pass over the rows of a shard that earlier options could not parse. Those that can be
// parsed now become new records. Raw itself shows which rows are still unparsed, so an interrupted
// pass can start over without repeating any.
type reparse struct {
	unparsed
	planned bool
	targets []target
	open    *openPart // of the first target, or nil
	parsed  int
}

// target is a file that may have the unparsed rows of a name.
type target struct {
	name string // as raw has it
	file *catalog.File
	read int64 // the offset up to which raw has its rows
}

// findUnparsed starts a reparse if the options have changed since raw stored an unparsed row.
func (r *reader) findUnparsed(ctx context.Context, start driver.Start) error {
	if r.tried == allParsed || r.tried == r.origin.options {
		return nil
	}
	pass, latest := new(reparse), int64(searchKnown)
	if r.tried == unknownOptions {
		latest = searchUnknown
	}
	switch err := start.Recent(ctx, latest, pass.observe); {
	case errors.Is(err, objstore.ErrArchived):
		r.origin.deps.Log.Warn("rows that could not be parsed are not tried with the new options, because raw is archived", "shard", r.shard)
	case err != nil:
		return fmt.Errorf("searching raw for rows that could not be parsed: %w", err)
	case pass.count > 0:
		r.reparse = pass
	default:
		r.tried = allParsed
	}
	return nil
}

// plan finds the files for the names: the one that has the name, or else those that it may have been moved to.
func (r *reader) plan(pass *reparse) {
	const mostMoved = 4
	key := func(name string) string { return path.Base(folder.Family(name)) }
	files, _ := r.origin.catalog.Files()
	byName, byKey := map[string]*catalog.File{}, map[string][]*catalog.File{}
	for _, f := range slices.Backward(files) {
		if f.Shard == r.shard && f.Gone == 0 && format.IsText(cmp.Or(r.origin.opt.Format, f.Format)) {
			byName[f.Name], byKey[key(f.Name)] = f, append(byKey[key(f.Name)], f)
		}
	}
	unread := r.unreadFrom()
	for _, name := range slices.Sorted(maps.Keys(pass.files)) {
		moved := byKey[key(name)]
		candidates := moved[:min(len(moved), mostMoved)]
		if f := byName[name]; f != nil {
			candidates = []*catalog.File{f}
		}
		for _, f := range candidates {
			read, partly := unread[f.ID]
			if !partly {
				read = math.MaxInt64
			}
			pass.targets = append(pass.targets, target{name, f, read})
		}
	}
	pass.planned = true
}

// unreadFrom returns the offset of the first unread row of each file that has one.
func (r *reader) unreadFrom() map[uint64]int64 {
	offsets := map[uint64]int64{}
	for _, part := range slices.Backward(r.view().Parts) {
		switch {
		case part.Number == r.cursor.part && r.cursor.at.Offset > 0:
			offsets[part.File] = r.cursor.at.Offset
		case part.After == 0: // otherwise the offset is known only by reading
			offsets[part.File] = part.From.Offset
		}
	}
	return offsets
}

// readAgain returns the next piece of the reparse. The last one records the current options.
func (r *reader) readAgain(ctx context.Context) (driver.Piece, error) {
	o, pass := r.origin, r.reparse
	if !pass.planned {
		if err := o.awaitScan(ctx); err != nil { // files may have been renamed
			return driver.Piece{}, err
		}
		r.plan(pass)
	}
	b := filerows.NewBatch(o.pieceRows, 0)
	for len(pass.targets) > 0 && !b.Full() {
		t := pass.targets[0]
		switch err := r.parseAgain(ctx, t, b); {
		case err == nil:
			continue
		case errors.Is(err, folder.ErrChanged), errors.As(err, new(contentError)), folder.NeedsOperator(err):
			o.deps.Log.Warn("cannot parse the rejected rows of a file again", "file", t.file.Name, "error", err)
		case err != io.EOF:
			return driver.Piece{}, fmt.Errorf("reading %s again: %w", t.file.Name, err)
		}
		pass.closeFile()
		pass.targets = pass.targets[1:]
	}
	if pass.parsed += len(b.Records); len(pass.targets) == 0 {
		r.endReparse()
	}
	return r.piece(b.Records, ""), nil
}

// parseAgain adds the rows of a target that can now be parsed, until b is full. It returns io.EOF at its end.
func (r *reader) parseAgain(ctx context.Context, t target, b *filerows.Batch) (err error) {
	pass := r.reparse
	if pass.open == nil {
		if pass.open, err = r.origin.openPart(r.life, r.origin.folder, catalog.Part{File: t.file.ID, To: t.file.End, Whole: t.file.Whole}, text.Position{}); err != nil {
			return err
		}
		if err = r.origin.sampler.label(ctx, pass.open, nil); err != nil {
			pass.closeFile()
			return err
		}
		if r.origin.outdated(pass.open) {
			pass.closeFile()
			return nil
		}
	}
	d, had := pass.open.decoder.(format.TextDecoder), len(b.Records)
	for row := new(format.Row); err == nil && !b.Full(); {
		switch err = cmp.Or(d.Next(row), ctx.Err()); {
		case err != nil:
		case d.Position().Offset > t.read || pass.files[t.name] == nil:
			err = io.EOF
		case row.Invalid == "" && pass.take(t.name, row.Number, d.Text()):
			pass.open.add(b, t.name, row)
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err = pass.open.explain(err); err != nil && err != io.EOF && !errors.As(err, new(contentError)) {
		pass.dropped += len(b.Records) - had // the file has changed, so the rows may be mixed
		b.Records = b.Records[:had]
	}
	if len(b.Records) > had {
		r.origin.tally.noteRead(t.file.ID)
	}
	return err
}

func (r *reader) endReparse() {
	pass, log := r.reparse, r.origin.deps.Log
	r.reparse, r.tried = nil, allParsed
	if left := pass.count + pass.dropped; left > 0 {
		r.tried = r.origin.options
		log.Warn("some rejected lines cannot be parsed with the current options either, or their files are gone", "shard", r.shard, "lines", left)
	}
	if pass.parsed > 0 {
		log.Info("parsed rejected rows again with the current options", "shard", r.shard, "rows", pass.parsed)
	}
}

func (p *reparse) closeFile() {
	if p != nil && p.open != nil {
		p.open.close()
		p.open = nil
	}
}
