//go:build linux && e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
)

// Twelve nodes with random ids stop under load, and three new machines continue without a command.
// The fleet then grows to twelve new machines, and the same happens again.
func TestEveryShutdownOfASealedFleetIsRestoredByNewMachines(t *testing.T) {
	stream := fleet.NewStream(t, suite, 12)
	stream.Config.Source.Kafka.Session = "20s"
	o := fleet.Options{Program: suite.Program, Nodes: 12, Seeds: 3, RandomIDs: true,
		Backup: map[string]any{"to": suite.Bucket(t, "backups"), "every": "24h", "restore": "sealed"}}
	stream.Attach(&o)
	f := fleet.New(t, o)
	p := &prober{t: t, stream: stream}
	f.Start(1, 2, 3)
	f.Rest(promotedWithin, 1, 2, 3)
	stream.Produce(50)
	for incarnation := uint64(2); incarnation <= 3 && !t.Failed(); incarnation++ {
		f.Start(fleet.Numbers(f.Nodes[3:])...)
		f.Active(2*time.Minute, fleet.Numbers(f.Nodes)...)
		stream.Assigned(f, 2*time.Minute)
		contents, _ := p.claim()
		f.Stop()
		for _, n := range f.Nodes {
			n.Replace()
		}

		repeated := p.send(contents) // read while the backup is being restored
		f.Start(1, 2, 3)
		f.Rest(promotedWithin, 1, 2, 3).Until("to have restored a backup", 10*time.Second, func(v fleet.View) bool { return v.Incarnation == incarnation })
		if written := p.written(repeated); written > 0 {
			t.Errorf("incarnation %d wrote %d repeats of records that were checked before the shutdown", incarnation, written)
		}
	}
	stream.Verify(f)
	checkDuplicatesAreListed(t, f.Node(1), stream)
}

// checkDuplicatesAreListed checks that the table has no two rows with one value, unless the audit
// lists one of them as unchecked or unknown.
func checkDuplicatesAreListed(t *testing.T, auditor *fleet.Node, stream *fleet.Stream) {
	t.Helper()
	_, printed := auditor.Ask("audit", "-o", "json")
	var reports []audit.Report
	harness.Must(t, json.NewDecoder(strings.NewReader(printed[max(strings.Index(printed, "[\n"), 0):])).Decode(&reports))
	listed := map[int32][]record.Span{}
	for _, p := range reports[0].Partitions {
		if p.Dedup != nil {
			listed[p.Partition] = slices.Concat(p.Dedup.Unchecked, p.Dedup.Unknown)
		}
	}
	checked, inRanges := map[string]string{}, 0
	for _, row := range harness.Query[string](t, stream.DSN, "select __kafka_partition || ' ' || __kafka_offset || ' ' || md5(__kafka_value) from "+fleet.Table+" where length(__kafka_value) > 0") {
		var partition int32
		var offset int64
		var value string
		_, err := fmt.Sscan(row, &partition, &offset, &value)
		harness.Must(t, err)
		if slices.ContainsFunc(listed[partition], func(s record.Span) bool { return s.From <= offset && offset < s.To }) {
			inRanges++
			continue
		}
		if other, twice := checked[value]; twice {
			t.Errorf("the rows %q and %q are duplicates, and the audit lists neither", other, row)
		}
		checked[value] = row
	}
	t.Logf("%d rows were checked, and %d are in ranges that the audit lists", len(checked), inRanges)
	if inRanges > len(checked) {
		t.Errorf("most rows were not checked for duplicates: %v", listed)
	}
}

// Without a seal, the headline gives the command, and that command restores the cluster.
func TestEveryShutdownWithoutASealTellsTheOperatorToRestore(t *testing.T) {
	stream := fleet.NewStream(t, suite, 3)
	o := fleet.Options{Program: suite.Program, Nodes: 3, RandomIDs: true, Backup: map[string]any{"to": suite.Bucket(t, "backups")}}
	stream.Attach(&o)
	f := fleet.New(t, o)
	f.Form()
	f.Node(1).Tune("recovery.share", "0.25")
	f.Stop()
	for _, n := range f.Nodes {
		n.Replace()
	}
	f.Start()
	n := f.Node(2)
	n.Until("to need a restore", time.Minute, func(v fleet.View) bool { return v.Mend != "" })
	_, status := n.Ask("status")
	top := strings.Join(strings.SplitN(status, "\n", 4)[:3], "\n")
	command := regexp.MustCompile(`twgd restore -c \S+ (--lost \S+), and`).FindStringSubmatch(top)
	if command == nil || !strings.Contains(top, "needs a restore") || !strings.Contains(top, "duplicates") {
		t.Fatalf("the status does not begin with the cause, the command and the consequence:\n%s", status)
	}
	n.Stop()
	if code, printed := n.Ask(append([]string{"restore"}, strings.Fields(command[1])...)...); code != 0 {
		t.Fatalf("twgd restore %s exited with code %d:\n%s", command[1], code, printed)
	}
	n.Start()
	f.Rest(promotedWithin, 1, 2, 3)
	f.Tuned(10*time.Second, "recovery.share", "0.25")
}
