package filesink

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Partitioning is the length of a period in milliseconds, or 0 if files are not partitioned by time.
type Partitioning int64

const (
	byHour Partitioning = 3_600_000
	byDay               = 24 * byHour
)

// Partitionings maps the values of `partition_by` in the configuration.
var Partitionings = map[string]Partitioning{"": 0, "none": 0, "day": byDay, "hour": byHour}

func (by Partitioning) String() string {
	return map[Partitioning]string{0: "none", byDay: "day", byHour: "hour"}[by]
}

// CheckVolatile implements sinks.VolatileChecker. Without partition_by a range is one file, and the first one stays.
func (by Partitioning) CheckVolatile() string {
	if by == 0 {
		return ""
	}
	return "partition_by cannot be used with a table that calls a sidecar, because a range that is written again could need other files; " +
		"remove partition_by, or use an iceberg sink"
}

// A Period is a day or an hour, numbered from the start of 1970 in UTC.
type Period = int64

// undated is the period of records without a timestamp, or with one before 1970 or from endOfTime on.
const undated Period = -1

// endOfTime is the start of the year 2100. It keeps timestamps in a wrong unit from creating a folder each.
const endOfTime = 4_102_444_800_000

// hiveNull is the folder name that Hive, Spark and Trino read as null.
const hiveNull = "__HIVE_DEFAULT_PARTITION__"

func (by Partitioning) of(r *record.Record) Period {
	if r.TimestampType == record.TimestampNone || r.Timestamp < 0 || r.Timestamp >= endOfTime {
		return undated
	}
	return r.Timestamp / int64(by)
}

// Keys returns the names of the partition columns.
func (by Partitioning) Keys() []string {
	return map[Partitioning][]string{byDay: {"dt"}, byHour: {"dt", "hour"}}[by]
}

// layout is the time layout of a period in a manifest.
func (by Partitioning) layout() string {
	if by == byHour {
		return "2006-01-02T15"
	}
	return time.DateOnly
}

// text names a period in a manifest. All names have the same length.
func (by Partitioning) text(p Period) string {
	if p == undated {
		return "0000-00-00T00"[:len(by.layout())]
	}
	return time.UnixMilli(p * int64(by)).UTC().Format(by.layout())
}

// parse is the inverse of text.
func (by Partitioning) parse(text string) (Period, bool) {
	t, err := time.Parse(by.layout(), text)
	p := undated
	if err == nil {
		p = by.of(&record.Record{Timestamp: t.UnixMilli()})
	}
	return p, by.text(p) == text
}

// Values returns the values of the partition columns.
func (by Partitioning) Values(p Period) []string {
	if p == undated {
		return slices.Repeat([]string{hiveNull}, len(by.Keys()))
	}
	return strings.Split(by.text(p), "T")
}

// Folder returns the folder of a period within that of its topic, with a trailing slash.
func (by Partitioning) Folder(p Period) (path string) {
	keys := by.Keys()
	for i, v := range by.Values(p) {
		path += keys[i] + "=" + v + "/"
	}
	return path
}

// ParseFolder is the inverse of Folder.
func (by Partitioning) ParseFolder(path string) (Period, bool) {
	text := strings.Replace(strings.TrimSuffix(strings.TrimPrefix(path, "dt="), "/"), "/hour=", "T", 1)
	p, _ := by.parse(text)
	return p, by.Folder(p) == path
}

// manifestVersion is the format version of manifests.
const manifestVersion = 1

type manifest struct {
	Format  int      `json:"format"`
	Periods []string `json:"periods"`
}

// encodeManifest lists ascending periods.
func (by Partitioning) encodeManifest(periods []Period) []byte {
	m := manifest{Format: manifestVersion}
	for _, p := range periods {
		m.Periods = append(m.Periods, by.text(p))
	}
	body, _ := json.Marshal(m) // numbers and strings cannot fail
	return body
}

// manifestSize returns the size of a manifest with n periods. With it, a listing shows whether a range
// has all of its files.
func (by Partitioning) manifestSize(n int) int64 {
	return int64(len(`{"format":1,"periods":[]}`) + n*len(`"",`+by.layout()) - 1)
}

func (by Partitioning) parseManifest(body []byte) (periods []Period, err error) {
	var m manifest
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, err
	}
	if m.Format != manifestVersion {
		return nil, fmt.Errorf("unsupported format version %d: this release reads version %d", m.Format, manifestVersion)
	}
	for i, text := range m.Periods {
		p, ok := by.parse(text)
		if !ok || i > 0 && p <= periods[i-1] {
			return nil, fmt.Errorf("period %.20q is invalid or out of order", text)
		}
		periods = append(periods, p)
	}
	if len(periods) == 0 {
		return nil, errors.New("no period is listed")
	}
	return periods, nil
}
