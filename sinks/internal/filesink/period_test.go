package filesink

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestPeriodFolders(t *testing.T) {
	const null = "dt=" + hiveNull + "/hour=" + hiveNull + "/"
	for timestamp, want := range map[int64]string{0: "dt=1970-01-01/hour=00/", 1_772_495_999_999: "dt=2026-03-02/hour=23/",
		1_772_496_000_000: "dt=2026-03-03/hour=00/", endOfTime - 1: "dt=2099-12-31/hour=23/", endOfTime: null, -1: null, math.MinInt64: null} {
		for by, want := range map[Partitioning]string{byHour: want, byDay: want[:strings.Index(want, "hour")]} {
			at := by.of(&record.Record{Timestamp: timestamp})
			if got := by.Folder(at); got != want {
				t.Errorf("the folder is %s, want %s", got, want)
			}
			if got, ok := by.ParseFolder(want); !ok || got != at {
				t.Errorf("%s is parsed as %d, %v; want %d", want, got, ok, at)
			}
		}
	}
	for _, folder := range []string{"", "dt=2026-03-02/", "dt=2026-03-02/hour=7/", "dt=2026-02-30/hour=07/", "dt=0000-00-00/hour=00/", "dt=2026-03-02T07/"} {
		if _, ok := byHour.ParseFolder(folder); ok {
			t.Errorf("%q is accepted", folder)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"format":1,"periods":["0000-00-00T00","2026-03-02T14"]}`))
	f.Add([]byte(`{"format":1,"periods":["2026-03-02"]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, by := range []Partitioning{byDay, byHour} {
			periods, err := by.parseManifest(body)
			if err != nil {
				continue
			}
			encoded := by.encodeManifest(periods)
			if again, err := by.parseManifest(encoded); err != nil || !slices.Equal(again, periods) || int64(len(encoded)) != by.manifestSize(len(periods)) {
				t.Errorf("%v is encoded as %s and parsed as %v, %v", periods, encoded, again, err)
			}
		}
	})
}
