package filesink

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/exportfile"
)

var _ sinks.CopyFinder = (*Sink)(nil)

// Versioned reports whether the sink's bucket keeps old versions of replaced files.
func (s *Sink) Versioned(ctx context.Context) bool { return objstore.Versioned(ctx, s.options.Bucket) }

// soughtRows are the selected rows of the partitions that a file may contain.
type soughtRows map[record.Partition]sinks.Sought

// Copies implements sinks.CopyFinder.
func (s *Sink) Copies(ctx context.Context, f sinks.Filter, rows map[record.Partition]sinks.Sought) ([]sinks.OthersFile, error) {
	return s.listCopies(ctx, rows, func(e Entry, sought soughtRows) (int64, error) { return s.countCopies(ctx, e, f, sought) })
}

// listCopies lists the stream's folder once. It returns the exports, and the other programs' files whose count is not 0.
func (s *Sink) listCopies(ctx context.Context, rows soughtRows, count func(Entry, soughtRows) (int64, error)) (out []sinks.OthersFile, err error) {
	byFolder := make(map[string]soughtRows, len(rows))
	for p, sought := range rows {
		byFolder[s.folder(p)] = soughtRows{p: sought}
	}
	for after := ""; ; {
		page, err := s.options.Bucket.List(ctx, s.options.Stream+"/", after, 10_000)
		if err != nil {
			return out, Classify("list the files", err)
		}
		if len(page) == 0 {
			return out, nil
		}
		for _, e := range page {
			folder, name := path.Split(e.Key)
			sought, inPartition := byFolder[folder]
			_, own := s.parseName(name)
			if own = own && inPartition; s.by != 0 {
				partition, _, ok := s.parseKey(s.by, e.Key)
				own, inPartition = ok && byFolder[s.options.Stream+"/"+partition+"/"] != nil, false
			}
			if s.Converting() {
				_, _, own = s.parseAnyKey(e.Key)
			}
			if own || e.Size == 0 || s.isManifest(e.Key) {
				continue
			}
			if !s.format.MayHave(name) {
				if s.isExport(e.Key) {
					out = append(out, sinks.OthersFile{Key: e.Key, Rows: -1})
				}
				continue
			}
			if !inPartition {
				sought = rows
			}
			n, err := count(Entry{Key: e.Key, Size: e.Size}, sought)
			if err != nil {
				return out, Classify("search "+e.Key, err)
			}
			if n != 0 {
				out = append(out, sinks.OthersFile{Key: e.Key, Rows: n})
			}
		}
		after = page[len(page)-1].Key
	}
}

// isExport reports whether a file in another format may have rows, and is not that of a sink.
func (s *Sink) isExport(key string) bool {
	_, _, ofSink := s.parseAnyKey(key)
	return !ofSink && exportfile.Is(strings.TrimPrefix(key, s.options.Stream+"/"))
}

// countCopies returns the number of selected rows in a file, or -1 if that cannot be determined.
func (s *Sink) countCopies(ctx context.Context, e Entry, f sinks.Filter, sought soughtRows) (n int64, err error) {
	_, _, ofSink := s.parseAnyKey(e.Key) // its partition may be newer than the request
	err = s.eachGroup(ctx, e, func(g Group) error {
		rows, err := sought.count(g, f, ofSink)
		n += rows
		return err
	})
	if Unreadable(err) || errors.Is(err, objstore.ErrArchived) {
		return -1, nil
	}
	return n, err
}

// count returns ErrNoColumn if a row may be selected. Unless the sink has written the file, that includes a row that names
// none of the partitions, as in a backfill.
func (all soughtRows) count(g Group, f sinks.Filter, ofSink bool) (n int64, err error) {
	offsets, err := g.Offsets()
	if err != nil || len(offsets) != g.Len() {
		return 0, errors.Join(ErrNoColumn, err)
	}
	matches, err := g.Match(f, func(int, []byte) {})
	if err != nil && !errors.Is(err, ErrNoColumn) {
		return 0, err
	}
	candidates := all.byRow(g)
	for i, o := range offsets {
		partitions := candidates(i)
		if len(partitions) == 0 && !ofSink {
			return 0, ErrNoColumn
		}
		for _, sought := range partitions {
			if matches == nil && o < sought.Older {
				return 0, ErrNoColumn
			}
			if sought.Offsets.Overlaps(record.Span{From: o, To: o + 1}) || matches != nil && matches[i] && o < sought.Below {
				n++
				break
			}
		}
	}
	return n, nil
}

// byRow returns a function that gives the partitions to which a row may belong. An unreadable
// topic or partition column excludes none.
func (all soughtRows) byRow(g Group) func(row int) []sinks.Sought {
	type place struct {
		topic  string
		number int32
	}
	topics, numbers := g.Places()
	hasTopic, hasNumber := len(topics) == g.Len(), len(numbers) == g.Len()
	index := map[place][]sinks.Sought{}
	for p, sought := range all {
		var at place
		if hasTopic {
			at.topic = p.Topic
		}
		if hasNumber {
			at.number = p.Number
		}
		index[at] = append(index[at], sought)
	}
	return func(row int) []sinks.Sought {
		var at place
		if hasTopic {
			at.topic = string(topics[row])
		}
		if hasNumber {
			at.number = numbers[row]
		}
		return index[at]
	}
}
