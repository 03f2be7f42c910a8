package pipeline

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/lane"
)

// nodeWithTables reads partition 0 of some topics. Its status has passed through JSON, as between nodes.
func nodeWithTables(t *testing.T, name string, topics []string, tables ...lane.TableStatus) NodeStatus {
	var entries []SinkTable
	for _, table := range tables {
		entries = append(entries, newSinkTable(table, tablesNow))
	}
	sent := Status{Name: "shop", State: "running", Sinks: []SinkStatus{{Name: "lake", State: "live", Tables: joinTables(entries)}}}
	for _, topic := range topics {
		sent.Partitions = append(sent.Partitions, PartitionStatus{Topic: topic})
	}
	n := NodeStatus{Node: name}
	body, err := json.Marshal(sent)
	if err == nil {
		err = json.Unmarshal(body, &n.Status)
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

var tablesNow = time.Unix(1_800_000_000, 0)

func secondsBefore(n time.Duration) time.Time { return tablesNow.Add(-n * time.Second) }

func wantTables(t *testing.T, got *SinkTables, want ...string) {
	t.Helper()
	var lines []string
	for _, table := range got.Listed {
		body, _ := json.Marshal(table)
		lines = append(lines, string(body))
	}
	if !slices.Equal(lines, want) {
		t.Errorf("the tables are\n%s\nwant\n%s", strings.Join(lines, "\n"), strings.Join(want, "\n"))
	}
}

func TestTablesAreMergedOverNodes(t *testing.T) {
	all := []NodeStatus{
		nodeWithTables(t, "a", nil,
			lane.TableStatus{Name: "bills", State: "live", Known: true, Records: 5, Age: 9 * time.Second, LastCommit: secondsBefore(3)},
			lane.TableStatus{Name: "orders", State: "live", Known: true, Records: 10, Age: 2 * time.Second, LastCommit: secondsBefore(40)},
			lane.TableStatus{Name: "new", State: "live", Known: true, Records: 1, Age: time.Second},
			lane.TableStatus{Name: "quiet", State: "live", Known: true}),
		nodeWithTables(t, "b", nil,
			lane.TableStatus{Name: "bills", State: "blocked", Reason: "denied", Diagnosis: "grant it", Since: secondsBefore(60), Known: true, Records: 2, Age: time.Minute},
			lane.TableStatus{Name: "orders", State: "live", Known: true, Records: 20, Age: 7 * time.Second, LastCommit: secondsBefore(8)},
			lane.TableStatus{Name: "new", State: "behind"}),
	}
	st := new(Merger).Merge(tablesNow, all, false)
	got := st.Sinks[0].Tables
	wantTables(t, got,
		`{"name":"bills","state":"blocked","behind_records":7,"behind_s":60,"last_error":"denied","summary":"grant it","for_s":60,"last_commit_s":3}`,
		`{"name":"new","state":"behind","behind_records":null,"behind_s":null,"last_commit_s":null}`,
		`{"name":"orders","state":"live","behind_records":30,"behind_s":7,"last_commit_s":8}`,
		`{"name":"quiet","state":"live","behind_records":0,"behind_s":0,"last_commit_s":null}`)
	if got.Count != 4 || !maps.Equal(got.States, map[string]int{"blocked": 1, "behind": 1, "live": 2}) {
		t.Errorf("%d tables with the states %v", got.Count, got.States)
	}
}

func TestTablesWithUnreportedPartitionsAreUnknown(t *testing.T) {
	current := nodeWithTables(t, "new", []string{"bills", "orders", "users"},
		lane.TableStatus{Name: "lake.bills", State: "blocked", Reason: "denied", Known: true, Records: 2},
		lane.TableStatus{Name: "lake.orders", State: "live", Known: true, Records: 10, LastCommit: secondsBefore(4)},
		lane.TableStatus{Name: "lake.users", State: "live", Known: true, Records: 3})
	older := nodeWithTables(t, "old", []string{"bills", "orders"})
	recovering := nodeWithTables(t, "helper", []string{"users"})
	recovering.Recovers = true
	all := []NodeStatus{current, older, recovering}

	st := new(Merger).Merge(tablesNow, all, false)
	st.Unread = []UnreadPartition{{Topic: "stock"}}
	tableOf := func(topic string) string { return "lake." + topic }
	wantTables(t, st.Sinks[0].Tables.withUnreported(st.unreportedTopics("lake", all), tableOf),
		`{"name":"lake.bills","state":"blocked","behind_records":null,"behind_s":null,"last_error":"denied","last_commit_s":null}`,
		`{"name":"lake.orders","state":"unknown","behind_records":null,"behind_s":null,"last_error":"node old reads a partition and does not report its table","last_commit_s":4}`,
		`{"name":"lake.stock","state":"unknown","behind_records":null,"behind_s":null,"last_error":"a partition is not assigned to a reachable node","last_commit_s":null}`,
		`{"name":"lake.users","state":"live","behind_records":3,"behind_s":0,"last_commit_s":null}`)

	st.Account(t.Context(), nil, all, false) // a node without the stream cannot name the tables of topics
	if got := st.Sinks[0].Tables.States; !maps.Equal(got, map[string]int{"blocked": 1, "unknown": 2}) {
		t.Errorf("without the stream, the states are %v", got)
	}
}

func TestListTablesSelectsTheWorstOrThoseThatMatch(t *testing.T) {
	var tables []lane.TableStatus
	for i := range 1000 {
		tables = append(tables, lane.TableStatus{Name: fmt.Sprintf("lake.Orders_%03d", i), State: "live", Known: true, Records: int64(i % 500)})
	}
	tables[7].State = "waiting"
	all := []NodeStatus{nodeWithTables(t, "a", nil, tables...)}
	for pattern, want := range map[string]string{
		"":           "007 499 999 498 998 497 997 496 996 495",
		"ORDERS_00":  "007 009 008 006 005 004 003 002 001 000",
		"lake*9*9*9": "999",
		"_.07":       "",
	} {
		st := new(Merger).Merge(tablesNow, all, true)
		st.ListTables(pattern)
		got := st.Sinks[0].Tables
		var numbers []string
		for _, table := range got.Listed {
			numbers = append(numbers, strings.TrimPrefix(table.Name, "lake.Orders_"))
		}
		if strings.Join(numbers, " ") != want || got.Count != 1000 || got.Omitted != 1000-len(numbers) || got.States["live"] != 999 || got.Listed == nil {
			t.Errorf("%q lists %v, omits %d of %d, and counts %v", pattern, numbers, got.Omitted, got.Count, got.States)
		}
	}
	st := new(Merger).Merge(tablesNow, all, true)
	st.ListTables("*")
	if got := st.Sinks[0].Tables; len(got.Listed) != 1000 || got.Omitted != 0 {
		t.Errorf("* lists %d and omits %d", len(got.Listed), got.Omitted)
	}
}
