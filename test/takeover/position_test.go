//go:build e2e

package takeover

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

// The connector commits its group when a task announces files, and the table only when all tasks have answered or the
// commit has timed out. One task is idle here, so the test has until that timeout to stop the connector in between.
//
// Nothing here runs in parallel. A standalone worker takes two locks in reverse order when it resumes a connector, so it
// can deadlock if another connector is changed at that moment.
func TestUncommittedFilesAreRefusedUntilTheConnectorCommitsThem(t *testing.T) {
	needConnect(t)
	t.Run("after a commit", func(t *testing.T) {
		l := startLoad(t, "behind", suite.Topic(t, 3, nil).Name)
		l.send(0, 1, 2)
		l.awaitRows(l.table, 3)
		twgd := l.convert()
		twgd.refusal("is still running", "validate", "--connect")
		l.send(3, 4, 5)
		l.stopBeforeTableCommit(3)
		l.followRemedy(twgd, 3)
	})
	t.Run("before the first commit", func(t *testing.T) {
		l := startLoad(t, "uncommitted", suite.TopicNamed(t, "control-iceberg", 1, nil).Name)
		l.send(0, 1, 2, 3, 4, 5)
		l.stopBeforeTableCommit(0)
		_, err := l.admin.DeleteGroups(t.Context(), "connect-"+l.name+"-coord") // as if no cycle had ended
		harness.Must(t, err)
		l.followRemedy(l.convert(), 6)
	})
}

// interruptedLoad is an Iceberg connector with two tasks, of which only one gets records.
type interruptedLoad struct {
	connector
	table    string
	producer *harness.Producer
	admin    *kadm.Client
}

func startLoad(t *testing.T, name, controlTopic string) *interruptedLoad {
	topic := suite.Topic(t, 2, nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(t, err)
	t.Cleanup(client.Close)
	l := &interruptedLoad{table: name + ".orders", producer: suite.Producer(t, topic), admin: kadm.NewClient(client)}
	l.connector = startConnector(t, name, icebergSettings(controlTopic, map[string]string{
		"topics":                             topic.Name,
		"tasks.max":                          "2",
		"value.converter":                    "org.apache.kafka.connect.json.JsonConverter",
		"value.converter.schemas.enable":     "false",
		"iceberg.tables":                     l.table,
		"iceberg.tables.auto-create-enabled": "true",
		"iceberg.control.commit.timeout-ms":  "15000",
	}))
	l.awaitTasks(2)
	return l
}

func (l *interruptedLoad) send(ids ...int) {
	var records []harness.Record
	for _, id := range ids {
		records = append(records, harness.Record{Value: fmt.Appendf(nil, `{"id":%d}`, id)})
	}
	l.producer.Send(records...)
}

// stopBeforeTableCommit stops the connector when its group is past all records, and its table still has so many rows.
func (l *interruptedLoad) stopBeforeTableCommit(rows int) {
	l.Helper()
	l.awaitOffsets(l.producer.Count())
	l.stopCompletely()
	if got := icebergRowCount(l.T, l.table); got != rows {
		l.Fatalf("the table has %d rows, want %d: the connector was not stopped in time", got, rows)
	}
}

// stopCompletely also waits for the coordinator.
func (l *interruptedLoad) stopCompletely() {
	l.Helper()
	l.stop()
	group := "connect-" + l.name + "-coord"
	harness.Await(l, "an empty group "+group, patience, func() (string, bool) {
		groups, err := l.admin.DescribeGroups(l.Context(), group)
		return fmt.Sprint(groups[group].State, err), err == nil && len(groups[group].Members) == 0
	})
}

var resetCommand = regexp.MustCompile(`--group (\S+) --topic (\S+):(\d+) --reset-offsets --to-offset (\d+) --execute`)

const readIDs = `print(json.dumps(sorted(catalog().load_table(sys.argv[1]).scan().to_arrow()["id"].to_pylist())))`

// followRemedy expects twgd to refuse because of some missing rows, does what it says, and compares the table.
func (l *interruptedLoad) followRemedy(twgd successor, missing int) {
	l.Helper()
	want := fmt.Sprintf("past %d rows that it has not committed to table %s", missing, l.table)
	remedy := twgd.refusal(want, "validate", "--connect")
	twgd.refusal(want, "run", "--once")

	for _, command := range resetCommand.FindAllStringSubmatch(remedy, -1) {
		partition, _ := strconv.ParseInt(command[3], 10, 32)
		offset, _ := strconv.ParseInt(command[4], 10, 64)
		var offsets kadm.Offsets
		offsets.AddOffset(command[2], int32(partition), offset, -1)
		harness.Must(l, l.admin.CommitAllOffsets(l.Context(), command[1], offsets))
	}
	if !strings.Contains(remedy, "Start the connector, wait until the table has a new snapshot, and stop it") {
		l.Fatalf("the remedy is not the one that this test follows: %s", remedy)
	}
	harness.Must(l, worker.Resume(l.Context(), l.name))
	l.awaitRows(l.table, 6)
	l.stopCompletely()

	l.send(6)
	if report := twgd.must("validate", "--connect"); !strings.Contains(report, ": source: ok\n") {
		l.Errorf("the position is not proven:\n%s", report)
	}
	twgd.must("run", "--once")
	twgd.must("audit", "--values")
	var ids []int
	harness.Must(l, catalog.Python(l.Context(), readIDs, nil, &ids, l.table))
	if !slices.Equal(ids, []int{0, 1, 2, 3, 4, 5, 6}) {
		l.Errorf("the table has the ids %v, want 0 to 6 once each", ids)
	}
}
