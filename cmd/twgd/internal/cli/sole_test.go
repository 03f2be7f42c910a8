package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// soleConfig writes the configuration of a stream with a Parquet sink. store is its raw or state key.
func (l *lab) soleConfig(store, source, rollAge string) string {
	l.Helper()
	file := filepath.Join(l.dir, "sole.yaml")
	l.must(os.WriteFile(file, fmt.Appendf(nil, `
node: {id: one, data_dir: %[1]s/data, http: "127.0.0.1:0", shutdown_grace: 60s}
streams:
  - name: orders
    source: {kafka: {brokers: [%[2]q], topics: [orders], group: sole%[4]s}}
    %[3]s: {to: "file://%[1]s/store"}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/lake", roll: {age: %[5]s}}}]
`, l.dir, l.broker.ListenAddrs()[0], store, source, rollAge), 0o644))
	return file
}

func (l *lab) groupOffset() int64 {
	offsets, _ := kadm.NewClient(l.client).FetchOffsets(l.Context(), "sole")
	at, _ := offsets.Lookup("orders", 0)
	return at.At
}

func (l *lab) deleteRecords(below int64) {
	l.Helper()
	var to kadm.Offsets
	to.AddOffset("orders", 0, below, -1)
	_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), to)
	l.must(err)
}

func TestStreamWithoutRawCommitsWhatItsSinkHas(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.soleConfig("state", "", "1h")
	l.wants(exit.Done, []string{"no raw store: offsets are committed when sink lake has the rows"}, "validate", "-c", file)
	l.produce("secret-a", "secret-b", "secret-c")
	stop := l.start(file)
	l.until("the sink has queued the records", func() bool { st := l.status(); return st.Sole && st.Sinks[0].Behind == 3 })
	l.wants(exit.Done, []string{"partition  read  committed"}, "status", "--all", "-c", file)
	if at := l.groupOffset(); at > 0 {
		t.Errorf("offset %d was committed before a file was written", at)
	}
	stop()
	if at := l.groupOffset(); at != 3 {
		t.Errorf("the shutdown committed offset %d, want 3", at)
	}
	l.wants(exit.Done, []string{"every offset is accounted for (no raw store", "3 rows compared with the source, 0 differences"}, "audit", "-c", file, "--rows", "--values")
	l.must(filepath.WalkDir(filepath.Join(l.dir, "store"), func(path string, _ os.DirEntry, err error) error {
		if body, _ := os.ReadFile(path); strings.Contains(string(body), "secret-") {
			t.Errorf("%s contains a record", path)
		}
		return err
	}))

	files, err := filepath.Glob(filepath.Join(l.dir, "lake/orders/*/*/*.parquet"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files: %q, %v", files, err)
	}
	l.must(os.Remove(files[0]))
	l.wants(exit.Audit, []string{"sink lake has lost [0, 3)"}, "audit", "-c", file)
	l.start(file)
	l.covered(3)
	l.wants(exit.Done, []string{"replayed 3 rows"}, "recover", "-c", file, "--sink", "lake", "--from", "0", "--to", "3")
	l.wants(exit.Done, []string{"3 rows compared"}, "audit", "-c", file, "--values")
	for _, command := range [][]string{{"raw", "cat"}, {"raw", "verify"}, {"tap"}, {"sink", "rebuild", "orders/lake"}} {
		l.wants(exit.Usage, []string{"has state instead of raw"}, append(command, "-c", file)...)
	}
	l.wants(exit.Usage, []string{"neither can be skipped"}, "audit", "-c", file, "--skip-source")
}

func TestStreamWithoutRawRecordsGaps_Slow(t *testing.T) {
	t.Parallel()
	for _, onGap := range []string{"continue", "stop"} {
		l := newLab(t)
		file := l.soleConfig("state", ", on_gap: "+onGap, "1s")
		l.produce("a", "b")
		stop := l.start(file)
		l.covered(2)
		stop()
		l.produce("c", "d", "e")
		l.deleteRecords(1)
		l.wants(exit.Done, []string{"1 row compared", "no longer in the source"}, "audit", "-c", file, "--rows", "--values")
		l.deleteRecords(4)
		l.wants(exit.Audit, []string{"[2, 4) of", "before reaching the sink"}, "audit", "-c", file)
		l.start(file)
		if onGap == "stop" {
			l.until("the partition is held", func() bool { return l.status().State == "blocked" })
			l.wants(exit.Done, nil, "raw", "resume", "-c", file, "--topic", "orders", "--partition", "0", "--skip-to", "4")
		}
		l.covered(5)
		r := decode[[]audit.Report](l, exit.Audit, "audit", "-c", file, "--rows")[0]
		if len(r.Findings) != 1 || r.Findings[0].Kind != "gap" || r.Findings[0].Span.String() != "[2, 4)" {
			t.Errorf("on_gap %s: findings %+v", onGap, r.Findings)
		}
		l.wants(exit.Done, nil, "audit", "-c", file, "--accept-gaps", "--values")
	}
}

func TestForgetInStreamWithoutRaw_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.soleConfig("state", "", "1s")
	l.produce("a", "b", "c")
	l.start(file)
	l.covered(3)
	l.wants(exit.Done, []string{"1 row would be removed from the sink", "the source may still have"}, "forget", "-c", file, "--key", "k1")
	l.wants(exit.Done, []string{"1 row was removed from the sink", "the source may still have"}, "forget", "-c", file, "--key", "k1", "--yes")
	l.wants(exit.Audit, []string{"no match"}, "forget", "-c", file, "--key", "k1")
	l.wants(exit.Incomplete, []string{"may have been erased", ": 1 row removed from the sink\n"}, "audit", "-c", file, "--rows", "--values")
}

func TestStoreKeepsItsTopology_Slow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ first, then, text string }{
		{"state", "raw", "cannot become a raw store"},
		{"raw", "state", "cannot become a state store"},
	} {
		l := newLab(t)
		l.produce("a")
		stop := l.start(l.soleConfig(c.first, "", "1s"))
		l.covered(1)
		stop()
		file := l.soleConfig(c.then, "", "1s")
		for _, command := range [][]string{{"validate", "--connect"}, {"audit"}, {"run", "--once"}} {
			if code, out, errs := l.twgd(append(command, "-c", file)...); code == exit.Done || !strings.Contains(out+errs, c.text) {
				t.Errorf("%s after %s: %s ended with %d: %s%s", c.then, c.first, command, code, out, errs)
			}
		}
	}
}

func TestUnsoundDeliveryIsRefused(t *testing.T) {
	const (
		kafka = `source: {kafka: {brokers: ["localhost:9092"], topics: [t], group: g}}, `
		state = `state: {to: "file:///state"}, `
		raw   = `raw: {to: "file:///raw"}, `
		lake  = `{name: a, parquet: {to: "file:///a"}}`
		one   = `sinks: [` + lake + `]`
	)
	for stream, want := range map[string]string{
		kafka + one:                 "streams[0].raw: missing required key",
		kafka + raw + state + one:   "set either raw or state",
		kafka + state + `sinks: []`: "exactly one sink",
		kafka + state + `sinks: [` + lake + `, {name: b, parquet: {to: "file:///b"}}]`:   "exactly one sink",
		kafka + state + `sinks: [{name: a, durable: false, parquet: {to: "file:///a"}}]`: "must be durable",
		kafka + `raw: {to: "file:///raw", durable: false}, ` + one:                       "raw must be durable",
		kafka + `ack: record, raw: {to: "file:///raw", flush: {age: 1s}}, ` + one:        "no effect with ack: record",
		kafka + state + `dedup: {mode: drop}, contract: {unique: true}, ` + one:          "drop requires raw",
		`source: {http: {listen: "127.0.0.1:8080"}}, ` + state + one:                     "cannot deliver a record again",
		`source: {files: {from: "file:///in"}}, ` + state + one:                          "numbers its records",
		`source: {pulsar: {url: "pulsar://localhost", topics: [a]}}, ` + state + one:     "pulsar.subscription: required in a stream without raw",
		kafka + `state: {to: "file:///state", retain: 1d}, ` + one:                       "has an effect only with a Pulsar source",
		kafka + state + one + "}]\nnode: {mode: recovery} #":                             "a recovery node backfills from raw",
	} {
		file := filepath.Join(t.TempDir(), "twgd.yaml")
		if err := os.WriteFile(file, []byte("streams: [{name: s, "+stream+"}]"), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := standard.loadConfig(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", stream, err, want)
		}
	}
}

func TestAckPerRecordWithRaw(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.soleConfig("ack: record\n    raw", "", "1h")
	l.start(file)
	for n := int64(1); n <= 3; n++ {
		l.produce("a")
		l.until("the offset is committed", func() bool { return l.groupOffset() == n })
	}
	if r := decode[[]audit.Report](l, exit.Done, "audit", "-c", file)[0]; r.Partitions[0].Raw.Commits != 3 {
		t.Errorf("raw has %d commits, want one for each record", r.Partitions[0].Raw.Commits)
	}
}

func TestStopFailsIfRecordsWereNotStored_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.soleConfig("state", "", "1h")
	text, err := os.ReadFile(file)
	l.must(err)
	l.must(os.WriteFile(file, []byte(strings.Replace(string(text), "60s", "2s", 1)), 0o644))
	cfg, err := standard.loadConfig(file)
	l.must(err)
	l.node, err = node.New(cfg, node.Options{Log: l.log})
	l.must(err)
	ended := make(chan error, 1)
	go func() { ended <- l.node.Run(l.Context()) }()
	l.produce("a")
	l.until("the sink has queued the record", func() bool { return l.status().Sinks[0].Behind == 1 })
	l.must(os.Rename(filepath.Join(l.dir, "lake"), filepath.Join(l.dir, "gone")))
	l.must(os.WriteFile(filepath.Join(l.dir, "lake"), nil, 0o644))
	l.wants(exit.Failed, []string{"the rest will be reread"}, "stop", "-c", file)
	if err := <-ended; err == nil || l.groupOffset() > 0 {
		t.Errorf("the node ended with %v and committed offset %d", err, l.groupOffset())
	}
}
