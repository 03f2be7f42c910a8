package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func debeziumReplica(l *damageLab) {
	l.options = ", keep: latest"
	l.changes = true
}

// sendsSnapshot loads a snapshot of two rows into the table that is hit. The first load has given it the keys 1 and 2.
func sendsSnapshot(first, last int) func(*damageLab) {
	return func(l *damageLab) {
		for i, id := range []int{first, last} {
			event := fmt.Appendf(nil, `{"op":"r","after":{"id":%d},"source":{"table":"first","snapshot":%q}}`, id, []string{"first", "last"}[i])
			l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Key: fmt.Append(nil, id), Value: event}).FirstErr())
		}
		l.run(exit.Done, "run --once")
	}
}

func followSnapshots(l *damageLab) {
	l.value = ", snapshots: replace"
	l.configure()
}

func truncateOtherTable(l *damageLab) {
	l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: hit, Value: []byte(`{"op":"t","source":{"table":"second"}}`)}).FirstErr())
	l.load()
}

func TestTheRowsThatASecondSnapshotLacksGoOnlyWithAllowLoss_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	debeziumReplica(l)
	l.load()
	l.wantsOpen("")
	sendsSnapshot(1, 100)(l)
	l.wantsOpen("source doubt of db at [0, 3): 0")
	l.run(exit.Audit, "audit --values", "4 rows compared", "keeps 1 row that the snapshot at offset 2 of hit/0 lacks", "lacks them:\n  2\n")
	l.wantsOpen("audit loss of db at [0, 3): 1")

	followSnapshots(l)
	if code, stdout, _ := l.twgd("apply", "--yes", "-c", l.file); code == exit.Done || !strings.Contains(stdout, "--allow-loss") {
		t.Errorf("an apply without --allow-loss exits with %d:\n%s", code, stdout)
	}
	l.run(exit.Done, "apply --yes --allow-loss")
	l.run(exit.Done, "audit --values --strict", "3 rows compared")
	l.wantsOpen("")
}

func TestAnAuditNotesTheTablesThatASecondSnapshotHasNotSent_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	debeziumReplica(l)
	l.configure()
	now := time.Now().Add(-time.Minute)
	snapshot := func(topics ...string) string {
		for n, topic := range topics {
			marks := []string{"first_in_data_collection", "last_in_data_collection"}
			if n == len(topics)-1 {
				marks[1] = "last"
			}
			for id, mark := range marks {
				now = now.Add(time.Second)
				event := fmt.Appendf(nil, `{"op":"r","after":{"id":%d},"source":{"table":%q,"snapshot":%q}}`, id, topic, mark)
				l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: topic, Key: fmt.Append(nil, id), Value: event, Timestamp: now}).FirstErr())
			}
		}
		l.run(exit.Done, "run --once")
		_, unsent, _ := strings.Cut(l.run(exit.Done, "audit --values --strict"), "these topics have no record of it")
		_, topicLines, _ := strings.Cut(unsent, "\n")
		return strings.TrimSpace(topicLines)
	}
	for _, c := range []struct {
		sent   []string
		unsent string
	}{{[]string{hit, spared}, ""}, {[]string{hit, spared}, ""}, {[]string{hit}, spared}, {[]string{spared, hit}, ""}, {[]string{hit}, spared}} {
		if got := snapshot(c.sent...); got != c.unsent {
			t.Errorf("after a snapshot of %v, the audit notes %q, want %q", c.sent, got, c.unsent)
		}
	}
}
