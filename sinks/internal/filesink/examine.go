package filesink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

// examinedFiles limits the files of other programs that a quick examination opens.
const examinedFiles = 100

// listing has the files of a stream's folder. It omits the keys of the sink's own files, which may be millions.
type listing struct {
	files  map[string][]listedFile // by the path of their partition
	others []Entry
}

type listedFile struct {
	span   record.Span
	size   int64
	period Period
}

// Examine implements ability.Examiner. It finds files without bytes; the coverage shows missing ones.
func (s *Sink) Examine(ctx context.Context, _ []record.Partition, thorough bool) (found ability.Examination, _ error) {
	s.listing.Store(nil)
	l, root, mixed := &listing{files: map[string][]listedFile{}}, s.options.Stream+"/", false
	empty := map[string][]string{} // by topic
	err := s.each(ctx, root, func(e objstore.Entry) error {
		if partition, span, ok := s.parseKey(s.by, e.Key); ok {
			f := listedFile{span: span, size: e.Size}
			if _, folder, _ := strings.Cut(path.Dir(e.Key[len(root):]), "/"); s.by != 0 {
				f.period, _ = s.by.ParseFolder(folder + "/")
			}
			l.files[partition] = append(l.files[partition], f)
			if e.Size == 0 && !strings.HasPrefix(s.options.Suffix, ".ndjson") { // all other formats have a header
				topic, _, _, _, _ := record.ParsePath(partition) // parseKey has checked it
				empty[topic] = append(empty[topic], e.Key)
			}
		} else if s.checkKey(e.Key) != nil { // which Files reports
			mixed = true
		} else if strings.HasSuffix(e.Key, s.options.Suffix) && !s.isManifest(e.Key) {
			l.others = append(l.others, Entry{Key: e.Key, Size: e.Size})
		}
		return nil
	})
	if err != nil {
		return found, err
	}
	for _, topic := range slices.Sorted(maps.Keys(empty)) {
		text := fmt.Sprintf("%s no bytes, such as %q", plural.Phrase(len(empty[topic]), "file has", "files have"), empty[topic][0])
		found.Damage = append(found.Damage, ability.Damage{Topic: topic, Text: text})
	}
	if s.options.ReadOnly && !mixed {
		s.listing.Store(l)
	}
	for i, e := range l.others {
		if i == examinedFiles && !thorough {
			break
		}
		if foreign, err := s.isForeign(ctx, e); err != nil {
			return found, Classify("read "+e.Key, err)
		} else if foreign {
			found.ForeignFiles++
		}
	}
	return found, nil
}

// isForeign reports whether query engines read a file, although it is not a merge of the sink's files in their folder.
func (s *Sink) isForeign(ctx context.Context, e Entry) (bool, error) {
	parts := strings.Split(strings.TrimPrefix(e.Key, s.options.Stream+"/"), "/")
	if name := parts[len(parts)-1]; name[0] == '_' || name[0] == '.' {
		return false, nil
	}
	if len(parts) == 1 || len(parts) == 2 && s.by == 0 {
		return true, nil
	}
	topic, _, _, _, _ := record.ParsePath(parts[0] + "/0") // empty unless it is a topic's folder
	err := s.eachGroup(ctx, e, func(g Group) error {
		topics, _ := g.Places()
		if topic != "" && slices.ContainsFunc(topics, func(name []byte) bool { return string(name) != topic }) {
			return errors.New("a row has another topic")
		}
		ids, err := g.IDs()
		if err != nil && !errors.Is(err, ErrNoColumn) {
			return err
		}
		if slices.ContainsFunc(ids, record.IsForeignID) {
			return errors.New("another program has added a row")
		}
		_, err = rowsOf(g, nil)
		return err
	})
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived) || Unreadable(err) {
		return Unreadable(err), nil
	}
	return false, err
}

// listedFiles is Files from the listing of Examine. It returns false if there is none, or if it is empty.
func (s *Sink) listedFiles(p record.Partition) (files, others []Entry, ok bool) {
	l := s.listing.Load()
	if l == nil || len(l.files) == 0 {
		return nil, nil, false
	}
	for _, f := range l.files[p.Path()] {
		if s.by == 0 {
			files = append(files, Entry{s.key(p, f.span), f.span, f.size})
		} else {
			files = append(files, Entry{s.periodKey(p, f.span, f.period), f.span, f.size})
		}
	}
	slices.SortStableFunc(files, bySpan)
	folder := s.folder(p)
	if s.by != 0 {
		folder = s.TopicFolder(p)
	}
	return files, slices.DeleteFunc(slices.Clone(l.others), func(e Entry) bool { return !strings.HasPrefix(e.Key, folder) }), true
}
