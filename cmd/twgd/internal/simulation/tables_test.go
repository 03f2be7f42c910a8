package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// The tests of this file count what one node does with a table for each of many topics, with the latency of a cloud.

var (
	tablesFlag = flag.Int("tables", 0, "the number of tables in the tests named TestManyTables; 0 gives each test its own small number")
	windowFlag = flag.Duration("window", 3*time.Minute, "the virtual time for which these tests count requests and commits")
)

// The names of the trials.
const (
	opening    = "opening"
	idling     = "idling"
	trickle    = "a trickle"
	broken     = "a broken table"
	busy       = "a busy topic"
	completing = "completing"
	overload   = "an overloaded catalog"
)

var trials = map[string]func(*lake){
	opening: checkOpening, idling: checkIdling, trickle: checkTrickle, broken: checkBrokenTable, busy: checkBusyTopic, completing: checkTimes,
	overload: checkOverloadedCatalog,
}

// runTrials runs a trial for both table formats, and logs its figures.
func runTrials(t *testing.T, tr trial) {
	t.Parallel()
	tr.Tables = cmp.Or(*tablesFlag, tr.Tables)
	tr.Window = *windowFlag
	for _, f := range []format{delta, iceberg} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			tr := tr
			tr.Format = f
			r := simulateTrial(t, scenario{Seed: *seedFlag, Nodes: 1, Latency: cloudLatency, Trial: &tr})
			t.Logf("%d tables took %.1f CPU-seconds", tr.Tables, r.cpu.Seconds())
		})
	}
}

// simulateTrial runs a scenario that has a trial, and logs its figures.
func simulateTrial(t *testing.T, s scenario) result {
	r := simulate(t, must(os.Executable()), s)
	if r.Violation != nil {
		t.Fatal(r.report())
	}
	for line := range strings.Lines(string(must(os.ReadFile(filepath.Join(r.job.Reports, historyFile))))) {
		if _, figure, ok := strings.Cut(line, figureMark); ok {
			t.Log(strings.TrimSpace(figure))
		}
	}
	return r
}

func TestManyTablesOpenTogether_Slow(t *testing.T) { runTrials(t, trial{Name: opening, Tables: 100}) }

// checkOpening checks how soon the sink is live, and that it has read each table by then.
func checkOpening(l *lake) {
	// These allow 30 seconds for 1,000 tables. Opening one table after the other takes about 300 ms for each.
	const startTime, timePerTable = 10 * time.Second, 20 * time.Millisecond
	took := l.startNode()
	counts := l.store.counts.take()
	l.figure("the sink is live after %v and %d requests for its tables", took, counts.count(l.node.name, "tables/"))
	if limit := startTime + time.Duration(len(l.tables))*timePerTable; took > limit {
		l.fail(stuck, "the sink is live after %v, which is more than %v", took, limit)
	}
	for _, t := range l.tables {
		if counts.count(l.node.name, t.Folder()) == 0 {
			l.fail(falseSuccess, "the sink is live before it has opened %v", t)
		}
	}
}

func TestManyTablesShareABudgetWhileIdle_Slow(t *testing.T) {
	runTrials(t, trial{Name: idling, Tables: 150})
}

func TestManyTablesSpreadTheirHeartbeats_Slow(t *testing.T) {
	runTrials(t, trial{Name: idling, Tables: 60, Heartbeat: time.Hour})
}

func checkIdling(l *lake) {
	mostPerMinute := 250
	l.startNode()
	l.sleep(time.Minute)
	if l.Heartbeat > 0 {
		mostPerMinute = 400
		l.sleep(time.Minute) // until the tables count as idle
	}
	counts := l.countDuring(l.Window)
	if l.Heartbeat > 0 {
		stored := len(slices.DeleteFunc(slices.Clone(l.tables), func(t table) bool { return l.reader.storedTime(t).IsZero() }))
		l.figure("%d tables have had a heartbeat", stored)
		if due := float64(len(l.tables)) * min(l.Window.Seconds()/l.Heartbeat.Seconds(), 1); float64(stored) < due*0.9 {
			l.fail(stuck, "%d tables have had a heartbeat, although %.0f were due", stored, due)
		}
	}
	l.figure("idle: %s", counts.perMinute(l.node.name, l.Window.Minutes()))
	if n := float64(counts.count(l.node.name, "")) / l.Window.Minutes(); n > float64(mostPerMinute) {
		l.fail(wasteful, "an idle node makes %.0f requests a minute, which is more than %d", n, mostPerMinute)
	}
}

func TestManyTablesKeepUpWithATrickle_Slow(t *testing.T) {
	runTrials(t, trial{Name: trickle, Tables: 20})
}

// checkTrickle sends 50 records a second to 5% of the topics, and one in ten seconds to 60%.
func checkTrickle(l *lake) {
	const longestDelay = 90 * time.Second // the default roll.age, and half as much again
	l.startNode()
	stop := l.feed(func(topic, second int) int {
		switch {
		case topic%20 == 0:
			return 50
		case topic%20 <= 12 && (topic+second)%10 == 0:
			return 1
		}
		return 0
	})
	l.sleep(longestDelay)
	l.store.counts.take()
	const checks = 9
	for range checks {
		l.sleep(l.Window / checks)
		l.expectRows(l.tables, time.Now().Add(-longestDelay))
	}
	l.figure("trickle: %s", l.store.counts.take().perMinute(l.node.name, l.Window.Minutes()))
	stop()
	l.sleep(longestDelay)
	l.expectRows(l.tables, time.Now())
}

// briskRoll gives a commit for every second flush of raw. With an age of exactly two flushes, a race would decide
// between two and three.
const briskRoll = "{age: 8s}"

func TestManyTablesKeepTheirPaceBesideOneThatFails_Slow(t *testing.T) {
	runTrials(t, trial{Name: broken, Tables: 4, Roll: briskRoll, Breakage: fails})
}

func TestManyTablesKeepTheirPaceBesideOneThatHangs_Slow(t *testing.T) {
	runTrials(t, trial{Name: broken, Tables: 4, Roll: briskRoll, Breakage: hangs})
}

// checkBrokenTable compares the commits of each sound table before and while another table is broken.
func checkBrokenTable(l *lake) {
	const leastShare = 0.9
	l.startNode()
	stop := l.feed(func(int, int) int { return 1 })
	l.sleep(30 * time.Second)
	usual := l.countDuring(l.Window).commits
	victim, others := l.tables[0], l.tables[1:]
	l.store.setBroken(victim, l.Breakage)
	beside := l.countDuring(l.Window).commits
	l.store.setBroken(victim, sound)
	stop()

	var allUsual, allBeside int
	for _, t := range others {
		allUsual += usual[t.Folder()]
		allBeside += beside[t.Folder()]
	}
	l.figure("the sound tables make %d commits while the requests of one %s, and %d before", allBeside, l.Breakage, allUsual)
	for _, t := range others {
		before, during := usual[t.Folder()], beside[t.Folder()]
		if before == 0 || float64(during) < leastShare*float64(before) {
			l.fail(stuck, "%v makes %d commits beside a broken table, and %d before", t, during, before)
		}
	}
	l.sleep(3 * time.Minute) // a request that hangs, and the longest backoff
	l.expectRows(l.tables, time.Now())
}

func TestManyTablesSpareAnOverloadedCatalog_Slow(t *testing.T) {
	t.Parallel()
	for _, tables := range []int{10, 100} {
		t.Run(fmt.Sprint(tables), func(t *testing.T) {
			t.Parallel()
			tr := trial{Name: overload, Format: iceberg, Tables: tables, Roll: "{age: 20s}", Window: *windowFlag}
			simulateTrial(t, scenario{Seed: *seedFlag, Nodes: 1, Latency: cloudLatency, Trial: &tr})
		})
	}
}

// checkOverloadedCatalog feeds a quarter of the tables, and compares the requests of each minute of an outage with a usual one.
func checkOverloadedCatalog(l *lake) {
	l.startNode()
	stop := l.feed(func(topic, _ int) int {
		if topic%4 == 0 {
			return 1
		}
		return 0
	})
	l.sleep(time.Minute)
	usual := l.countDuring(time.Minute).toCatalog()
	l.store.setCatalogDown(true)
	var during []int
	for range l.Window / time.Minute {
		during = append(during, l.countDuring(time.Minute).toCatalog())
	}
	l.figure("the catalog gets %d requests in a usual minute, and %v in those of an outage", usual, during)
	if slices.Max(during) > usual {
		l.fail(wasteful, "the catalog gets %v requests a minute in an outage, and %d before", during, usual)
	}
	_, status := execute(l.newProcess("status", l.node.shell), l.node.file, nil, "status")
	l.note("status:\n%s", status)
	if headline, _, _ := strings.Cut(status, "\n"); !strings.Contains(headline, "(HTTP 503); check its health") || strings.Count(status, "returned HTTP 503") != 1 {
		l.fail(falseSuccess, "the status does not give the cause once:\n%s", status)
	}
	l.store.setCatalogDown(false)
	returned := time.Now()
	l.sleep(time.Minute)
	l.expectRows(l.tables, returned)
	stop()
}

func TestManyTablesHaveTheirOwnThresholds_Slow(t *testing.T) {
	runTrials(t, trial{Name: busy, Tables: 8, Roll: "{rows: 1000, age: 10m}"})
}

// checkBusyTopic fills one table's threshold twelve times, while each other table gets twelve records.
func checkBusyTopic(l *lake) {
	const rounds, rollRows, rollAge = 12, 1000, 10 * time.Minute
	l.startNode()
	l.store.counts.take()
	for range rounds {
		l.send(func(topic int) int {
			if topic == 0 {
				return rollRows
			}
			return 1
		})
		l.sleep(15 * time.Second)
	}
	l.expectRows(l.tables[:1], time.Now().Add(-time.Minute))
	l.sleep(rollAge)
	commits := l.store.counts.take().commits
	l.figure("the busy table has %d commits, and a quiet one %d", commits[l.tables[0].Folder()], commits[l.tables[1].Folder()])
	for _, t := range l.tables[1:] {
		if n := commits[t.Folder()]; n != 1 {
			l.fail(wasteful, "%v has %d commits for %d records within one roll.age", t, n, rounds)
		}
	}
	l.expectRows(l.tables, time.Now())
}
