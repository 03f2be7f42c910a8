package filesink

import (
	"context"
	"errors"
	"path"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// UsePolicy sets the options for metadata columns. Call it before Open.
func (s *Sink) UsePolicy(p metacol.Policy) { s.policy, s.layouts.metadata = p, p.New() }

// OmitsIDs implements ability.IDOmitter.
func (s *Sink) OmitsIDs() bool { return s.policy.OmitsIDs() }

// Adopt is the part of Format.Prepare that all formats share. used says whether the folder has files or the
// format's marker, which is created after Adopt has succeeded.
func (s *Sink) Adopt(ctx context.Context, used bool) error {
	if !used {
		if err := s.checkNewLocation(ctx); err != nil {
			return err
		}
	}
	return s.selectMetadata(ctx, used)
}

// selectMetadata adopts the metadata columns that the folder already has, and records them. used says whether it
// has files or the format's marker. That marker is created later and read earlier than those of the columns, so a
// folder that another node is setting up never seems to have the default columns.
func (s *Sink) selectMetadata(ctx context.Context, used bool) error {
	if !s.options.Typed {
		return nil
	}
	folder := s.options.Stream + "/"
	listed, err := s.Markers(ctx, folder+metacol.MarkerPrefix)
	if err != nil {
		return err
	}
	var names []string
	for _, e := range listed {
		names = append(names, path.Base(e.Key))
	}
	selected, marker := s.policy.ForMarked(names, used)
	if marker != "" && !s.options.ReadOnly {
		if err := s.options.Bucket.Create(ctx, folder+marker, nil); err != nil && !errors.Is(err, objstore.ErrExists) {
			return Classify("create "+folder+marker, err)
		}
	}
	s.layouts.Lock()
	defer s.layouts.Unlock()
	s.layouts.metadata = selected
	return nil
}

// checkNewLocation refuses a folder without a marker or files if the sink has written elsewhere before.
func (s *Sink) checkNewLocation(ctx context.Context) error {
	if s.Resumes == nil {
		return nil
	}
	if resumes, err := s.Resumes(ctx); err != nil {
		return Classify("look up the sink's earlier files", err)
	} else if !resumes {
		return nil
	}
	return repairable(emptyFolder("the sink has run before, but its location has nothing in the folder "+s.options.Stream+"/"),
		"restore the option to, or run %w to write the files again")
}

// ManyShapes bounds the layouts that a sink keeps. Each growth of a topic's columns brings one more.
const ManyShapes = 1000

// LayoutFor returns the layout of new files with these columns, or with bytes if shape is nil.
func (s *Sink) LayoutFor(shape *column.Shape) (Layout, error) {
	s.layouts.Lock()
	defer s.layouts.Unlock()
	if l := s.layouts.of[shape]; l != nil {
		return l, nil
	}
	if len(s.layouts.of) >= ManyShapes {
		clear(s.layouts.of)
	}
	l, err := s.format.NewLayout(shape, s.layouts.metadata)
	if err != nil {
		return nil, Blocked(err.Error())
	}
	s.layouts.of[shape] = l
	return l, nil
}

// forgetLayouts makes later files use what Open has selected.
func (s *Sink) forgetLayouts() {
	s.layouts.Lock()
	defer s.layouts.Unlock()
	clear(s.layouts.of)
}
