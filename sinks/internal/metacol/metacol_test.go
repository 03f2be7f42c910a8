package metacol

import (
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// policy returns the options of a typed sink. An empty metadata is the default of version 1.
func policy(metadata, position string, has record.Parts) Policy {
	given := func(string) bool { return metadata != "" }
	p := Policy{Metadata: metadata, Position: position}
	p.Stream = Complete(sinks.StreamInfo{Absent: record.AllParts &^ has}, given, true, &p.Metadata, &p.Position)
	return p
}

func TestMarkedDestinationsKeepTheirColumns(t *testing.T) {
	const all = ".timestamp.kafka.headers.key.tombstone"
	for name, c := range map[string]struct {
		policy  Policy
		markers string
		used    bool
		want    string
		creates bool
	}{
		"new, with the default columns":  {policy("", "first", 0), "", false, "first" + all, false},
		"new, without metadata":          {policy("key", "first", 0), "", false, "first.tombstone", false},
		"new, for files":                 {policy("source", "last", 0), "", false, "last", true},
		"new, for Kafka":                 {policy("source", "last", record.AllParts), "", false, "last" + all, true},
		"new, for deletes":               {policy("source", "first", record.PartTombstone), "", false, "first.key.tombstone", true},
		"used without a marker":          {policy("source", "last", 0), "", true, "first" + all, false},
		"used, with metadata: key":       {policy("key", "last", 0), "", true, "first.tombstone", false},
		"marked, with the old defaults":  {policy("", "first", 0), "last.key", true, "last.key", false},
		"marked, and the key is removed": {policy("source", "last", 0), "last last.key", true, "last.key", false},
		"marked, and a key is added":     {policy("source", "last", record.PartKey), "last.headers", true, "last.headers.key", true},
		"marked, with metadata: all":     {policy("all", "first", 0), "last", true, "last" + all, true},
		"marked, with metadata: key":     {policy("key", "last", record.PartKey), "last.key", true, "last", false},
	} {
		var names []string
		for _, m := range strings.Fields(c.markers) {
			names = append(names, MarkerPrefix+m)
		}
		got, create := c.policy.ForMarked(names, c.used)
		if got.marker() != MarkerPrefix+c.want || (create != "") != c.creates || c.creates && create != got.marker() {
			t.Errorf("%s: got %s and create %q; want %s and %v", name, got.marker(), create, c.want, c.creates)
		}
	}
}

func TestTablesKeepTheirColumns(t *testing.T) {
	const id, key, flag = "_twg_record_id", "__kafka_key", "__kafka_tombstone"
	for name, c := range map[string]struct {
		policy  Policy
		columns []string
		want    record.Parts
	}{
		"without metadata":             {policy("source", "last", record.PartKey), []string{"id"}, record.PartKey},
		"with more than the source":    {policy("source", "last", 0), []string{id, key, flag, "__kafka_producer_id"}, record.PartKey | record.PartTombstone | record.PartKafka},
		"with less than the source":    {policy("source", "last", record.PartKey), []string{id}, record.PartKey},
		"from version 2, in version 1": {policy("", "first", 0), []string{id, key}, record.PartKey},
		"after metadata: key":          {policy("", "first", 0), []string{id, flag}, record.AllParts},
	} {
		if got := record.AllParts &^ c.policy.ForTable(func(name string) bool { return slices.Contains(c.columns, name) }).Omit; got != c.want {
			t.Errorf("%s: got the parts %05b, want %05b", name, got, c.want)
		}
	}
}

func TestDefaultsForTypedRowsDoNotApplyToBytes(t *testing.T) {
	for _, given := range []bool{false, true} {
		p, problems := Policy{Metadata: "source", Position: "last"}, 0
		p.Stream = Complete(sinks.StreamInfo{Absent: record.AllParts}, func(string) bool { return given }, false, &p.Metadata, &p.Position)
		p.Check(false, func(_, _, _ string) { problems++ })
		if given && problems != 2 || !given && (problems != 0 || p.New() != Layout{}) {
			t.Errorf("given is %v: %d problems and the layout %+v", given, problems, p.New())
		}
	}
}

func TestOffsetKeepsOnlyPositionsAndTheFlagOfDeletes(t *testing.T) {
	replica := policy("offset", "last", record.AllParts)
	replica.Latest = true
	for name, c := range map[string]struct {
		policy  Policy
		columns []string
		want    record.Parts
	}{
		"for Kafka":                 {policy("offset", "last", record.AllParts), nil, record.PartTombstone},
		"for files":                 {policy("offset", "last", 0), nil, 0},
		"for a replica":             {replica, []string{Offset, "__kafka_tombstone"}, 0},
		"for a table with the flag": {policy("offset", "last", 0), []string{Offset, "__kafka_tombstone"}, record.PartTombstone},
		"for a table with ids":      {policy("offset", "last", 0), []string{RecordID, "__kafka_key"}, 0},
	} {
		got := c.policy.ForTable(func(name string) bool { return slices.Contains(c.columns, name) })
		if record.AllParts&^got.Omit != c.want || got.HasColumn(RecordID) || !got.HasColumn(Offset) {
			t.Errorf("%s: got %+v, want the parts %05b", name, got, c.want)
		}
	}
}

func TestPositionsBelongToOnePartition(t *testing.T) {
	old, recreated, other := record.Partition{Topic: "t"}, record.Partition{Topic: "t", Generation: 1}, record.Partition{Topic: "t", Number: 1}
	span := func(from, to int64) record.SpanSet { return record.NewSpanSet(record.Span{From: from, To: to}) }
	for name, c := range map[string]struct {
		added           map[record.Partition]record.SpanSet
		stored, blocked bool
	}{
		"other numbers":  {map[record.Partition]record.SpanSet{old: span(0, 5), other: span(0, 5)}, false, false},
		"other offsets":  {map[record.Partition]record.SpanSet{old: span(0, 5), recreated: span(5, 9)}, false, false},
		"in one load":    {map[record.Partition]record.SpanSet{old: span(0, 5), recreated: span(4, 9)}, false, true},
		"already stored": {map[record.Partition]record.SpanSet{recreated: span(0, 5)}, true, true},
	} {
		err := CheckPositions(c.added, func(record.Partition, record.Span) (bool, error) { return c.stored, nil })
		if (err != nil) != c.blocked || c.blocked && sinks.KindOf(err) != sinks.Blocked {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestAnApplyClearsExactlyTheColumnsThatKeyOmits(t *testing.T) {
	var omitted []string
	for name := range partOfColumn {
		if !(Policy{Metadata: "key"}).New().HasColumn(name) {
			omitted = append(omitted, name)
		}
	}
	slices.Sort(omitted)
	if cleared := slices.Sorted(slices.Values(change.OptionalMetadata)); !slices.Equal(cleared, omitted) {
		t.Errorf("an apply clears %v, want %v", cleared, omitted)
	}
}
