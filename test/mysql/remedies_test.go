//go:build e2e

package mysql

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// remedy is what one message tells the user to do. Advice to accept a loss or a finding is no remedy.
type remedy struct {
	retype      string // a command, which precedes the edits
	valueOption string // a line for decode.value
	override    string // an element of the sink's overrides
	sql         string // for the Postgres replica
	apply       string // a command, which follows them
	audit       string // a command, which ends the finding
}

var (
	logValue = regexp.MustCompile(`="(?:[^"\\]|\\.)*"`)

	printedOption   = regexp.MustCompile(`set decode\.value\.(\w+: \w+)`)
	printedOverride = regexp.MustCompile("`overrides: \\[(.*?)\\]`")
	printedSQL      = regexp.MustCompile("`(ALTER TABLE .*?)`")
	printedApply    = regexp.MustCompile("`(twgd apply.*?)`")
	printedAudit    = regexp.MustCompile("and then `(twgd audit.*?)`")
	printedCauses   = regexp.MustCompile("`(twgd quarantine causes.*?)`")
	printedRetype   = regexp.MustCompile("(?:command=|`)(twgd columns retype -c [^`\n]*)")
)

// remediesIn returns the distinct remedies in twgd's output.
func remediesIn(printed string) (remedies []remedy) {
	for line := range strings.Lines(printed) {
		message := logValue.ReplaceAllStringFunc(line, func(quoted string) string {
			value, _ := strconv.Unquote(quoted[1:]) // the log quotes as Go does
			return "=" + value + "\n"
		})
		find := func(pattern *regexp.Regexp) string {
			if m := pattern.FindStringSubmatch(message); m != nil {
				return m[1]
			}
			return ""
		}
		r := remedy{valueOption: find(printedOption), override: find(printedOverride), sql: find(printedSQL), retype: find(printedRetype)}
		if r.valueOption != "" || r.override != "" {
			r.apply, r.audit = find(printedApply)+" --yes", find(printedAudit)
		}
		if r != (remedy{}) && !slices.Contains(remedies, r) {
			remedies = append(remedies, r)
		}
	}
	return remedies
}

// edit makes a remedy's changes to the configuration and to the Postgres tables.
func (r *replica) edit(t *testing.T, m remedy) {
	t.Helper()
	if edit := m.valueOption + m.override + m.sql; edit != "" {
		t.Logf("%s: %s", r.name, edit)
	}
	config := r.config(t) // the first stream has the replicas
	if m.valueOption != "" && !strings.Contains(config, m.valueOption) {
		config = strings.Replace(config, "unwrap: debezium", "unwrap: debezium\n        "+m.valueOption, 1)
	}
	switch {
	case m.override == "":
	case strings.Contains(config, "overrides: ["):
		config = strings.Replace(config, "overrides: [", "overrides: ["+m.override+", ", 1)
	default:
		config = strings.Replace(config, "keep: latest", "keep: latest, overrides: ["+m.override+"]", 1)
	}
	r.save(t, config)
	if m.sql != "" {
		harness.Exec(t, r.dsn, m.sql)
	}
}

// follow makes all edits before it applies them, because an apply does not end while another topic is blocked.
func (r *replica) follow(t *testing.T, remedies []remedy) {
	t.Helper()
	var retypes, applies, audits []string
	for _, m := range remedies {
		retypes, applies, audits = append(retypes, m.retype), append(applies, m.apply), append(audits, m.audit)
	}
	for _, command := range distinct(retypes) {
		t.Log(command)
		r.succeeds(t, command)
	}
	for _, m := range remedies {
		r.edit(t, m)
	}
	for _, command := range distinct(applies) { // one with --allow-loss sorts first, and permits all edits
		t.Log(command)
		r.succeeds(t, command)
	}
	for _, command := range distinct(audits) {
		r.shell(t, command) // it may find the next thing to repair
	}
}

// distinct sorts commands, and removes empty and repeated ones.
func distinct(commands []string) []string {
	slices.Sort(commands)
	return slices.DeleteFunc(slices.Compact(commands), func(command string) bool { return command == "" })
}

// loadAndRepair loads and audits, and follows the printed remedies until both pass with --strict.
func (r *replica) loadAndRepair(t *testing.T) {
	t.Helper()
	var followed []remedy
	var transcript string
	for {
		runCode, printed := r.shell(t, "twgd run --once --strict")
		auditCode, report := r.shell(t, "twgd audit --values --strict")
		printed += report
		if m := printedCauses.FindStringSubmatch(report); m != nil {
			printed += r.succeeds(t, m[1])
		}
		transcript += printed
		remedies := slices.DeleteFunc(remediesIn(printed), func(m remedy) bool { return slices.Contains(followed, m) })
		if len(remedies) == 0 {
			if runCode != 0 || auditCode != 0 {
				t.Fatalf("the run exits with code %d and the audit with %d, and there is no new remedy:\n%s", runCode, auditCode, transcript)
			}
			return
		}
		r.follow(t, remedies)
		followed = append(followed, remedies...)
	}
}
