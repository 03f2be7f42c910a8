//go:build e2e

package takeover

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// table is a table as an independent reader sees it.
type table struct {
	Types map[string]string   // by column
	Rows  []map[string]string // a null is "null", and other values are as the reader prints them
}

// twgdColumn matches the columns that twgd adds for its own use.
var twgdColumn = regexp.MustCompile(`^(_twg_.*|__kafka_.*|_extra|_key|_op|_unchanged)$`)

// userTypes returns the types of all other columns.
func (t table) userTypes() map[string]string {
	types := maps.Clone(t.Types)
	maps.DeleteFunc(types, func(name, _ string) bool { return twgdColumn.MatchString(name) })
	return types
}

// lines returns the values in some columns, as a sorted line for each row.
func (t table) lines(columns []string) []string {
	var lines []string
	for _, r := range t.Rows {
		var cells []string
		for _, name := range columns {
			cells = append(cells, name+"="+r[name])
		}
		lines = append(lines, strings.Join(cells, " "))
	}
	slices.Sort(lines)
	return lines
}

// describe returns a column's type, and its values other than null.
func (t table) describe(column string) string {
	if t.Types[column] == "" {
		return "no column"
	}
	var values []string
	for _, r := range t.Rows {
		if r[column] != "null" {
			values = append(values, " "+r["id"]+"="+r[column])
		}
	}
	slices.Sort(values)
	return t.Types[column] + strings.Join(values, "")
}

// difference is a column in which twgd does not do what the connector does. The manual lists each kind.
type difference struct {
	column          string // table.column
	twgd, connector string // as from table.describe
}

// compare requires that the tables which twgd has continued equal those which the connector has loaded alone, with
// exactly the known differences in structs. Apart from such structs, _extra must be empty.
func compare(t *testing.T, continued, alone map[string]table, known []difference) {
	t.Helper()
	names := slices.Sorted(maps.Keys(alone))
	if got := slices.Sorted(maps.Keys(continued)); len(names) == 0 || !slices.Equal(got, names) {
		t.Fatalf("the tables are %q after the takeover, and %q with the connector alone", got, names)
	}
	var found []difference
	for _, name := range names {
		got, want := continued[name], alone[name]
		columns := got.userTypes()
		maps.Copy(columns, want.Types)
		var equal []string
		for _, column := range slices.Sorted(maps.Keys(columns)) {
			d := difference{name + "." + column, got.describe(column), want.describe(column)}
			if d.twgd == d.connector {
				equal = append(equal, column)
			} else {
				found = append(found, d)
			}
		}
		if extra := got.describe("_extra"); len(known) == 0 && strings.Contains(extra, "=") {
			t.Errorf("%s has values in _extra: %s", name, extra)
		}
		gotRows, wantRows := got.lines(equal), want.lines(equal)
		if len(wantRows) == 0 || !slices.Equal(gotRows, wantRows) {
			t.Errorf("%s has these rows after the takeover:\n%s\nand these with the connector alone:\n%s", name, strings.Join(gotRows, "\n"), strings.Join(wantRows, "\n"))
		}
	}
	for _, d := range found {
		if !slices.Contains(known, d) || !strings.HasPrefix(d.connector, "struct<") {
			t.Errorf("new difference: {%#q, %#q, %#q}", d.column, d.twgd, d.connector)
		}
	}
	for _, d := range known {
		if !slices.Contains(found, d) {
			t.Errorf("a known difference in %s was not found; correct the test and the manual", d.column)
		}
	}
}

// topicHalves are the records of a topic before and after the takeover.
type topicHalves struct{ before, after []harness.Record }

// createTopic creates a topic with the partitions that its records need, and returns a producer for it.
func (h topicHalves) createTopic(t *testing.T, name string) *harness.Producer {
	partitions := int32(1)
	for _, r := range slices.Concat(h.before, h.after) {
		partitions = max(partitions, r.Partition+1)
	}
	return suite.Producer(t, suite.TopicNamed(t, name, partitions, nil))
}

// properties parses lines of the form key=value.
func properties(lines string) map[string]string {
	settings := map[string]string{}
	for line := range strings.Lines(lines) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			settings[name] = value
		}
	}
	return settings
}

// takeOver loads the rest of a stopped connector's topic, and audits the result.
func (s successor) takeOver() {
	s.Helper()
	s.must("validate", "--connect")
	s.must("run", "--once")
	if code, stdout, stderr := s.run("audit", "--values"); code != 0 {
		s.Errorf("the audit exits with code %d:\n%s%s", code, stdout, stderr)
	}
}
