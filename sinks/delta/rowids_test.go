package delta

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

func trackedLake(t *testing.T) *lake {
	l := newLake(t)
	l.define(writerFeatures("rowTracking", "domainMetadata"), map[string]string{"delta.enableRowTracking": "true",
		"delta.rowTracking.materializedRowIdColumnName": "_row-id-col", "delta.rowTracking.materializedRowCommitVersionColumnName": "_row-version-col"}, nil, "n:long")
	return l
}

// rowIDs returns the stable id and commit version of each offset, as the protocol tells readers to find them.
func (l *lake) rowIDs() map[int64]string {
	out, s := map[int64]string{}, l.view().scan()
	for i, a := range s.adds {
		f := must(s.Open(l.t.Context(), s.Files[i]))
		cells := func(name string) []*int64 {
			return must(datafile.Cells[int64](f.RowGroup(0), f.MetaData().Schema.ColumnIndexByName(name)))
		}
		ids, versions := cells("_row-id-col"), cells("_row-version-col")
		for n, offset := range cells("__kafka_offset") {
			out[*offset] = fmt.Sprint(*cmp.Or(ids[n], new(*a.BaseRowID+int64(n))), "@", *cmp.Or(versions[n], a.RowVersion))
		}
	}
	return out
}

func TestCopiesKeepRowIDs(t *testing.T) {
	l, next := trackedLake(t), int64(0)
	s := l.sink()
	l.config.Compact = true
	check := func(want map[int64]string) {
		t.Helper()
		if got, preserved := l.rowIDs(), l.lastInfo().Tags["delta.rowTracking.preserved"]; !maps.Equal(got, want) || len(l.view().state.Files) != 1 || preserved != "true" {
			t.Errorf("%d files have the ids %v, want %v; preserved is %s", len(l.view().state.Files), got, want, preserved)
		}
	}
	for range 2 { // the second compaction merges a copy with new files
		for range tablesink.CompactAt {
			l.write(s, rows(p0, next, next+2))
			next += 2
		}
		want := l.rowIDs()
		must(0, l.sink().tableOf("").compact(t.Context()))
		check(want)
	}
	l.holds(rows(p0, 0, next))
	want := l.rowIDs()
	delete(want, 1)
	must(s.Erase(t.Context(), p0, []sinks.Erased{{Offset: 1, ID: rows(p0, 1, 2).IDs[0]}}))
	check(want)
}

func TestCompactionWarnsIfItWouldLoseRowIDs(t *testing.T) {
	var log strings.Builder
	l := trackedLake(t)
	l.setProperty("delta.rowTracking.materializedRowIdColumnName", "")
	l.config.Compact, l.deps.Log = true, slog.New(slog.NewTextHandler(&log, nil))
	s := l.sink()
	for i := range int64(tablesink.CompactAt) {
		l.write(s, rows(p0, i, i+1))
	}
	if must(0, s.Maintain(t.Context())); len(l.view().state.Files) != tablesink.CompactAt || !strings.Contains(log.String(), "compact is ignored") {
		t.Errorf("the table has %d files, and the log is %q", len(l.view().state.Files), log.String())
	}
}
