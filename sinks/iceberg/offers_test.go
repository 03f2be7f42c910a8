package iceberg

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/fleettest"
)

func numbered(number int32) record.Partition {
	p := p0
	p.Number = number
	return p
}

func (l *lake) fleetFixture() fleettest.Fixture {
	return fleettest.Fixture{Sink: func() sinks.Sink { return l.sink() }, Batch: rows, Partition: numbered}
}

func TestNodesShareTheirCommits_Slow(t *testing.T) {
	fleettest.Run(t, func(t *testing.T) fleettest.Fixture { return newLake(t, startFake(t)).fleetFixture() })
}

// writeInTurn makes each node write offset 1 of its partition, one node after the other.
func writeInTurn(f *fleettest.Fleet) {
	for node := range f.Sinks {
		must(0, f.Write(node, rows(numbered(int32(node)), 1, 2)))
	}
}

func TestOfferedFilesAreNotCommittedAfterAFence(t *testing.T) {
	l := newLake(t, startFake(t))
	f := fleettest.New(t, l.fleetFixture(), 2)
	f.Round(0, 1)
	f.Calls.Store(0)
	var before []string
	f.Network = func(ctx context.Context, deliver func(context.Context) ([]byte, error)) ([]byte, error) {
		if f.Calls.Load() == 1 {
			before = l.stored("data")
			l.alter(object{"action": "set-properties", "updates": object{fenceKey: "erasure"}})
		}
		return deliver(ctx)
	}
	writeInTurn(f)
	if err := f.Check(2); err != nil || f.Calls.Load() != 2 {
		t.Errorf("%d offers: %v", f.Calls.Load(), err)
	}
	after := l.stored("data")
	deleted := slices.DeleteFunc(before, func(file string) bool { return slices.Contains(after, file) })
	if len(deleted) != 1 || len(after) != len(l.dataFiles()) {
		t.Errorf("the files %v were deleted, and the table has %d of %v", deleted, len(l.dataFiles()), after)
	}
}

func TestOfferedFilesSurviveAnyAnswerOfTheCatalog(t *testing.T) {
	faults := map[string]fault{
		"a lost reply":          func(forward func() int) int { forward(); return http.StatusGatewayTimeout },
		"a repeated request":    func(forward func() int) int { forward(); return http.StatusConflict },
		"a lost request":        func(func() int) int { return http.StatusGatewayTimeout },
		"a conflict of no kind": func(func() int) int { return http.StatusConflict },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			l := newLake(t, startFake(t))
			f := fleettest.New(t, l.fleetFixture(), 2)
			f.Round(0, 1)
			for node := range f.Sinks {
				l.once(fault)
				must(0, f.Write(node, rows(numbered(int32(node)), 1, 2)))
			}
			if err := f.Check(2); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOfferedFilesKeepTheirPartitionValuesAndStatistics(t *testing.T) {
	describe := func(shared bool) (out []string) {
		l := newLake(t, startFake(t))
		l.config.PartitionBy = []string{"day(__kafka_timestamp)", "__kafka_topic", "bucket(4, __kafka_offset)"}
		if shared {
			fleettest.New(t, l.fleetFixture(), 2).Round(0, 8)
		} else {
			for number := range int32(2) {
				must(0, l.try(l.begin(l.sink(), rows(numbered(number), 0, 8))))
			}
		}
		for _, f := range l.dataFiles() {
			out = append(out, describeFile(f))
		}
		slices.Sort(out)
		return out
	}
	if direct, offered := describe(false), describe(true); len(direct) < 4 || !slices.Equal(direct, offered) {
		t.Errorf("committed directly:\n%v\noffered:\n%v", direct, offered)
	}
}

func describeFile(f ice.DataFile) string {
	return fmt.Sprintln(f.Partition(), f.SpecID(), f.FileFormat(), f.Count(), f.FileSizeBytes(), f.ColumnSizes(), f.ValueCounts(), f.NullValueCounts(),
		f.NaNValueCounts(), f.LowerBoundValues(), f.UpperBoundValues(), f.SplitOffsets(), f.SortOrderID() == nil, f.FirstRowID() == nil)
}
