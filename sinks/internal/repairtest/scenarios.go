package repairtest

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Run runs the scenarios that do not depend on the table format.
func Run(t *testing.T, start func(*testing.T) Fixture) {
	both := map[string]func(*Table){"Edits": edits, "LostFiles": lostFiles, "RowsOlderThanRaw": rowsOlderThanRaw, "Interrupted": interrupted,
		"RunningNode": runningNode, "LateRows": lateRows, "Erasure": erasure}
	for name, scenario := range both {
		t.Run(name, func(t *testing.T) { scenario(New(t, start(t))) })
		t.Run(name+"Latest", func(t *testing.T) {
			x := New(t, start(t))
			x.Key = []string{"id"}
			scenario(x)
		})
	}
	for name, scenario := range map[string]func(*Table){"Forms": forms, "OtherStream": otherStream, "TablePerTopic": tablePerTopic, "LostUnchangedValues": lostUnchangedValues,
		"ErasedKeysStayDeleted": erasedKeysStayDeleted, "ErasedKeysOutlastANewKey": erasedKeysOutlastANewKey, "Expiry": expiry,
		"ExpiryOfARecreatedTopic": expiryOfARecreatedTopic, "ExpiryBesideAnotherSink": expiryBesideAnotherSink, "OverdueRowsAreNoLoss": overdueRowsAreNoLoss} {
		t.Run(name, func(t *testing.T) { scenario(New(t, start(t))) })
	}
}

func edits(x *Table) {
	x.Load(6)
	if x.Inspect().Replace {
		x.t.Error("a sound table is replaced")
	}
	x.Retype(column.Float64)
	x.Rebuild(0, "qty changes from long to double")
	x.Goal.Whole, x.Fields[3].Name, x.PartitionBy = true, "note", []string{"region", "day(__kafka_timestamp)"}
	x.Retype(column.Int64)
	x.must(x.stage("a", 6).Swap(x.t.Context()))
	x.Retype(column.Text)
	x.Rebuild(0, "long to string")
	x.PartitionBy = []string{"absent"}
	x.Inspect("partitioning", "no such field")
	x.PartitionBy = nil
	x.Rebuild(0, "partitioning")
	x.Fields = x.Fields[:3]
	x.Rebuild(0, "note is removed")
	x.Load(8)
	x.Has(0)
}

func forms(x *Table) {
	x.Bytes = true
	x.Load(6)
	x.Bytes = false
	x.Rebuild(0, "rows: bytes")
	x.Key = []string{"region"}
	x.Rebuild(0, "keep: all")
	x.Key = []string{"id"}
	x.Rebuild(0, "another key")
	x.Load(8)
	x.Has(0)
	x.Key = nil
	x.Rebuild(0, "keep: latest")
	x.Bytes = true
	x.Rebuild(0, "rows: typed", "id is removed", "region", "qty", "email")
}

// containing returns the files that match a pattern and have a text.
func (x *Table) containing(pattern, text string) []string {
	return slices.DeleteFunc(x.Files(pattern), func(path string) bool {
		data, err := os.ReadFile(path)
		x.must(err)
		return !bytes.Contains(data, []byte(text))
	})
}

// damage applies an accident to the data files that have a text.
func (x *Table) damage(text string, accident func(path string) error) {
	for _, path := range x.containing("*.parquet", text) {
		x.must(accident(path))
	}
}

// overwritePage leaves the size and the footer as they are.
func overwritePage(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	copy(data[4:], "\xff\xff\xff\xff\xff\xff\xff\xff")
	return os.WriteFile(path, data, 0o600)
}

func lostFiles(x *Table) {
	x.Load(6)
	for _, accident := range []func(string) error{os.Remove, overwritePage, func(path string) error { return os.Truncate(path, 100) }} {
		x.damage("email-5.", accident)
		x.Rebuild(0, "missing or corrupt")
	}
}

func rowsOlderThanRaw(x *Table) {
	if x.Key != nil {
		x.Key = []string{"email"}
	}
	x.Load(9)
	x.Raw.From = 6
	x.damage("email-7.", os.Remove)
	x.Rebuild(0, "missing or corrupt")

	x.damage("email-1.", os.Remove)
	x.fails(ability.Of(x.Sink(x.Options)).Repairer.Mend(x.t.Context(), x.goal()), "--allow-loss")
	x.Goal.AllowLoss = true
	x.Rebuild(3, "missing or corrupt", "1 unreadable file with 3 rows")

	x.Goal.AllowLoss = false
	x.Retype(column.Text)
	x.fails(x.stage("a", 9).Swap(x.t.Context()), "--allow-loss")
	x.Goal.AllowLoss = true
	x.Rebuild(6, "long to string", "3 rows are older than raw")
}

func lostUnchangedValues(x *Table) {
	x.Key, x.omitsFrom = []string{"id"}, 6
	x.Load(6)
	older := x.Files("*.parquet")
	x.Load(9)
	x.Raw.From = 6
	for _, path := range x.containing("*.parquet", "email-") {
		if !slices.Contains(older, path) {
			x.must(os.Remove(path))
		}
	}
	x.Inspect("missing or corrupt", "unchanged values from records older than raw")
	x.fails(ability.Of(x.Sink(x.Options)).Repairer.Mend(x.t.Context(), x.goal()), "--allow-loss")
}

// InterruptSwap checks that a rebuild completes a swap that has committed only the deleted keys, also if retention has
// ruled out a replacement since. failSecond makes the commit of the rows fail once.
func (x *Table) InterruptSwap(failSecond func()) {
	x.Key = []string{"email"}
	x.Load(6)
	for _, first := range []int64{0, 3} {
		s := x.stage("a", x.Raw.To)
		failSecond()
		x.fails(s.Swap(x.t.Context()), "")
		x.Load(x.Raw.To + 3)
		x.Raw.From = first
		x.Rebuild(0, "deleted keys may not match")
	}
}

func (x *Table) fails(err error, text string) {
	x.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		x.t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func interrupted(x *Table) {
	x.Load(6)
	before := x.rows(orders)
	x.Retype(column.Text)
	resumesAt := func(id string, want int64) {
		x.t.Helper()
		have, err := x.stage(id, 0).Coverage(x.t.Context(), orders)
		if files := x.Files("*staged-*"); err != nil || have.Len() != want || want == 0 && len(files) > 0 {
			x.t.Fatalf("the replacement has %v and the files %q (%v), want %d offsets", have, files, err, want)
		}
	}
	x.stage("b", 3)
	resumesAt("b", 3)
	resumesAt("a", 0)
	s := x.stage("a", 6)
	x.damage("qty-5.", os.Remove)
	x.fails(s.Swap(x.t.Context()), "run the command again")
	resumesAt("a", 0)
	x.stage("a", 3)
	if got := x.rows(orders); !slices.Equal(got, before) {
		x.t.Fatalf("readers see %q before the swap", got)
	}
	x.Rebuild(0, "long to string")
}

// swapRegardless swaps a replacement that is behind its table, without loading what it lacks.
func (x *Table) swapRegardless(s ability.Staged) {
	x.t.Helper()
	const mostCalls = 10
	for calls := range mostCalls {
		err := s.Swap(x.t.Context())
		if _, behind := errors.AsType[*ability.BehindError](err); behind {
			continue
		}
		x.must(err)
		if calls == 0 {
			x.t.Fatal("the swap has not waited for the table's newest rows")
		}
		return
	}
	x.t.Fatalf("the swap still waits after %d calls", mostCalls)
}

// lateRows commits to a table after its replacement was loaded. Those rows must survive the swap.
func lateRows(x *Table) {
	x.Load(6)
	x.Retype(column.Float64)
	s := x.stage("a", 6)
	x.Retype(column.Int64)
	x.Load(8)
	x.Retype(column.Float64)
	err := s.Swap(x.t.Context())
	behind, ok := errors.AsType[*ability.BehindError](err)
	if !ok || !behind.Covered[orders].Covers(record.Span{From: 6, To: 8}) {
		x.t.Fatalf("the swap returned %#v", err)
	}
	x.fill(s.Begin, s.Coverage, 8)
	x.must(s.Swap(x.t.Context()))
	x.Inspect()
	x.Has(0)
}

// runningNode adds a column and commits during a replacement, and has a load waiting at the swap.
func runningNode(x *Table) {
	x.Load(6)
	x.Retype(column.Float64)
	x.Fields = append(x.Fields, column.Field{ID: 5, Name: "note", Type: column.Type{Kind: column.Text}})
	s := x.stage("a", 6)
	x.Retype(column.Int64)
	x.Load(8)
	waiting, err := x.open().Begin()
	x.must(err)
	defer waiting.Discard()
	x.must(waiting.Add(x.batch(orders, record.Span{From: 8, To: 9})))
	x.swapRegardless(s)
	if _, err := waiting.Commit(x.t.Context(), nil); sinks.KindOf(err) != sinks.Fenced {
		x.t.Fatalf("the commit of rows for the old columns returned %v", err)
	}
	x.Retype(column.Float64)
	x.Load(9)
	x.Has(0)
}

// Forget erases the record at offset 5, and expects that no file has its email.
func (x *Table) Forget() {
	x.t.Helper()
	can, at := ability.Of(x.open()), record.Span{From: 5, To: 6}
	_, err := can.Eraser.Erase(x.t.Context(), orders, []sinks.Erased{{Offset: at.From, ID: x.batch(orders, at).IDs[0]}})
	x.must(err)
	result, err := can.Sweeper.Sweep(x.t.Context(), sinks.SweepQuery{Erase: true, Partial: true, Rows: map[record.Partition]sinks.Sought{orders: {Offsets: record.NewSpanSet(at)}}})
	if left := x.containing("*", "email-5."); err != nil || len(left)+len(result.Others) > 0 {
		x.t.Fatalf("the erasure has left %q, and reported %v, %v", left, result.Others, err)
	}
}

// erasure has the record in a corrupt file, in a replaced one, in the table and in a staged file.
func erasure(x *Table) {
	x.Load(6)
	x.damage("email-5.", func(path string) error { return os.WriteFile(path, []byte("email-5."), 0o600) })
	x.Rebuild(0, "missing or corrupt")
	x.Retype(column.Text)
	x.Rebuild(0, "long to string")
	s := x.stage("b", 6)
	x.Forget()
	x.fails(s.Swap(x.t.Context()), "run the command again")
}

func otherStream(x *Table) {
	other := New(x.t, x.Fixture)
	other.Name, other.Goal.Partitions = "other", []record.Partition{partition("returns")}
	x.Load(6)
	s := x.stage("a", 6)
	other.Load(2)
	x.fails(s.Swap(x.t.Context()), "2 rows are")
	x.Goal.Scratch = other.Goal.Scratch
	x.damage("email-5.", os.Remove)
	x.Rebuild(0, "missing or corrupt")
	other.Has(0)

	x.Goal.AllowLoss = true
	x.Retype(column.Text)
	x.Rebuild(0, "long to string", "2 rows are")
	other.Retype(column.Text)
	other.Load(2)
	other.Has(0)
}

func tablePerTopic(x *Table) {
	x.PerTopic, x.Goal.Partitions = true, []record.Partition{orders, partition("returns")}
	x.Load(4)
	x.Retype(column.Float64)
	x.Rebuild(0, "orders: column qty", "returns: column qty")
}
