package filesink

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// formatMarker, followed by the suffix of the files with dashes for its dots, is an empty object in the stream's
// folder. Patterns such as *.avro do not match it. A folder of Parquet files has a TypesMarker instead.
const formatMarker = "_format"

// TypesMarker, followed by the name of a set of Parquet types, is an empty object in the stream's folder.
const TypesMarker = "_types."

func (s *Sink) formatKey() string {
	return s.options.Stream + "/" + formatMarker + strings.ReplaceAll(s.options.Suffix, ".", "-")
}

// checkFormat refuses a folder with the marker of another format, and reports whether it has the sink's.
func (s *Sink) checkFormat(ctx context.Context) (marked bool, err error) {
	prefix := s.options.Stream + "/" + formatMarker + "-"
	listed, err := s.Markers(ctx, prefix)
	if err != nil {
		return false, err
	}
	if i := slices.IndexFunc(listed, func(e objstore.Entry) bool { return e.Key == s.conversionKey() }); i >= 0 && s.Converting() {
		listed = slices.Delete(listed, i, i+1)
	} else if i >= 0 {
		return false, repairable(difference("the conversion of the folder "+s.options.Stream+"/ is unfinished"), "if it was interrupted, run %w")
	}
	for _, e := range listed {
		if e.Key != s.formatKey() {
			return false, s.otherFormat("."+strings.ReplaceAll(strings.TrimPrefix(e.Key, prefix), "-", "."), e.Key)
		}
	}
	return len(listed) > 0, nil
}

// Claim is Adopt for a format other than Parquet, and marks the folder as that format's.
func (s *Sink) Claim(ctx context.Context) error {
	marked, err := s.checkFormat(ctx)
	used := marked
	if err == nil && !marked {
		used, err = s.hasFiles(ctx)
	}
	if err == nil {
		err = s.Adopt(ctx, used)
	}
	if err != nil || marked {
		return err
	}
	return Mark(ctx, s, s.formatKey(), s.checkFormat)
}

// hasFiles reports whether a folder without a format marker has files of the sink. It refuses one with those of another.
func (s *Sink) hasFiles(ctx context.Context) (found bool, err error) {
	listed, err := s.Markers(ctx, s.options.Stream+"/"+TypesMarker)
	if err != nil {
		return false, err
	}
	if len(listed) > 0 {
		return false, s.otherFormat(".parquet", listed[0].Key)
	}
	err = s.sampleTopics(ctx, func(e objstore.Entry) (bool, error) {
		folder, name := path.Split(e.Key)
		stem, suffix, _ := strings.Cut(name, ".")
		if _, ok := s.SpanOf(folder + stem + s.options.Suffix); !ok {
			return true, nil
		}
		if found = "."+suffix == s.options.Suffix; !found {
			return false, s.otherFormat("."+suffix, e.Key)
		}
		return false, nil
	})
	return found, err
}

func (s *Sink) otherFormat(existing, evidence string) error {
	return Differs("the folder %s/ is for %s files, not %s (it has %s)", s.options.Stream, existing, s.options.Suffix, evidence)
}
