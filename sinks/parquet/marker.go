package parquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// markerPrefix, followed by the name of a type set, is an object in the stream's folder. It keeps
// the sink's types when all files have expired or been moved. Readers of the folder skip it, some
// because it is empty and others because of the underscore.
const markerPrefix = filesink.TypesMarker

// types returns the type set of new files. Open selects it.
func (s *Sink) types() typeSet { return typeSet(s.selected.Load()) }

func (s *Sink) markerKey(t typeSet) string { return s.options.Stream + "/" + markerPrefix + t.String() }

// selectTypes adopts the types that the destination already has, and records them for other nodes.
func (s *Sink) selectTypes(ctx context.Context) error {
	marked, err := s.markedTypes(ctx)
	existing := marked
	if err == nil && marked == 0 && !s.lake.Converting() {
		existing, err = s.typesOfFiles(ctx)
	}
	if err != nil {
		return err
	}
	if existing == native && s.needsPortable() {
		return filesink.Differs("partition_by and glue need portable types, but the folder %s/ uses native types", s.options.Stream)
	}
	if want := typeSets[s.options.Types]; want != 0 && existing != 0 && want != existing {
		return filesink.Differs("types is %s, but the folder %s/ already uses %s types and readers cannot combine the two", want, s.options.Stream, existing)
	}
	if err := s.lake.Adopt(ctx, existing != 0); err != nil {
		return err
	}
	selected := cmp.Or(existing, s.types())
	if marked == 0 {
		if err := s.markTypes(ctx, selected); err != nil {
			return err
		}
	}
	s.selected.Store(int32(selected))
	return nil
}

// needsPortable reports whether the files are meant for readers in the Hive tradition.
func (s *Sink) needsPortable() bool { return s.by != 0 || s.catalog != nil }

func (s *Sink) markTypes(ctx context.Context, t typeSet) error {
	return filesink.Mark(ctx, s.lake, s.markerKey(t), s.markedTypes)
}

// markedTypes returns the type set that the marker names, or 0 if there is no marker.
func (s *Sink) markedTypes(ctx context.Context) (marked typeSet, err error) {
	prefix := s.options.Stream + "/" + markerPrefix
	listed, err := s.lake.Markers(ctx, prefix)
	if err != nil {
		return 0, err
	}
	for _, e := range listed {
		t := typeSets[strings.TrimPrefix(e.Key, prefix)]
		if t != 0 && marked != 0 {
			return 0, filesink.Blocked(fmt.Sprintf("both %s and %s exist: configure the same types on all nodes, then delete both objects", s.markerKey(native), s.markerKey(portable)))
		}
		marked = cmp.Or(marked, t)
	}
	return marked, nil
}

// typesOfFiles returns the type set of a folder without a marker, or 0 if it has no rows from twgd.
// Corrupt, archived and compacted files do not state their types. They count as native, because a sink
// with portable types creates its marker before its first file.
func (s *Sink) typesOfFiles(ctx context.Context) (found typeSet, err error) {
	root := s.options.Stream + "/"
	dirs, err := s.options.Bucket.Dirs(ctx, root)
	if err != nil {
		return 0, filesink.Classify("list "+root, err)
	}
	folders := []string{root}
	for _, dir := range dirs {
		if strings.Contains(dir, "~") { // a topic, which may sort after many foreign files
			folders = append(folders, root+dir+"/")
		}
	}
	for _, folder := range folders {
		listed, err := s.options.Bucket.List(ctx, folder, "", filesink.SampleSize)
		if err != nil {
			return 0, filesink.Classify("list "+folder, err)
		}
		for _, e := range listed {
			stated, ours, err := s.typesOfFile(ctx, e)
			switch {
			case err != nil && !parquetfile.Unreadable(err) && !errors.Is(err, objstore.ErrArchived):
				return 0, filesink.Classify("read "+e.Key, err)
			case stated != 0:
				return stated, nil
			case ours:
				found = native
			}
		}
	}
	return found, nil
}

// typesOfFile returns the type set in an object's footer, if any, and whether its rows are from twgd.
func (s *Sink) typesOfFile(ctx context.Context, e objstore.Entry) (stated typeSet, ours bool, err error) {
	if span, ok := s.lake.SpanOf(e.Key); ok {
		r, err := s.openFile(ctx, Entry{Key: e.Key, Span: span, Size: e.Size})
		if err != nil {
			return 0, true, err
		}
		return r.types, true, nil
	}
	if strings.HasSuffix(e.Key, suffix) {
		f, err := parquetfile.Open(ctx, s.options.Bucket, e.Key, e.Size)
		if err != nil {
			return 0, false, err
		}
		ours = f.NumRowGroups() > 0 && f.MetaData().Schema.ColumnIndexByName("_twg_record_id") >= 0
	}
	return 0, ours, nil
}
