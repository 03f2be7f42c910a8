package filesink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// With partition_by, a range has one file per period and a manifest that lists them. The manifest is
// created before the files and deleted after them.
const (
	manifestFolder = "_ranges/"
	manifestSuffix = ".json"
)

// TopicFolder returns the folder of all files of p's topic.
func (s *Sink) TopicFolder(p record.Partition) string {
	return s.options.Stream + "/" + path.Dir(p.Path()) + "/"
}

func (s *Sink) periodKey(p record.Partition, span record.Span, at Period) string {
	return s.TopicFolder(p) + s.by.Folder(at) + path.Base(p.Path()) + "-" + spanName(span) + s.options.Suffix
}

func (s *Sink) manifestKey(p record.Partition, span record.Span) string {
	folder, extension := s.rangeNames(p)
	return folder + spanName(span) + extension
}

func (s *Sink) isManifest(key string) bool {
	_, ok := parseSpan(path.Base(key), manifestSuffix)
	return ok && strings.HasPrefix(key, s.options.Stream+"/"+manifestFolder)
}

// rangeNames returns the folder and the extension of the objects that stand for the ranges of p.
func (s *Sink) rangeNames(p record.Partition) (folder, extension string) {
	if s.by == 0 {
		return s.folder(p), s.options.Suffix
	}
	return s.options.Stream + "/" + manifestFolder + p.Path() + "/", manifestSuffix
}

// parseKey returns the path of the partition and the span of one of the sink's files. It returns
// false if the key has another form.
func (s *Sink) parseKey(by Partitioning, key string) (partition string, span record.Span, ok bool) {
	folder, name := path.Split(strings.TrimPrefix(key, s.options.Stream+"/"))
	partition = strings.TrimSuffix(folder, "/")
	if by != 0 {
		topic, periodFolder, _ := strings.Cut(folder, "/")
		number, rest, _ := strings.Cut(name, "-")
		if _, ok := by.ParseFolder(periodFolder); !ok {
			return "", span, false
		}
		partition, name = topic+"/"+number, rest
	}
	span, ok = s.parseName(name)
	_, _, _, _, err := record.ParsePath(partition)
	return partition, span, ok && err == nil
}

// each calls f for every object below a prefix, without holding the whole listing.
func (s *Sink) each(ctx context.Context, prefix string, f func(objstore.Entry) error) error {
	const page = 10_000
	for after := ""; ; {
		listed, err := s.options.Bucket.List(ctx, prefix, after, page)
		if err != nil {
			return Classify("list "+prefix, err)
		}
		for _, e := range listed {
			if err := f(e); err != nil {
				return err
			}
		}
		if len(listed) < page {
			return nil
		}
		after = listed[page-1].Key
	}
}

// periodFiles is Files with partition_by. The other files may have rows of any partition of the topic.
func (s *Sink) periodFiles(ctx context.Context, p record.Partition) (files, others []Entry, err error) {
	want := p.Path()
	err = s.each(ctx, s.TopicFolder(p), func(e objstore.Entry) error {
		if partition, span, ok := s.parseKey(s.by, e.Key); ok {
			if partition == want {
				files = append(files, Entry{e.Key, span, e.Size})
			}
		} else if err := s.checkKey(e.Key); err != nil {
			return err
		} else if strings.HasSuffix(e.Key, s.options.Suffix) {
			others = append(others, Entry{Key: e.Key, Size: e.Size})
		}
		return nil
	})
	if err == nil && len(files) == 0 {
		_, err = s.checkFormat(ctx)
	}
	slices.SortStableFunc(files, bySpan)
	return files, others, err
}

func bySpan(a, b Entry) int {
	return cmp.Or(cmp.Compare(a.Span.From, b.Span.From), cmp.Compare(a.Span.To, b.Span.To))
}

// periodCoverage returns the ranges that have all of their files. Of other ranges it returns only the
// offsets of the remaining rows, so that recovery neither skips the lost rows nor duplicates these.
func (s *Sink) periodCoverage(ctx context.Context, p record.Partition, files []Entry) (whole record.SpanSet, offsets []int64, err error) {
	counts := map[record.Span]int{}
	for _, f := range files {
		counts[f.Span]++
	}
	folder, extension := s.rangeNames(p)
	err = s.each(ctx, folder, func(e objstore.Entry) error {
		if span, ok := parseSpan(strings.TrimPrefix(e.Key, folder), extension); ok && counts[span] > 0 && e.Size == s.by.manifestSize(counts[span]) {
			whole.Add(span)
			delete(counts, span)
		}
		return nil
	})
	for _, f := range files {
		if err != nil || counts[f.Span] == 0 {
			continue
		}
		rows, fault := s.readOffsets(ctx, p, f)
		if fault == nil {
			offsets = append(offsets, rows...)
		} else if !Unreadable(fault) && !errors.Is(fault, objstore.ErrNotFound) { // it may have expired since the listing
			err = Classify("read "+f.Key, fault)
		}
	}
	return whole, offsets, err
}

// readManifest returns the periods of a range, or none if it has no manifest.
func (s *Sink) readManifest(ctx context.Context, p record.Partition, span record.Span) ([]Period, error) {
	key := s.manifestKey(p, span)
	body, err := s.options.Bucket.Read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, Classify("read "+key, err)
	}
	periods, err := s.by.parseManifest(body)
	if err != nil {
		return nil, Blocked(fmt.Sprintf("the manifest %s is corrupt (%v): %s", key, err, s.rebuildAdvice(p, span)))
	}
	return periods, nil
}

// wholeRange returns the file of each period of a range, or nil if the manifest or a file is missing.
func (s *Sink) wholeRange(ctx context.Context, p record.Partition, span record.Span) (map[Period]Entry, error) {
	periods, err := s.readManifest(ctx, p, span)
	if len(periods) == 0 {
		return nil, err
	}
	files := make(map[Period]Entry, len(periods))
	for _, at := range slices.Backward(periods) { // an interrupted writer lacks the last ones
		e, found, err := s.lookUp(ctx, s.periodKey(p, span, at), span)
		if !found {
			return nil, err
		}
		files[at] = e
	}
	return files, nil
}

// dropPeriods deletes the files that the manifest of a range lists.
func (s *Sink) dropPeriods(ctx context.Context, p record.Partition, span record.Span) error {
	periods, err := s.readManifest(ctx, p, span)
	for _, at := range periods {
		if err := s.options.Bucket.Delete(ctx, s.periodKey(p, span, at)); err != nil {
			return err
		}
	}
	return err
}
