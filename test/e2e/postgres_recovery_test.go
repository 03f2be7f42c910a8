//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

const (
	narrowTable = "CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY RANGE (id)"
	fillTable   = "; INSERT INTO @_new VALUES (31); "
)

// newPartitions has transactions that add a partition with a row, and says whether the table must be copied for it.
// After a recovery, it always must.
var newPartitions = map[string]struct {
	table, transaction string
	copied             bool
}{
	"created":        {partitionedTable, createPartition + fillTable, false},
	"created_later":  {partitionedTable, "INSERT INTO @ VALUES (2); " + createPartition + fillTable, false},
	"created_narrow": {narrowTable, createPartition + fillTable, false},
	"like":           {partitionedTable, "CREATE TABLE @_new (LIKE @)" + fillTable + attachTable, true},
	"like_with_key":  {partitionedTable, createTable + fillTable + attachTable, true},
	"widened":        {partitionedTable, "CREATE TABLE @_new (id int PRIMARY KEY)" + fillTable + "ALTER TABLE @_new ADD name text; " + attachTable, true},
	"narrow":         {narrowTable, createTable + fillTable + attachTable, true},
	"reattached":     {partitionedTable, createPartition + "; ALTER TABLE @ DETACH PARTITION @_new" + fillTable + attachTable, true},
	"parent_widened": {narrowTable, "CREATE TABLE @_new (LIKE @)" + fillTable + attachTable + "; ALTER TABLE @ ADD name text", true},
	"checkpointed": {"CREATE TABLE @ (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); CREATE TABLE @_a PARTITION OF @ FOR VALUES FROM (0) TO (10)",
		createTable + fillTable + "CHECKPOINT; " + attachTable, true},
}

// Recovery resets the command numbers of catalog rows, except those in the image of a page that follows a checkpoint.
func TestAttachedPartitionsAreCopiedAfterARecovery_Long(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version18 bool
		event     string
	}{{false, "restart"}, {true, "restart"}, {false, "crash"}, {true, "crash"}, {true, "failover"}} {
		for _, checkpoint := range []bool{false, true} { // one preserves all earlier command numbers
			t.Run(fmt.Sprintf("version 18 %v/%s/checkpoint %v", c.version18, c.event, checkpoint), func(t *testing.T) {
				t.Parallel()
				var names []string
				for name, p := range newPartitions {
					if strings.Contains(p.transaction, "CHECKPOINT") == checkpoint {
						names = append(names, name)
					}
				}
				addPartitionsBefore(t, c.event, c.version18, names)
			})
		}
	}
}

// addPartitionsBefore adds partitions while twgd is stopped, interrupts the server, and checks the next run.
func addPartitionsBefore(t *testing.T, event string, version18 bool, names []string) {
	server := logicalServer(t, version18, map[string]string{"full_page_writes": "on", "synchronous_commit": "on", "hot_standby_feedback": "on"})
	var tables, statements []string
	for _, name := range names {
		tables = append(tables, "public.t_"+name)
		statements = append(statements, strings.ReplaceAll(newPartitions[name].table, "@", "t_"+name))
	}
	b := layPostgres(t, server, strings.Join(statements, ";"), tables...)
	var standby string
	if event == "failover" {
		_, standby = b.addStandby(server)
	}
	b.logEvents()
	b.twgd(0, "run --once --strict")
	if event == "failover" {
		b.node.Start()
		b.awaitSyncedSlot(standby)
		b.node.Kill()
	}
	b.exec("CHECKPOINT")
	for _, name := range names {
		b.exec(strings.ReplaceAll(newPartitions[name].transaction, "@", "t_"+name))
	}

	switch event {
	case "restart":
		harness.Must(t, server.Stop())
		harness.Must(t, server.Start(t.Context()))
	case "crash":
		harness.Must(t, server.Crash())
		harness.Must(t, server.Start(t.Context()))
	case "failover":
		b.await("the standby", fmt.Sprintf("SELECT flush_lsn >= '%s' FROM pg_stat_replication WHERE application_name = 'walreceiver'", b.value("SELECT pg_current_wal_flush_lsn()")))
		harness.Must(t, server.Crash())
		b.source = standby
		b.exec("SELECT pg_promote()")
	}

	b.twgd(0, "run --once --strict")
	b.equal(tables...)
	for i, name := range names {
		want := newPartitions[name].copied || event != "restart"
		events := b.operations(tables[i])
		if strings.HasSuffix(events, "r") != want {
			t.Errorf("the events of %s are %s; a copy is expected: %v", name, events, want)
		}
	}
}
