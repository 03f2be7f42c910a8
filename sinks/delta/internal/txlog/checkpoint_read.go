package txlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

const (
	hintKey    = Dir + "_last_checkpoint"
	sidecarDir = Dir + "_sidecars/"
)

func (s *Sidecar) key() string { return sidecarDir + path.Base(Unescape(s.Path)) }

// hint is the content of hintKey.
type hint struct {
	Version int64 `json:"version"`
	Size    int   `json:"size"`
}

// lastCheckpoint returns the version that hintKey names, or 0 if it is missing or invalid.
func (s Store) lastCheckpoint(ctx context.Context) (int64, error) {
	var h hint
	data, err := s.read(ctx, hintKey, MaxEntry)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrCorrupt) || err == nil && json.Unmarshal(data, &h) != nil {
		return 0, nil
	}
	return max(h.Version, 0), err
}

// checkpointName matches classic, multi-part and UUID-named checkpoints. Its group is the number of parts.
var checkpointName = regexp.MustCompile(`\d\.checkpoint\.(?:parquet|\d{10}\.(\d{10})\.parquet|[^./]+\.(?:json|parquet))$`)

// newestCheckpoint returns the files of the latest complete checkpoint up to a version, or nil.
func newestCheckpoint(listed []logFile, last int64) []logFile {
	parts := map[[2]int64][]logFile{}
	for _, f := range slices.Backward(listed) {
		m := checkpointName.FindStringSubmatch(f.Key)
		if m == nil || f.version > last || f.Size == 0 {
			continue
		}
		count, _ := strconv.ParseInt(cmp.Or(m[1], "1"), 10, 64) // ten digits
		id := [2]int64{f.version, count}
		if parts[id] = append(parts[id], f); int64(len(parts[id])) == count {
			return parts[id]
		}
	}
	return nil
}

// readCheckpoint fills an empty state.
func (s Store) readCheckpoint(ctx context.Context, parts []logFile, into *State) error {
	var keys []string
	for _, f := range parts {
		keys = append(keys, f.Key)
	}
	for i := 0; i < len(keys); i++ {
		data, err := s.read(ctx, keys[i], MaxCheckpoint)
		if errors.Is(err, objstore.ErrNotFound) && i >= len(parts) {
			return corrupt(parts[0].Key, "its sidecar %s: %v", keys[i], err)
		} else if err != nil {
			return err
		}
		err = parseCheckpoint(ctx, keys[i], data, func(a Action) error {
			if a.Sidecar != nil && i < len(parts) {
				keys = append(keys, a.Sidecar.key())
			}
			into.apply(a)
			return into.checkSize(keys[i])
		})
		if err != nil {
			return err
		}
	}
	into.Version = parts[0].version
	return into.check(keys[0])
}

// inMemory is a file that was read.
type inMemory []byte

func (m inMemory) ReadRange(_ context.Context, _ string, off, n int64) ([]byte, error) {
	rest := m[min(off, int64(len(m))):]
	if n >= 0 {
		rest = rest[:min(n, int64(len(rest)))]
	}
	return rest, nil
}

// parseCheckpoint calls use for each action in one file. The rows of a Parquet file are parsed as JSON, so that both forms have one parser.
func parseCheckpoint(ctx context.Context, key string, data []byte, use func(Action) error) (failed error) {
	if strings.HasSuffix(key, ".json") {
		actions, err := parseEntry(key, data)
		for i := 0; i < len(actions) && err == nil; i++ {
			err = use(actions[i])
		}
		return err
	}
	if err := checkFooter(ctx, key, data); err != nil {
		return corrupt(key, "%v", cmp.Or(errors.Unwrap(err), err))
	}
	source := parquetfile.Source{Key: key, Size: int64(len(data)), Rows: allRows,
		Name: func(n schema.Node) (string, bool) { return n.Name(), n.Name() != "partitionValues_parsed" }}
	var line []byte
	err := parquetfile.MergeRows(ctx, inMemory(data), []parquetfile.Source{source}, nil, record.NewSpanSet(record.Span{To: math.MaxInt64}), func(row sinks.StoredRow) bool {
		line = objectOf(row).AppendJSON(line[:0])
		if a, err := parseAction(line); err != nil {
			failed = corrupt(key, "row %d: %v", row.Offset+1, err)
		} else {
			failed = use(a)
		}
		return failed == nil
	})
	if err != nil {
		return corrupt(key, "%v", cmp.Or(errors.Unwrap(err), err))
	}
	return failed
}

// checkFooter refuses the sizes for which the reader would allocate more than any valid checkpoint needs.
func checkFooter(ctx context.Context, key string, data []byte) (err error) {
	const maxRows, maxValues = 2 * MaxFiles, 8 * MaxFiles
	f, err := parquetfile.Open(ctx, inMemory(data), key, int64(len(data)))
	if err != nil {
		return err
	}
	defer f.Damaged(&err)
	var rows int64
	for _, g := range f.MetaData().RowGroups {
		if rows += g.NumRows; g.NumRows < 0 || g.NumRows > maxRows || rows > maxRows {
			return fmt.Errorf("it has more than %d rows", maxRows)
		}
		for _, c := range g.Columns {
			if m := c.MetaData; m.NumValues > maxValues || m.TotalCompressedSize > int64(len(data)) || m.TotalUncompressedSize > MaxCheckpoint {
				return errors.New("a column is larger than the file or the limit")
			}
		}
	}
	return nil
}

func allRows(first, n int64) ([]parquetfile.RowAt, error) {
	rows := make([]parquetfile.RowAt, n)
	for i := range rows {
		rows[i] = parquetfile.RowAt{Offset: first + int64(i), Index: i}
	}
	return rows, nil
}

// objectOf returns a row as it would be in a log entry. Statistics that it has only as a struct become text.
func objectOf(row sinks.StoredRow) datum.Value {
	object := datum.Value{Kind: datum.Object}
	for i, v := range row.Values {
		if v.Kind == datum.Null {
			continue
		}
		parsed, text := v.Member("stats_parsed"), v.Member("stats")
		if parsed.Kind == datum.Object {
			v.Items = slices.DeleteFunc(v.Items, func(m datum.Value) bool { return m.Name == "stats_parsed" || m.Name == "stats" })
			v.Items = append(v.Items, datum.OfText(cmp.Or(text.Text, withoutNulls(parsed).String())).Named("stats"))
		}
		object.Items = append(object.Items, v.Named(row.Layout.Columns[i].Name))
	}
	return object
}

func withoutNulls(v datum.Value) datum.Value {
	v.Items = slices.DeleteFunc(v.Items, func(m datum.Value) bool { return m.Kind == datum.Null })
	for i := range v.Items {
		v.Items[i] = withoutNulls(v.Items[i])
	}
	return v
}
