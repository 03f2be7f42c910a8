package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// commandIn returns the arguments of the first command in a text that begins with some words, for a configuration.
func (l *lab) commandIn(text, words, file string) []string {
	l.Helper()
	found := regexp.MustCompile("`\\S+ (" + words + "[^`]*)`").FindStringSubmatch(text)
	if found == nil {
		l.Fatalf("no command %q in:\n%s", words, text)
	}
	args := strings.Fields(found[1])
	if !slices.Contains(args, "-c") {
		args = append(args, "-c", file)
	}
	return args
}

func (l *lab) quarantined(file string) int {
	l.Helper()
	return strings.Count(l.wants(exit.Done, nil, "quarantine", "cat", "--all", "-c", file), "\n")
}

func TestQuarantineExpiresOnlyWithItsKeyAndTheRejectsStayOpen_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining("retain: 1ms", "")
	l.edited(file, "sinks:", "decode: {value: {format: json, columns: {qty: bigint}}}\n    sinks:")
	l.edited(file, "parquet: {", "parquet: {rows: typed, ")
	l.produce(`{"qty":1}`, `{"qty":1.5}`)
	for i := 0; i < 30 && chain().Genesis < 2; i++ {
		l.wants(exit.Done, nil, "run", "--once", "-c", file)
		l.produce(`{"qty":2}`)
	}
	if n := l.quarantined(file); n != 1 {
		t.Fatalf("without the key, the quarantine has %d records, want 1", n)
	}
	l.edited(file, "quarantine: {", "quarantine: {retain: 1h, ")
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	if n := l.quarantined(file); n != 1 {
		t.Fatalf("within the period, the quarantine has %d records, want 1", n)
	}
	l.edited(file, "retain: 1h, ", "retain: 2ms, ")
	l.wants(exit.Done, []string{"have rejected 1 record"}, "run", "--once", "-c", file)
	if n := l.quarantined(file); n != 0 {
		t.Fatalf("after the period, the quarantine has %d records", n)
	}
	l.wants(exit.Done, []string{"Nothing to do"}, "plan", "-c", file)
	l.wants(exit.Done, nil, "audit", "--rows", "-c", file)
	causes := l.wants(exit.Done, []string{"1 rejected record", "too many decimal places (expired)"}, "quarantine", "causes", "-c", file)
	if strings.Contains(causes, "apply") {
		t.Errorf("the causes advise an apply:\n%s", causes)
	}

	l.edited(file, "retain: 1ms, ", "")
	l.produce(`{"qty":2}`, `{"qty":2.5}`)
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	l.wants(exit.Done, []string{"then run `twgd apply`", "(1 expired)"}, "quarantine", "causes", "-c", file)
	if got := decode[[]openRejects](l, exit.Done, "quarantine", "causes", "-c", file)[0]; got.Records != 2 || got.Expired != 1 {
		t.Errorf("the causes are %+v, want 2 records, of which 1 has expired", got)
	}
	l.edited(file, "qty: bigint", "qty: double")
	l.wants(exit.Done, []string{"retry 1 rejected record"}, "apply", "--yes", "-c", file)
	l.wants(exit.Done, []string{"1 rejected record dismissed"}, l.commandIn(causes, "quarantine dismiss", file)...)
	l.wants(exit.Done, []string{"0 rejected records"}, "quarantine", "causes", "-c", file)
}

func TestRunningNodeExpiresItsQuarantineAndTheFormerOne_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", ", max_record: 100B")
	l.edited(file, "quarantine: {", "# quarantine: {")
	l.produce("fits", strings.Repeat("large", 50))
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	l.edited(file, "# quarantine: {", "quarantine: {")
	l.produce("fits", strings.Repeat("large", 50))
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	files := func() int {
		current, _ := filepath.Glob(filepath.Join(l.dir, "quarantine/orders/lake/*.avro"))
		former, _ := filepath.Glob(filepath.Join(l.dir, "one/quarantine/orders/lake/*.avro"))
		return len(current) + len(former)
	}
	if n := files(); n != 2 {
		t.Fatalf("the quarantines have %d files, want 2", n)
	}
	l.edited(file, "quarantine: {", "quarantine: {retain: 1s, ")
	l.start(file)
	l.until("both files are deleted", func() bool { return files() == 0 })
	l.until("the status counts both rejects", func() bool { return l.status().Quarantine.Records == 2 })
	l.wants(exit.Done, []string{"2 rejected records", "then run `twgd apply`"}, "quarantine", "causes", "-c", file)
	l.wants(exit.Audit, []string{"rejected"}, "audit", "--strict", "-c", file)
	l.wants(exit.Done, nil, "forget", "--record", "orders/0@1", "--yes", "-c", file)
	l.wants(exit.Done, []string{"1 rejected record"}, "quarantine", "causes", "-c", file)
}

func TestValidateSaysWhatTheRetentionOfRawLeavesAndLoses(t *testing.T) {
	t.Parallel()
	const (
		table   = `sinks: [{name: db, postgres: {dsn: "postgres://127.0.0.1:1/db", table: orders}}]`
		replica = `sinks: [{name: db, postgres: {dsn: "postgres://127.0.0.1:1/db", table: orders, keep: latest}}]`
	)
	for _, c := range []struct {
		raw, quarantine, sinks string
		code                   int
		want                   string // the only remark on retention
	}{
		{"", "", replica, exit.Done, ""},
		{"retain: 30d", "", "", exit.Done, ""},
		{"retain: 30d", "retain: 30d", table, exit.Done, ""},
		{"retain: 30d", "", table, exit.Done, "rejected records outlive raw.retain, because the quarantine keeps its copies forever; set quarantine.retain: 30d"},
		{"retain: 30d", "retain: 30d", replica, exit.Done, "sink db is a replica, and raw.retain deletes"},
		{"retain_bytes: 1TiB", "retain: 30d", replica, exit.Done, "sink db is a replica, and raw.retain_bytes deletes"},
		{"", `retain: 30d, kafka: {brokers: ["127.0.0.1:1"], topic: dead}`, table, exit.Done, "quarantine.retain deletes only the quarantine's files"},
		{"", "retain: 30d", "", exit.Usage, "quarantine.retain: has no effect"},
	} {
		l := &lab{T: t, dir: t.TempDir()}
		file := filepath.Join(l.dir, "twgd.yaml")
		l.must(os.WriteFile(file, fmt.Appendf(nil, `
version: 2
node: {data_dir: /nonexistent/node}
streams:
  - name: orders
    source: {kafka: {brokers: ["127.0.0.1:1"], topics: [orders], group: g}}
    raw: {to: "file:///nonexistent/raw", %s}
    quarantine: {%s}
    %s
`, c.raw, c.quarantine, c.sinks), 0o644))
		code, stdout, stderr := l.twgd("validate", "-c", file)
		remarks := slices.DeleteFunc(strings.Split(stdout+stderr, "\n"), func(line string) bool { return !strings.Contains(line, ".retain") })
		if code != c.code || len(remarks) != min(len(c.want), 1) || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%+v: validate exits with %d:\n%s%s", c, code, stdout, stderr)
		}
	}
}

// produceAged sends a record of each age, in days.
func (l *lab) produceAged(days ...int) {
	l.Helper()
	for _, n := range days {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Value: []byte(`{"qty":1}`), Timestamp: time.Now().AddDate(0, 0, -n)}).FirstErr())
	}
}

func TestOldRowsThatCannotExpireYetAreCountedUntilTheyAreErased_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		days     []int
		olderRaw bool // raw deletes the records before the period is set
		deleted  string
		stay     int
	}{
		"history older than raw":   {[]int{400, 300, 220, 0, 0}, true, "0 rows are deleted now", 2},
		"after a future timestamp": {[]int{500, -100, 400, 300, 220, 0}, false, "1 row is deleted now", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const counted = "3 rows are older than retain"
			l := newLab(t)
			file, chain := l.retaining("retain: 0s", "")
			l.edited(file, "sinks:", "decode: {value: {format: json, columns: {qty: bigint}}}\n    sinks:")
			l.edited(file, "parquet: {", "delta: {retain: 0m, ")
			l.produceAged(c.days...)
			l.wants(exit.Done, nil, "run", "--once", "-c", file)
			if c.olderRaw {
				l.edited(file, "retain: 0s", "retain: 1ms")
				for i := 0; i < 30 && chain().Genesis < int64(len(c.days)); i++ {
					l.produceAged(0)
					l.wants(exit.Done, nil, "run", "--once", "-c", file)
					c.stay++
				}
				l.edited(file, "retain: 1ms", "retain: 0s")
			}
			l.edited(file, "retain: 0m", "retain: 3m") // so short that the rounds of a node are frequent
			l.wants(exit.Done, []string{c.deleted, counted}, "apply", "--yes", "--allow-loss", "-c", file)
			l.wants(exit.Done, []string{counted}, "plan", "-c", file)
			l.wants(exit.Done, []string{counted}, "audit", "--rows", "-c", file)
			l.wants(exit.Audit, []string{counted}, "audit", "--rows", "--strict", "-c", file)

			l.start(file)
			warning := func() string { return strings.Join(l.status().Sinks[0].Warnings, "\n") }
			l.until("the status counts the rows", func() bool { return strings.Contains(warning(), counted) })
			forget := l.commandIn(warning(), "forget", file)
			l.wants(exit.Done, nil, forget...)
			l.wants(exit.Done, nil, append(forget, "--yes")...)
			l.until("the warning is gone", func() bool { return !strings.Contains(warning(), "rows are older") })
			l.wants(exit.Done, nil, "audit", "--rows", "--strict", "-c", file)
			if out := l.wants(exit.Done, nil, "plan", "-c", file); !strings.HasPrefix(out, "Nothing to do.") {
				t.Errorf("the plan is\n%s", out)
			}
			l.edited(file, "retain: 3m", "retain: 1ms") // whose plan counts all rows
			l.wants(exit.Done, []string{fmt.Sprint(c.stay, " rows are deleted now")}, "plan", "--allow-loss", "-c", file)
		})
	}
}
