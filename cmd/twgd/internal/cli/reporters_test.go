package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// This file lets each accident happen to one of two tables, and compares every reporter with the class of its finding.

// The classes of findings, and the state without one.
const (
	damage = "damage"
	loss   = "loss"
	doubt  = "doubt"
	sound  = ""
)

// accident provokes a finding.
type accident struct {
	name  string
	sinks []string // the kinds of sinks that it can happen to
	kind  string   // of its finding
	class string
	quick bool // every check tests it; the others are left to the long tests

	prepare func(*damageLab) // before the first load; may be nil
	happen  func(*damageLab) // and lets some part of twgd notice it
	// correct does what the remedy asks of the user, and leaves its commands to the test. It may be nil.
	correct func(*damageLab)
	// accepted means that the user chooses the last command of the remedy, instead of those before it.
	accepted bool
	// bothTables means that twgd cannot tell which table is concerned.
	bothTables bool
	// unplanned means that no plan knows of the finding.
	unplanned bool
	// refused means that the plan has a step that needs --allow-loss.
	refused bool
}

func TestNoReporterCallsATableSoundAfterAnAccident_Slow(t *testing.T) {
	t.Parallel()
	for kind, open := range destinations {
		testAccidents(t, kind, open, true)
	}
}

// testAccidents tests either the quick accidents of a kind of sink, or the others.
func testAccidents(t *testing.T, kind string, open func(*damageLab) destination, quick bool) {
	for _, a := range accidents {
		if !slices.Contains(a.sinks, kind) || a.quick != quick {
			continue
		}
		t.Run(kind+"/"+a.name, func(t *testing.T) {
			t.Parallel()
			l := newDamageLab(t, kind, open)
			if a.prepare != nil {
				a.prepare(l)
			}
			l.load()
			a.happen(l)
			l.checkCommands(&a, a.class) // which includes a shallower audit, and a single load
			stop := l.start(l.file)
			remedy := l.checkNode(&a, a.class)
			if t.Failed() {
				return
			}
			l.follow(&a, remedy)
			l.checkNode(&a, sound)
			stop()
			l.checkCommands(&a, sound)
		})
	}
}

// failsIf returns the exit code of a check that fails for some classes.
func failsIf(class string, failing ...string) int {
	if slices.Contains(failing, class) {
		return exit.Audit
	}
	return exit.Done
}

// checkCommands compares the reporters that need no node with a class.
func (l *damageLab) checkCommands(a *accident, class string) {
	l.Helper()
	l.checkStoredTimes(a, class)
	if !a.unplanned {
		planned := failsIf(class, damage)
		if a.refused && class == damage {
			planned = exit.Refused
		}
		l.run(planned, "plan --check")
		l.run(failsIf(class, damage, loss), "audit"+a.excuse(class))
		l.run(failsIf(class, damage, loss, doubt), "audit --strict"+a.excuse(class))
	}
	if code, stdout, stderr := l.twgd("run", "--once", "--strict", "-c", l.file); (code == exit.Done) != (class == sound) {
		l.Errorf("with the class %q, a strict load ends with %d:\n%s%s", class, code, stdout, stderr)
	}
	l.run(failsIf(class, damage), waitLine(hit, l.through))
	if class == loss {
		l.run(exit.Audit, waitLine(hit, time.Now()))
	}
	if !a.bothTables {
		l.run(exit.Done, waitLine(spared, l.through))
	}
	l.checkStoredTimes(a, class)
}

// excuse returns the flag without which audits keep listing an accepted gap.
func (a *accident) excuse(class string) string {
	if a.kind == "gap" && class == sound {
		return " --accept-gaps"
	}
	return ""
}

func (l *damageLab) checkStoredTimes(a *accident, class string) {
	l.Helper()
	if stored := l.storedTime(hit); stored.IsZero() != (class == damage) && !a.unplanned {
		l.Errorf("with the class %q, the table stores the time %v", class, stored)
	}
	if stored := l.storedTime(spared); stored.Before(l.through) && !a.bothTables {
		l.Errorf("the other table stores the time %v, want at least %v", stored, l.through)
	}
}

// overviewOfFindings is the part of /overview, which the page shows, that findings affect.
type overviewOfFindings struct {
	Streams []struct {
		Verdict struct{ Level, Text string }
		Sinks   []struct {
			Through  time.Time `json:"complete_through"`
			Findings []struct{ Class, Kind, Topic, Remedy string }
			Audit    struct{ State string }
			Tables   struct{ Damaged int }
		}
	}
}

// checkNode compares the reports of the running node with a class, and returns the remedy that they give.
func (l *damageLab) checkNode(a *accident, class string) (remedy string) {
	l.Helper()
	level := map[string]string{damage: "bad", loss: "bad", doubt: "warn", sound: "good"}[class]
	var overview overviewOfFindings
	l.until("the node listens", func() bool { return l.node.Address() != "" })
	l.until("the headline has the level "+level, func() bool {
		_, body := l.get("/overview")
		overview = overviewOfFindings{}
		l.must(json.Unmarshal([]byte(body), &overview))
		time.Sleep(50 * time.Millisecond) // the overview costs more than the status
		return len(overview.Streams) == 1 && overview.Streams[0].Verdict.Level == level && (len(overview.Streams[0].Sinks[0].Findings) == 0) == (class == sound)
	})
	headline, sink := overview.Streams[0].Verdict.Text, overview.Streams[0].Sinks[0]
	if class != sound {
		f := sink.Findings[0]
		remedy = f.Remedy
		isExpected := func(f struct{ Class, Kind, Topic, Remedy string }) bool { return f.Class == class && f.Kind == a.kind }
		if !slices.ContainsFunc(sink.Findings, isExpected) || f.Topic != hit && !a.bothTables || !strings.Contains(headline, remedy) {
			l.Errorf("want the %s %s of topic %s, and its remedy in the headline: %+v", class, a.kind, hit, overview)
		}
		l.run(exit.Done, "status", strings.ReplaceAll(remedy, "FILE", l.file))
	}
	if class == damage && (!sink.Through.IsZero() || sink.Audit.State == "verified") || class == sound && (sink.Audit.State == "failed" || sink.Tables.Damaged > 0) {
		l.Errorf("with the class %q, the sink has the status %+v", class, sink)
	}
	_, metrics := l.get("/metrics")
	for _, other := range []string{damage, loss, doubt} {
		isZero := strings.Contains(metrics, fmt.Sprintf("twg_sink_findings{class=%q,sink=\"db\",stream=\"s\"} 0\n", other))
		if other == class && isZero || class == sound && !isZero {
			l.Errorf("with the class %q, the gauge of the class %s is zero: %v", class, other, isZero)
		}
	}
	l.checkRemoteWait(a, class)
	l.until("the node has stored or withdrawn the time", func() bool { return l.storedTime(hit).IsZero() == (class == damage) })
	return remedy
}

func (l *damageLab) checkRemoteWait(a *accident, class string) {
	l.Helper()
	remote := func(code int, line string) {
		l.Helper()
		l.wants(code, nil, append(strings.Fields(line), "--url", "http://"+l.node.Address())...)
	}
	const patiently = " --timeout 2m"
	if !a.bothTables {
		remote(exit.Done, waitLine(spared, l.through)+patiently)
	}
	if class == damage {
		remote(exit.Audit, waitLine(hit, l.through))
	} else {
		remote(exit.Done, waitLine(hit, l.through)+patiently)
	}
}

var commandsOfRemedy = regexp.MustCompile("`twgd ([^`]*)`")

// follow runs the commands of a remedy as they are printed.
func (l *damageLab) follow(a *accident, remedy string) {
	l.Helper()
	if a.correct != nil {
		a.correct(l)
	}
	commands := commandsOfRemedy.FindAllStringSubmatch(strings.ReplaceAll(remedy, "FILE", l.file), -1)
	if a.accepted {
		commands = commands[len(commands)-1:]
	}
	for _, command := range commands {
		args := strings.Fields(command[1])
		if args[0] == "apply" {
			args = append(args, "--yes")
		}
		if args[0] != "raw" || a.accepted {
			l.wants(exit.Done, nil, args...)
		}
	}
}
