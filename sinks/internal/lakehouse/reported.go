package lakehouse

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sinks"
)

// Report adds a file that the erasure has to leave to its result. rows is -1 if it is unknown.
//
// The result of a request is kept, so only that of a dry run has the partition values in a path.
func (e *Erasure) Report(location string, rows int64, why string) {
	key := fmt.Sprintf("%s (%s)", location, why)
	if !e.dryRun && withoutValues(key) != key {
		key = fmt.Sprintf("%s (%s; a dry run shows the whole path)", withoutValues(location), withoutValues(why))
	}
	e.result.Others = append(e.result.Others, sinks.OthersFile{Key: key, Rows: rows})
}

// partitionValue matches the end of a directory name such as email=jo%40example.com.
var partitionValue = regexp.MustCompile(`=[^/]+/`)

// withoutValues hides the partition values in a path. The names of a table's files identify them without those.
func withoutValues(path string) string { return partitionValue.ReplaceAllString(path, "=.../") }

// reported reports whether an earlier request has left a file. Releases up to 0.4.0 have stored its whole path.
func (s *Sweep) reported(location string) bool {
	listed := func(path string) bool {
		i, _ := slices.BinarySearch(s.Query.Reported, path+" (")
		return i < len(s.Query.Reported) && strings.HasPrefix(s.Query.Reported[i], path+" (")
	}
	return listed(withoutValues(location)) || listed(location)
}
