// Package move plans and runs the move of a stream's raw store, the files of its sinks and quarantine to the
// locations of a new configuration.
//
// One marker in the new raw store covers the whole move and keeps nodes out, and each old location gets a
// marker that stays; see docs/internals/formats/migration.md. Everything is copied, then everything is verified,
// and only then is anything removed.
package move

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks/delta"
	"github.com/stream-arrow/twgd/sinks/files"
	"github.com/stream-arrow/twgd/sinks/parquet"
)

// Stream is one stream in both configurations. If they are the same, a raw directory that has become
// shared is still converted.
type Stream struct {
	Old, New *pipeline.Config
	Command  string // that resumes the move, for the markers
	// Current returns an error if the data of this old configuration is in an earlier format.
	Current func(context.Context, *pipeline.Config) error
}

type kind int

const (
	rawStore kind = iota
	lake
	quarantine
)

// transfer is the move of one folder.
type transfer struct {
	kind     kind
	what     string // for people
	sink     string // of a lake
	from, to folder
	command  string
	inPlace  bool // a raw directory gets the shared layout
}

// idPrefix tells the marker of a move from that of a format conversion.
const idPrefix = "move "

// id identifies the transfer in the marker.
func (t *transfer) id() string {
	return idPrefix + fmt.Sprintf("%s from %s to %s", t.what, t.from.at.Place(), t.to.at.Place())
}

// plan is the move of one stream.
type plan struct {
	Stream
	home      folder // the new raw store, which has the marker
	transfers []*transfer
}

// Plan returns the steps that are left, or none if nothing has to move. It changes nothing.
func Plan(ctx context.Context, s Stream, p *migrate.Progress) ([]migrate.Step, error) {
	m := &plan{Stream: s, home: folder{s.New.Raw.To, s.New.Name}}
	if err := m.compare(p); err != nil {
		return nil, err
	}
	marker, err := m.home.marker(ctx)
	if err != nil {
		return nil, err
	}
	verified := marker != nil && marker.State == objstore.MigrationVerified
	switch {
	case marker == nil:
		if err = m.checkOldRaw(ctx); err == nil {
			err = m.selectPending(ctx, p)
		}
	case marker.State == objstore.MigrationMoved:
		err = marker.Refusal(s.New.Name)
	case s.Old == s.New && !strings.HasPrefix(strings.Join(marker.Moves, ""), idPrefix): // another planner resumes it
		return nil, nil
	default:
		if err = m.selectBegun(marker); err == nil && !verified { // a disk may be missing after a reboot
			err = m.checkOldRaw(ctx)
		}
	}
	if err == nil && !verified {
		err = m.checkOldLakes(ctx)
	}
	if err != nil || len(m.transfers) == 0 {
		return nil, err
	}
	return m.steps(ctx, verified)
}

// compare lists the transfers that the two configurations imply.
func (m *plan) compare(p *migrate.Progress) error {
	add := func(t transfer) {
		t.from.stream, t.to.stream = m.New.Name, m.New.Name
		t.command = m.Command
		same := t.from.same(t.to)
		if t.inPlace = same && t.kind == rawStore && t.to.dir() != "" && m.New.Raw.Shared; t.inPlace || !same {
			m.transfers = append(m.transfers, &t)
		}
	}
	add(transfer{kind: rawStore, what: "raw", from: folder{at: m.Old.Raw.To}, to: folder{at: m.New.Raw.To}})
	for _, sink := range m.Old.Sinks {
		was, is := lakeOf(m.Old, sink.Name), lakeOf(m.New, sink.Name)
		switch {
		case was != nil && is != nil && was.kind == is.kind:
			add(transfer{kind: lake, what: "sink " + sink.Name, sink: sink.Name, from: folder{at: was.To}, to: folder{at: is.To}})
			if was.To.Place() != is.To.Place() && is.Retain > 0 && is.To.Scheme() != "file" {
				p.Note("%s: in a bucket, the retention period of sink %s (%s) restarts for each moved file", m.New.Name, sink.Name, is.Retain)
			}
		case was != nil:
			p.Note("%s: the new configuration has no %s sink %s, so its files stay in %s, where `twgd forget` does not reach them",
				m.New.Name, was.kind, sink.Name, folder{at: was.To, stream: m.New.Name})
		case !slices.Contains(m.New.SinkNames(), sink.Name):
			p.Note("%s: the new configuration has no sink %s, so `twgd forget` does not reach its rows", m.New.Name, sink.Name)
		default:
			if from := deltaPlace(m.Old, sink.Name); from != "" && from != deltaPlace(m.New, sink.Name) {
				p.Note("%s: the Delta table of sink %s is not moved; copy %s to the sink's new location before you start a node, "+
					"and delete the original, which `twgd forget` does not reach", m.New.Name, sink.Name, from)
			}
		}
	}
	add(transfer{kind: quarantine, what: "the quarantine", from: folder{at: m.Old.Quarantine.To}, to: folder{at: m.New.Quarantine.To}})
	return m.checkApart()
}

// fileSink is what a move needs of a sink that writes files.
type fileSink struct {
	kind   string
	To     config.Location
	Retain config.Duration
}

// lakeOf returns the options of a Parquet or files sink, or nil if the stream has none of that name.
func lakeOf(c *pipeline.Config, sink string) *fileSink {
	for _, k := range c.Sinks {
		if k.Name != sink {
			continue
		}
		switch o := k.Options.(type) {
		case *parquet.Config:
			return &fileSink{"Parquet", o.To, o.Retain}
		case *files.Config:
			return &fileSink{o.Format + " files", o.To, o.Retain}
		}
	}
	return nil
}

// deltaPlace returns the location of a Delta sink, or nothing if the stream has none of that name.
func deltaPlace(c *pipeline.Config, sink string) string {
	for _, k := range c.Sinks {
		if o, ok := k.Options.(*delta.Config); ok && k.Name == sink {
			return o.To.Place()
		}
	}
	return ""
}

// checkApart refuses destinations that overlap a source, whose removal would then delete copies.
func (m *plan) checkApart() error {
	for _, a := range m.transfers {
		for _, b := range m.transfers {
			if (a != b || !a.inPlace) && a.from.overlaps(b.to) {
				return migrate.Refuse("the new location of %s, %s, overlaps the old location of %s, %s; choose a separate one", b.what, b.to, a.what, a.from)
			}
		}
	}
	return nil
}

// selectBegun keeps the transfers of an interrupted move, all of which the configurations must still imply.
func (m *plan) selectBegun(marker *objstore.Migration) error {
	m.transfers = slices.DeleteFunc(m.transfers, func(t *transfer) bool { return !slices.Contains(marker.Moves, t.id()) })
	if len(m.transfers) == 0 || len(m.transfers) != len(marker.Moves) {
		return migrate.Refuse("stream %s has an unfinished migration with other locations; finish it with `%s` and the configurations that started it", m.New.Name, marker.Command)
	}
	return nil
}

// selectPending keeps the transfers that no earlier move has made, and checks that they can begin.
func (m *plan) selectPending(ctx context.Context, p *migrate.Progress) error {
	var pending []*transfer
	for _, t := range m.transfers {
		needed, err := m.pending(ctx, t, p)
		if err != nil {
			return fmt.Errorf("%s of stream %s: %w", t.what, m.New.Name, err)
		}
		if needed {
			pending = append(pending, t)
		}
	}
	if m.transfers = pending; len(pending) == 0 {
		return nil
	}
	old := *m.Old
	source := folder{old.Raw.To, old.Name}
	if source.same(m.home) { // either configuration may be ahead of the directory
		old.Raw.Shared = !source.singleNode()
	}
	marker, err := source.marker(ctx)
	if err != nil || marker != nil { // an earlier attempt has passed these checks
		return err
	}
	if err := m.Current(ctx, &old); err != nil {
		return err
	}
	return checkSource(ctx, source, &old)
}

// pending reports whether the transfer is still to be made, and refuses it if the destination is in use.
func (m *plan) pending(ctx context.Context, t *transfer, p *migrate.Progress) (bool, error) {
	if t.inPlace {
		return t.from.singleNode(), nil
	}
	if t.kind == quarantine { // its file names are unique, so it can be merged
		return t.from.used(ctx)
	}
	marker, err := t.from.marker(ctx)
	if err != nil {
		return false, err
	}
	if marker != nil && marker.To != t.to.String() {
		return false, marker.Refusal(t.from.stream)
	}
	used, err := t.to.used(ctx)
	switch {
	case err != nil:
		return false, err
	case used && marker != nil:
		return false, t.noteLeftovers(ctx, p)
	case used:
		if old, err := t.from.used(ctx); err == nil && !old { // the new location may have the only copy
			return false, migrate.Refuse("the old location %s is empty, and the new one is not; check the path in the old configuration, and that the disk is mounted", t.from)
		}
		return false, migrate.Refuse("%s is not empty; choose an empty location, or delete its content if you are sure that you do not need it", t.to)
	case marker != nil && marker.Removed:
		if t.kind == lake { // there may have been nothing to move
			if written, err := m.hasWritten(ctx, t.sink); err != nil || !written {
				return false, err
			}
		}
		return false, migrate.Refuse("the data was moved to %s, which is now empty; check that it is mounted", t.to)
	}
	return true, nil
}

// steps returns all steps, or only those after the verification. Each can be repeated.
func (m *plan) steps(ctx context.Context, verified bool) ([]migrate.Step, error) {
	var copying, verifying, removing []migrate.Step
	step := func(run func(context.Context, *migrate.Progress) error, format string, args ...any) migrate.Step {
		return migrate.Step{Stream: m.New.Name, Description: fmt.Sprintf(format, args...), Run: run}
	}
	for _, t := range m.transfers {
		size, err := t.size(ctx)
		if err != nil {
			return nil, fmt.Errorf("listing %s: %w", t.from, err)
		}
		copyAll, verify, how := t.copyObjects, t.verifyObjects, "byte by byte"
		if t.kind == rawStore {
			r := &rawMove{t, m.Old, m.New}
			copyAll, verify, how = r.copy, r.verify, "record by record"
		}
		if t.inPlace {
			copying = append(copying, step(copyAll, "rewrite raw in %s in the shared layout (%s)", t.from, size))
			removing = append(removing, step(t.remove, "remove the single-node files from %s", t.from))
		} else {
			copying = append(copying, step(copyAll, "copy %s from %s to %s (%s)", t.what, t.from, t.to, size))
			removing = append(removing, step(t.remove, "remove %s from %s", t.what, t.from))
		}
		verifying = append(verifying, step(verify, "verify the copy of %s %s", t.what, how))
	}
	var all []migrate.Step
	if !verified {
		all = slices.Concat([]migrate.Step{step(m.begin, "close the old and new locations to nodes")}, copying, verifying,
			[]migrate.Step{step(m.commit, "record that the copies replace the originals")})
	}
	return append(append(all, removing...), step(m.end, "open the new locations to nodes")), nil
}

// NoteEmpty names the stores of a stream that have no data, which is all that shows a changed location.
func NoteEmpty(ctx context.Context, c *pipeline.Config, command string, p *migrate.Progress) error {
	check := func(what string, f folder) (bool, error) {
		used, err := f.used(ctx)
		if err == nil && !used {
			p.Note("%s: %s has no data in %s; if its location has changed, run `%s --from OLD.yaml` before you start a node", c.Name, what, f, command)
		}
		return used, err
	}
	if used, err := check("raw", folder{at: c.Raw.To, stream: c.Name}); err != nil || !used {
		return err
	}
	for _, name := range c.SinkNames() {
		if lake := lakeOf(c, name); lake != nil {
			if _, err := check("sink "+name, folder{at: lake.To, stream: c.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// NoteLocalQuarantine warns of rejected records that only one node of a cluster can erase.
func NoteLocalQuarantine(ctx context.Context, s Stream, dataDir string, p *migrate.Progress) error {
	to := folder{at: s.New.Quarantine.To, stream: s.New.Name}
	if !to.within(dataDir) {
		return nil
	}
	used, err := folder{at: s.Old.Quarantine.To, stream: s.New.Name}.used(ctx)
	if used {
		p.Note("%s: the quarantine has rejected records, and %s is local to this node, so `twgd forget` can miss them; "+
			"set quarantine.to to a bucket or a shared directory, and move them with --from", s.New.Name, to)
	}
	return err
}
