package filesink

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// ownName matches the names of the data files of twgd's other sinks, which may share a location and have the same rows.
var ownName = regexp.MustCompile(`^twgd-|[0-9]{19,}-[0-9]{19,}\.`)

// mergedInto is the value of ability.Condition.MergedInto. Readers often take all files of the location for one table.
func (s *Sink) mergedInto(ctx context.Context, offsets map[record.Partition]record.SpanSet) (file string, _ error) {
	sought := soughtRows{}
	for p, set := range offsets {
		sought[p] = sinks.Sought{Offsets: set}
	}
	err := s.each(ctx, "", func(e objstore.Entry) error {
		name := filepath.Base(e.Key)
		if file != "" || strings.HasPrefix(e.Key, s.options.Stream+"/") || ownName.MatchString(name) || !s.format.MayHave(name) || e.Size == 0 {
			return nil
		}
		rows, err := s.countCopies(ctx, Entry{Key: e.Key, Size: e.Size}, sinks.Filter{}, sought)
		if rows > 0 {
			file = e.Key
		}
		return err
	})
	if errors.Is(err, objstore.ErrPermission) { // the sink needs access only to its stream's folder
		s.options.Log.Warn("cannot check whether missing files were merged outside the stream's folder", "error", err)
		return file, nil
	}
	return file, err
}
