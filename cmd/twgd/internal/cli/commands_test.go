package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestUsage(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	f := func(code int, text string, args ...string) { t.Helper(); l.wants(code, []string{text}, args...) }
	f(exit.Usage, `did you mean audit?`, "audti")
	f(exit.Usage, `unknown command "nonsense"`, "nonsense")
	f(exit.Done, "twgd raw ls -c twgd.yaml", "raw")
	f(exit.Usage, "unknown command `twgd raw dog`; available: ls, cat, verify, resume", "raw", "dog")
	f(exit.Done, "twgd version dev", "--version")
	f(exit.Done, "\n  \"commit\": ", "version", "-o", "json")
	f(exit.Usage, "see `twgd audit --help`", "audit", "--rwos")
	f(exit.Usage, "the output format must be text or json", "version", "-o", "xml")
	f(exit.Usage, "no configuration file", "audit", "-c", "")
	f(exit.Usage, "no such file or directory; `twgd config example` prints one", "audit", "-c", filepath.Join(l.dir, "none.yaml"))
	f(exit.Usage, `no stream "other"`, "audit", "-c", file, "--stream", "other")
	f(exit.Usage, "--skip-to are required", "raw", "resume", "-c", file, "--topic", "orders")
	f(exit.Usage, "--sink needs --from", "recover", "-c", file, "--sink", "lake", "--to", "3")
	f(exit.Usage, "--to 5 must be greater than --from 10", "recover", "-c", file, "--sink", "lake", "--from", "10", "--to", "5")
	f(exit.Usage, "must not be negative", "recover", "-c", file, "--sink", "lake", "--from", "-1", "--to", "5")
	f(exit.Usage, "--from needs --sink", "recover", "-c", file, "--from", "3")
	f(exit.Usage, `no sink "db"; it has lake`, "quarantine", "ls", "-c", file, "--sink", "db")
	f(exit.Usage, "--since 7x: ", "quarantine", "ls", "-c", file, "--since", "7x")
	f(exit.Failed, "nothing was stored yet", "quarantine", "ls", "-c", file, "--since", "7d")
	f(exit.Failed, "nothing was stored yet", "audit", "-c", file)
	f(exit.Failed, "twgd: no node is running on "+l.dir+"/one; start one: `twgd run -c "+file+"`\n", "status", "-c", file)
	f(exit.Done, "twgd audit -c twgd.yaml", "audit", "--help")
	f(exit.Done, "sources: [kafka http flight files pulsar rabbitmq amqp iceberg delta_sharing rest websocket postgres]", "version")
}

func TestEveryCommandHasAnExample(t *testing.T) {
	all := standard.root().Commands()
	for len(all) > 0 {
		cmd := all[0]
		all = append(all[1:], cmd.Commands()...)
		if name := cmd.Name(); cmd.Example == "" && name != "help" && name != "completion" {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
	}
}

func TestValidate(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	l.wants(exit.Done, []string{"source: ok", "raw: ok", "sink lake: ok", "valid"}, "validate", "-c", file, "--connect")
	bad := filepath.Join(l.dir, "bad.yaml")
	l.must(os.WriteFile(bad, []byte("node: {htp: 1}\nstreams: [{name: Orders}]\n"), 0o644))
	l.wants(exit.Usage, []string{"bad.yaml:1:8: node.htp", "did you mean http", "streams[0].source"}, "validate", "-c", bad)
	if v := decode[validation](l, exit.Usage, "validate", "-c", bad); len(v.Problems) < 3 {
		t.Errorf("%d problems", len(v.Problems))
	}
	l.broker.Close()
	v := decode[validation](l, exit.Failed, "validate", "-c", file, "--connect")
	if v.failed() != 1 || !strings.Contains(v.Connections[0].Error, "refused") {
		t.Errorf("connections %+v", v.Connections)
	}
	if out := l.wants(exit.Failed, []string{"one.yaml is well formed, but 1 of 4 connections failed"}, "validate", "-c", file, "--connect"); strings.Contains(out, "is a valid") { // N13
		t.Errorf("two verdicts: %s", out)
	}
}

// Whoever asks a running node may lack what only the node needs.
func TestCommandsReachTheNodeWithoutSecrets(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	stop := l.start(file)
	text, err := os.ReadFile(file)
	l.must(err)
	text = bytes.Replace(text, []byte("http: "), []byte("http_password: \"${TWGD_NO_PASSWORD}\", http: "), 1)
	l.must(os.WriteFile(file, append(text, "  - {name: other, sinks: [{name: db, postgres: {dsn: \"${TWGD_NO_DSN}\", tabel: orders}}]}\n"...), 0o644))
	l.wants(exit.Done, []string{"orders"}, "status", "-c", file)
	l.wants(exit.Usage, []string{"environment variable TWGD_NO_DSN is not set", "environment variable TWGD_NO_PASSWORD is not set", "tabel"}, "validate", "-c", file)
	l.wants(exit.Done, []string{"one has stopped"}, "stop", "-c", file)
	stop()
}

func TestNotesOfTheHTTPPort(t *testing.T) {
	for node, want := range map[string]string{
		`http: "127.0.0.1:0"`:                          "set node.http_hosts",
		`http: "127.0.0.1:0", http_password: x`:        "",
		`http: "localhost:0", http_hosts: [localhost]`: "",
		`http: ":0"`:                          "set node.http_password",
		`http: "0.0.0.0:0", http_password: x`: "set node.http_tls",
		`http: ":0", http_password: x, http_tls: {cert_file: c, key_file: k}`: "",
	} {
		c, err := nodeconfig.Parse(standard.Format, []config.Text{{Name: "c", Data: []byte("node: {id: one, " + node + "}\ncluster: {size: 1, name: one}\n")}}, os.LookupEnv, nodeconfig.Peer{})
		if err != nil {
			t.Fatal(err)
		}
		if notes := strings.Join(c.Node.Notes(), ""); (want == "") != (notes == "") || !strings.Contains(notes, want) {
			t.Errorf("%s: %q, want %q", node, notes, want)
		}
	}
}

func TestConfigCommands(t *testing.T) {
	l := newLab(t)
	file := l.config("one", ", sasl: {mechanism: PLAIN, username: u, password: s3cret}", "")
	if out := l.wants(exit.Done, []string{"shutdown_grace: 10s"}, "config", "show", "-c", file); strings.Contains(out, "s3cret") {
		t.Error("the password is shown")
	}
	decode[map[string]any](l, exit.Done, "config", "show", "-c", file)
	decode[map[string]any](l, exit.Done, "config", "schema")
	example := filepath.Join(l.dir, "example.yaml")
	l.must(os.WriteFile(example, []byte(l.wants(exit.Done, nil, "config", "example")), 0o644))
	data, err := os.ReadFile(example)
	l.must(err)
	if _, err := nodeconfig.Parse(standard.Format, []config.Text{{Name: example, Data: data}}, func(string) (string, bool) { return "postgres://db/x", true }, nodeconfig.Peer{}); err != nil {
		t.Errorf("the example does not load: %v", err)
	}
}

func TestARunningNode_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("{}", "2", "3")
	begun := time.Now()
	stop := l.start(file)
	l.until("it is ready", func() bool { code, _ := l.get("/ready"); return code == 200 })
	t.Logf("ready after %s", time.Since(begun))
	l.covered(3)
	if code, _ := l.get("/live"); code != 200 {
		t.Error("it is not live")
	}
	l.wants(exit.Done, []string{"stream orders: running", "orders/0", "lake"}, "status", "--all", "-c", file)
	l.wants(exit.Done, []string{"orders  lake  0"}, "recover", "-c", file)
	l.wants(exit.Done, []string{"nothing to replay"}, "recover", "-c", file, "--sink", "lake", "--from", "0", "--to", "3")
	l.wants(exit.Usage, []string{`no sink "db"`}, "recover", "-c", file, "--sink", "db", "--from", "0", "--to", "3")
	l.wants(exit.Usage, []string{"does not read orders/7"}, "raw", "resume", "-c", file, "--topic", "orders", "--partition", "7", "--skip-to", "9")
	l.wants(exit.Refused, []string{"orders/0 is not blocked"}, "raw", "resume", "-c", file, "--topic", "orders", "--partition", "0", "--skip-to", "9")
	l.wants(exit.Done, []string{"accounted for"}, "audit", "-c", file, "--rows")

	busy := filepath.Join(l.dir, "busy.yaml")
	text, err := os.ReadFile(l.config("three", "", ""))
	l.must(err)
	l.must(os.WriteFile(busy, bytes.Replace(text, []byte("127.0.0.1:0"), []byte(l.node.Address()), 1), 0o644))
	l.wants(exit.Failed, []string{"address already in use; set node.http to another address"}, "run", "-c", busy)
	l.wants(exit.Refused, []string{"another process is using the data directory", "pid"}, "run", "-c", file)
	l.wants(exit.Refused, []string{"stream orders refused to start", "is locked by another process"}, "run", "-c", l.config("two", "", ""))
	stop()
	l.wants(exit.Failed, []string{"no node is running on "}, "status", "-c", file)
}

// recover writes a lost file again, with the same rows.
func TestRecoverALostFile_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1", "2", "3")
	l.start(file)
	l.covered(3)
	lost := l.parquet()[0]
	was, err := os.ReadFile(lost)
	l.must(err)
	l.must(os.Remove(lost))
	l.wants(exit.Done, []string{"replayed 3 rows from 1 partition (existing rows are unchanged): 0 previously rejected and now written, 0 rejected\n"}, "recover", "-c", file, "--sink", "lake", "--from", "0", "--to", "1")
	got, err := os.ReadFile(lost)
	l.must(err)
	if len(got) != len(was) {
		t.Errorf("the file has %d bytes, it had %d", len(got), len(was))
	}
	l.wants(exit.Done, nil, "audit", "-c", file, "--rows")
}

func (l *lab) parquet() []string {
	l.Helper()
	files, err := filepath.Glob(l.dir + "/lake/orders/*/*/*.parquet")
	l.must(err)
	return files
}

// note adds two commits to the duplicate log, and returns the log's file.
func (l *lab) note() (path string) {
	l.Helper()
	b, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer b.Close()
	store, err := raw.Open(l.Context(), raw.Options{Bucket: b, Stream: "orders", Codec: "null"})
	l.must(err)
	defer store.Close()
	all, err := store.Partitions(l.Context())
	l.must(err)
	p := all[0]
	for offset := range int64(2) {
		l.must(store.Duplicates().Append(l.Context(), raw.Duplicates{p: {{Offset: offset}}}))
	}
	return filepath.Join(l.dir, "raw", "orders", "_duplicates", filepath.FromSlash(p.Path()), objstore.NumberName(0)+".avro")
}

func TestAuditFindsWhatIsMissing_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1", "2", "3")
	stop := l.start(file)
	l.covered(3)
	l.produce("4", "5")
	l.covered(5)
	stop()
	r := decode[[]audit.Report](l, exit.Done, "audit", "-c", file, "--rows")[0]
	if p := r.Partitions[0]; p.Raw.Records != 5 || p.Sinks[0].Rows.Rows != 5 || *p.Unread != 0 {
		t.Errorf("%+v %+v", p.Raw, p.Sinks[0])
	}

	files := l.parquet()
	if len(files) < 2 {
		t.Fatalf("files: %q", files)
	}
	l.hidden(files[0], func() {
		l.wants(exit.Audit, []string{"lost: sink lake has lost [0, 3)", " apply -c " + file + " --stream orders", "not every record"}, "audit", "-c", file)
	})
	other, err := os.ReadFile(files[1])
	l.must(err)
	l.hidden(files[0], func() { // a file with fewer rows in its place
		l.must(os.WriteFile(files[0], other, 0o644))
		l.wants(exit.Audit, []string{"uncounted: ", "corrupt or was not written by twgd"}, "audit", "-c", file, "--rows")
		l.must(os.Remove(files[0]))
	})
	segments, err := filepath.Glob(l.dir + "/raw/orders/*/0/*.avro")
	l.must(err)
	l.hidden(segments[0], func() { l.wants(exit.Audit, []string{"ahead: sink lake has [0, 5)"}, "audit", "-c", file) })
	l.flipped(segments[0], func() {
		l.wants(exit.Damaged, []string{"damage: raw partition orders/0 is corrupt", "`twgd raw verify`"}, "audit", "-c", file, "--full")
		l.wants(exit.Damaged, []string{"damaged: ", "at byte"}, "raw", "verify", "-c", file)
		l.wants(exit.Damaged, nil, "raw", "cat", "-c", file)
	})
	l.flipped(l.note(), func() {
		l.wants(exit.Damaged, []string{"damaged: ", "orders/_duplicates/"}, "raw", "verify", "-c", file)
		l.wants(exit.Damaged, []string{"damage: the duplicate log of orders/0", "orders/_duplicates/"}, "audit", "-c", file, "--full")
	})
	l.wants(exit.Done, []string{"1 partition is intact"}, "raw", "verify", "-c", file)
	l.wants(exit.Done, nil, "audit", "-c", file, "--full", "--rows") // only a count ends the finding of a count
}

// hidden moves a file away while f runs.
func (l *lab) hidden(path string, f func()) {
	l.Helper()
	aside := filepath.Join(l.dir, "aside")
	l.must(os.Rename(path, aside))
	f()
	l.must(os.Rename(aside, path))
}

// flipped flips a bit in a file's first block while f runs.
func (l *lab) flipped(path string, f func()) {
	l.Helper()
	b, err := os.ReadFile(path)
	l.must(err)
	bad := append([]byte(nil), b...)
	header := bytes.Index(b, b[len(b)-16:]) + 16 // the header ends with the marker that also ends each block
	bad[header+10] ^= 4
	l.must(os.WriteFile(path, bad, 0o644))
	f()
	l.must(os.WriteFile(path, b, 0o644))
}

func TestQuarantineKeepsCounting_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", ", max_record: 100B")
	l.produce("small", strings.Repeat("x", 1000), "\xff\x00")
	stop := l.start(file)
	l.covered(3)
	l.until("the trail is counted", func() bool { return l.status().Quarantine.Records == 1 })
	if code, body := l.get("/metrics"); code != 200 || !strings.Contains(body, `twg_quarantine_records_total{reason="oversize",sink="lake",stream="orders"} 1`) {
		t.Errorf("/metrics %d has no count of rejects", code)
	}
	stop()
	var row map[string]any
	l.must(json.Unmarshal([]byte(l.wants(exit.Done, nil, "quarantine", "cat", "-c", file, "--sink", "lake")), &row))
	if row["reason"] != "oversize" || row["offset"] != 1.0 || row["value_size"] != 1000.0 {
		t.Errorf("%+v", row)
	}
	if list := decode[[]quarantineFile](l, exit.Done, "quarantine", "ls", "-c", file); len(list) != 1 || list[0].Sink != "lake" {
		t.Errorf("%+v", list)
	}
	if r := decode[[]audit.Report](l, exit.Done, "audit", "-c", file, "--rows")[0]; r.Partitions[0].Sinks[0].LeftOut["oversize"] != 1 {
		t.Errorf("%+v", r)
	}
	l.start(file)
	l.until("the reject log is read again", func() bool { return l.status().Quarantine.Records == 1 })
}

func TestRawCat_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("one", "\xff\x00", "")
	stop := l.start(file)
	l.covered(3)
	stop()
	lines := strings.Split(strings.TrimSpace(l.wants(exit.Done, nil, "raw", "cat", "-c", file)), "\n")
	if len(lines) != 3 || !strings.Contains(lines[0], `"value":"one"`) || !strings.Contains(lines[1], `"value_b64":"/wA="`) ||
		strings.Contains(lines[1], `"value":`) || !strings.Contains(lines[2], `"value":""`) {
		t.Errorf("%q", lines)
	}
	if one := l.wants(exit.Done, nil, "raw", "cat", "-c", file, "--topic", "orders", "--partition", "0", "--from", "1", "--limit", "1"); !strings.Contains(one, `"offset":1,`) || strings.Count(one, "\n") != 1 {
		t.Errorf("%q", one)
	}
	l.wants(exit.Usage, []string{"no such partition"}, "raw", "cat", "-c", file, "--partition", "4")
	if list := decode[[]chainInfo](l, exit.Done, "raw", "ls", "-c", file); len(list) != 1 || list[0].Next != 3 || len(list[0].Segments) != 1 {
		t.Errorf("%+v", list)
	}
}

func TestPartitionIsHeldUntilAnOperatorDecides_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", ", on_gap: stop", "")
	l.produce("0", "1", "2")
	stop := l.start(file)
	l.covered(3)
	stop()
	l.produce("3", "4", "5", "6", "7")
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 6, -1)
	_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), offsets)
	l.must(err)

	l.start(file)
	l.until("the partition is held", func() bool {
		code, body := l.get("/ready")
		return code == 503 && strings.Contains(body, "retention deleted")
	})
	l.wants(exit.Audit, []string{"gap: 3 offsets [3, 6)"}, "audit", "-c", file)
	if st := l.status(); st.State != "blocked" || !strings.Contains(st.Reason, "retention deleted") {
		t.Errorf("the stream is %s, %q", st.State, st.Reason)
	}
	if _, body := l.get("/metrics"); !strings.Contains(body, `twg_source_held{partition="0",stream="orders",topic="orders"} 1`) {
		t.Error("no metric says that the partition is held")
	}
	advice := regexp.MustCompile("`twgd raw resume --skip-to 6` resumes without further loss( \\(for \\w+\\))?; the audit of the stream has failed\n")
	if out := l.wants(exit.Done, []string{"ERROR: orders: orders/0: retention deleted"}, "status", "-c", file); !advice.MatchString(out) {
		t.Errorf("the status lacks the advice:\n%s", out)
	}
	resume := func(code int, text, to string, more ...string) {
		t.Helper()
		l.wants(code, []string{text}, append([]string{"raw", "resume", "-c", file, "--topic", "orders", "--partition", "0", "--skip-to", to}, more...)...)
	}
	resume(exit.Refused, "can still be read from 6: use --skip-to 6", "7")
	resume(exit.Refused, "--force", "50000")
	resume(exit.Refused, "--skip-to must be above that", "3", "--force")
	l.wants(exit.Audit, []string{"gap: 3 offsets [3, 6)"}, "audit", "-c", file, "--accept-gaps")
	resume(exit.Done, "the partition is held again: retention deleted offsets [4, 6)", "4")
	resume(exit.Done, "orders/0 continues at 6; the gap [4, 6) is recorded\nreading resumed", "6")
	l.covered(8)
	l.wants(exit.Audit, []string{"gap: 1 offset [3, 4)", "gap: 2 offsets [4, 6)", "operator: retention deleted offsets [4, 6) and on_gap is stop\n"}, "audit", "-c", file, "--rows")
	if _, body := l.get("/metrics"); !strings.Contains(body, `twg_source_held{partition="0",stream="orders",topic="orders"} 0`) {
		t.Error("the metric says that the partition is still held")
	}
	l.wants(exit.Done, []string{"is accepted"}, "audit", "-c", file, "--rows", "--accept-gaps")
}

// A batch that cannot be read holds only its own partition. The command in the reason skips it.
func TestUnreadableBatchCanBeSkipped_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.start(file)
	l.produce("0", "1", "2")
	l.covered(3)
	l.broken(2)
	l.produce("5", "6")
	const why = "the batch at offset 3 cannot be read: record 2 of 2 is truncated"
	l.until("the partition is held", func() bool { return strings.Contains(l.status().Reason, why) })
	l.wants(exit.Done, []string{"orders/0: " + why + "; `twgd raw resume --skip-to 5` skips offsets [3, 5)"}, "status", "-c", file)
	l.wants(exit.Done, []string{"orders/0 continues at 5; the gap [3, 5) is recorded\nreading resumed"}, "raw", "resume", "-c", file, "--topic", "orders", "--partition", "0", "--skip-to", "5")
	l.covered(7)
	l.wants(exit.Audit, []string{"gap: 2 offsets [3, 5)", "operator: " + why + "\n"}, "audit", "-c", file, "--rows")
	l.wants(exit.Done, []string{"is accepted"}, "audit", "-c", file, "--rows", "--accept-gaps")
}

func TestAnotherCluster_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.produce("1")
	stop := l.start(l.config("one", "", ""))
	l.covered(1)
	stop()
	file := l.config("one", ", cluster_id: other", "")
	l.start(file)
	l.until("it says why", func() bool {
		code, body := l.get("/ready")
		return code == 503 && strings.Contains(body, "reads Kafka cluster")
	})
	l.wants(exit.Done, []string{"stream orders: blocked", "ERROR: orders: stream orders reads Kafka cluster"}, "status", "-c", file)
}

// Commands for a stopped node are refused while the node runs.
func TestRestoreAndDropBesideARunningNode(t *testing.T) {
	l := newLab(t)
	file := filepath.Join(l.dir, "c.yaml")
	l.must(os.WriteFile(file, fmt.Appendf(nil, `
node: {id: one, data_dir: %[1]s/one, http: "127.0.0.1:0"}
cluster: {name: test, size: 1, backup: {to: "file://%[1]s/backups"}}
streams: []
`, l.dir), 0o644))
	stop := l.start(file)
	l.until("it leads", func() bool {
		_, out, _ := l.twgd("members", "-c", file)
		return strings.Contains(out, "leader one")
	})
	for _, args := range [][]string{{"restore"}, {"restore", "--from-disk"}} {
		l.wants(exit.Refused, []string{"a node is running on", "stop it with `twgd stop`"}, append(args, "-c", file)...)
	}
	stop()
	l.wants(exit.Refused, []string{"this disk has a log"}, "restore", "-c", file)
	l.wants(exit.Done, []string{"moved aside"}, "leave", "--drop", "-c", file)
}

// Others may merge files of the lake, rename them or let them expire. They do not come back, rows are not
// doubled, and an audit tells what is gone.
func TestLakeFilesChangedByOthersAreNotRewritten_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1", "2", "3")
	stop := l.start(file)
	l.covered(3)
	l.produce("4", "5")
	l.covered(5)
	stop()
	for i, f := range l.parquet() {
		l.must(os.Rename(f, filepath.Join(filepath.Dir(f), fmt.Sprintf("part-%d.parquet", i))))
	}
	l.wants(exit.Done, []string{"every offset is accounted for", "5 of 5"}, "audit", "-c", file, "--rows")
	stop = l.start(file)
	l.produce("6")
	l.covered(6)
	if files := l.parquet(); len(files) != 3 {
		t.Errorf("after a restart there are %q", files)
	}
	stop()
	l.wants(exit.Done, []string{"every offset is accounted for", "6 of 6"}, "audit", "-c", file, "--rows")
	l.must(os.Remove(l.parquet()[1]))
	l.wants(exit.Audit, []string{"lost: sink lake has lost [0, 3)"}, "audit", "-c", file)
	l.start(file)
	l.covered(6)
	l.wants(exit.Done, []string{"replayed 3 rows from 1 partition (existing rows are unchanged): 0 previously rejected and now written, 0 rejected\n"}, "recover", "-c", file, "--sink", "lake", "--from", "0", "--to", "6")
	l.wants(exit.Done, []string{"6 of 6"}, "audit", "-c", file, "--rows")
}

// retaining writes a configuration whose raw store deletes records, and returns what it has of orders/0.
func (l *lab) retaining(raw, sink string) (file string, chain func() chainInfo) {
	l.Helper()
	file = l.config("one", "", sink)
	l.edited(file, "raw: {", "raw: {"+raw+", ")
	l.must(os.MkdirAll(filepath.Join(l.dir, "raw"), 0o755)) // chain may be called before the node has created it
	return file, func() (c chainInfo) {
		l.Helper()
		if all := decode[[]chainInfo](l, exit.Done, "raw", "ls", "-c", file); len(all) > 0 {
			c = all[0]
		}
		return c
	}
}

// raw keeps records as long as it is told to, and longer while a sink does not have them.
func TestRawForgetsOldRecords_Slow(t *testing.T) {
	t.Parallel()
	t.Run("files", func(t *testing.T) { rawForgets(t, "retain: 2s") })
	t.Run("logs", func(t *testing.T) { rawForgets(t, "shared: true, fold: 1s, retain: 2s") })
}

func rawForgets(t *testing.T, raw string) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining(raw, "")
	lake := filepath.Join(l.dir, "lake")
	l.must(os.WriteFile(lake, nil, 0o644)) // the sink fails
	stop := l.start(file)
	n := int64(0)
	l.until("raw has three files", func() bool {
		l.produce("old")
		n++
		return len(chain().Segments) >= 3
	})
	l.until("raw is held back", func() bool {
		_, body := l.get("/metrics")
		return regexp.MustCompile(`twg_raw_held_back_bytes\{stream="orders"\} [1-9]`).MatchString(body)
	})
	if first := chain().Genesis; first != 0 {
		t.Errorf("raw begins at %d, and the sink has nothing", first)
	}
	l.must(os.Remove(lake))
	l.until("the sink has all offsets", func() bool { // deleted ones no longer count as covered
		st := l.status()
		return int64(st.Sinks[0].Covered)+st.Partitions[0].Genesis == n
	})
	l.until("old records are deleted", func() bool { return chain().Genesis > 0 })
	stop()
	l.wants(exit.Done, []string{"every offset is accounted for"}, "audit", "-c", file, "--rows")
	l.wants(exit.Done, []string{"1 partition is intact"}, "raw", "verify", "-c", file)
	first := chain().Genesis
	l.start(file)
	l.produce("again")
	l.until("the node goes on", func() bool { p := l.status().Partitions; return len(p) == 1 && int64(p[0].RawNext) == n+1 })
	if again := chain().Genesis; again < first {
		t.Errorf("after a restart raw begins at %d, not at %d", again, first)
	}
}

// What is older than retain_at_most is deleted even if a sink does not have it. The sink goes on with what is
// left, and an audit says what it never gets.
func TestRawForgetsWhatASinkLacks_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining("retain_at_most: 3s", ", deadline: 2500ms")
	lake := filepath.Join(l.dir, "lake")
	l.must(os.WriteFile(lake, nil, 0o644)) // the sink fails
	stop := l.start(file)
	l.until("records are deleted that no sink has", func() bool {
		l.produce("old")
		return chain().Genesis > 0
	})
	l.must(os.Remove(lake))
	l.until("the sink writes again, although more is deleted meanwhile", func() bool { l.produce("new"); return len(l.parquet()) > 1 })
	l.until("the sink has all that is left", func() bool { k := l.status().Sinks[0]; return k.State == "live" && k.Behind == 0 })
	stop()
	l.wants(exit.Audit, []string{"expired: sink lake will never receive "}, "audit", "-c", file, "--rows")
	l.wants(exit.Done, []string{"which is accepted"}, "audit", "-c", file, "--rows", "--accept-gaps")
}

// A file sink deletes the files that are older than it keeps them. They are not lost then: nothing writes
// them again.
func TestSinkDeletesOldFiles_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.edited(file, "parquet: {", "parquet: {retain: 2s, ")
	stop := l.start(file)
	l.produce("1", "2")
	l.covered(2)
	l.until("old files are deleted", func() bool { return len(l.parquet()) == 0 })
	l.wants(exit.Done, []string{"nothing to replay"}, "recover", "-c", file, "--sink", "lake", "--from", "0", "--to", "2")
	stop()
	l.wants(exit.Done, []string{"every offset is accounted for", "deleted 2"}, "audit", "-c", file, "--rows")
	l.start(file)
	l.produce("3")
	l.covered(3)
}
