package cli

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// edited is a stream whose NDJSON sink has the first and the third of three records.
type edited struct {
	*lab
	file string
	stop func()
}

func newEdited(t *testing.T, edits ...string) *edited {
	e := &edited{lab: newLab(t)}
	e.file = e.config("one", "", "")
	e.replace("parquet: {", "files: {format: ndjson, ", "roll: {", "roll: {rows: 1, ", "    sinks:", `    decode: {value: {format: json, columns: {id: bigint, qty: bigint, email: text}}}
    tables: [{name: masked, sql: "select * replace (upper(email) as email) from orders"}]
    sinks:`)
	e.replace(edits...)
	e.stop = e.start(e.file)
	for i, value := range []string{`{"id":1,"qty":1,"email":"a","n":7}`, `{"id":2,"qty":2.5,"email":"b"}`, `{"id":3,"qty":3,"email":"c"}`} {
		e.produce(value)
		e.covered(int64(i + 1))
	}
	return e
}

func (e *edited) replace(oldNew ...string) {
	text, err := os.ReadFile(e.file)
	e.must(err)
	e.must(os.WriteFile(e.file, []byte(strings.NewReplacer(oldNew...).Replace(string(text))), 0o644))
}

func (e *edited) run(code int, command string, texts ...string) {
	e.Helper()
	e.wants(code, texts, append(strings.Fields(command), "-c", e.file)...)
}

// contents returns the files with a suffix below a folder.
func (e *edited) contents(folder, suffix string) map[string]string {
	all := map[string]string{}
	e.must(filepath.WalkDir(filepath.Join(e.dir, folder), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || !strings.HasSuffix(path, suffix) {
			return err
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	}))
	return all
}

func (e *edited) has(folder, column, want string) {
	e.Helper()
	var got []string
	for _, text := range e.contents(folder, ".ndjson") {
		for line := range strings.Lines(text) {
			var row map[string]any
			e.must(json.Unmarshal([]byte(line), &row))
			got = append(got, fmt.Sprint(row["id"], "=", row[column]))
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		e.Errorf("column %s in %s is %s, want %s", column, folder, got, want)
	}
}

func (e *edited) apply(flags string, texts ...string) {
	e.Helper()
	e.run(exit.Done, "apply --yes "+flags, texts...)
	e.run(exit.Done, "plan --check "+flags)
}

func (e *edited) addSink() {
	e.replace("sinks: [", `sinks: [{name: copy, files: {format: ndjson, to: "file://`+e.dir+`/copy"}}, `)
}

func TestApplyEditsAndFillsWithoutANode_Slow(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{"raw: {", "raw: {shared: true, "} {
		e := newEdited(t, "raw: {", raw)
		e.stop()
		e.replace("qty: bigint", "qty: double, n: bigint", "name: lake,", "name: lake, from: masked,")
		e.addSink()
		before := fmt.Sprint(e.contents("", ""))
		e.run(exit.Audit, "plan --check", "column qty: bigint -> double", "from was added", "+ sink copy")
		e.run(exit.Refused, "apply --yes --new-rows-only", "omit --new-rows-only")
		if fmt.Sprint(e.contents("", "")) != before {
			t.Error("a plan or a refused apply has changed a file")
		}
		e.apply("", "3 rows rewritten (1 previously rejected)")
		e.has("lake", "email", "1=A 2=B 3=C")
		e.has("lake", "n", "1=7 2=<nil> 3=<nil>")
		e.has("copy", "qty", "1=1 2=2.5 3=3")
		e.apply("", "Nothing to do")
		e.start(e.file)
		e.produce(`{"id":4}`)
		e.until("the next record", func() bool { return e.status().Sinks[1].Covered == 4 })
	}
}

func TestApplyReloadsARunningNode_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t, "name: lake,", "name: lake, from: masked,")
	e.replace(" from: masked,", "")
	e.run(exit.Done, "validate --connect", "from was removed", "; the sink takes no new rows until you run `twgd apply`")
	e.run(exit.Done, "reload", "from was removed; the sink takes no new rows until you run `twgd apply`")
	e.produce(`{"id":4,"email":"d"}`)
	e.until("the block", func() bool { st := e.status(); return st.Sinks[0].State == "blocked" && st.Partitions[0].RawNext == 4 })
	e.run(exit.Done, "status", "a change is pending", "pending: sink lake")
	e.has("lake", "email", "1=A 3=C")
	e.addSink()
	e.apply("", "reload one")
	e.has("lake", "email", "1=a 3=c 4=d")
	e.has("copy", "email", "1=a 3=c 4=d")
	if pending := e.status().Pending; len(pending) > 0 {
		t.Errorf("still pending: %q", pending)
	}
}

func TestAFinishedApplyLeavesNoEventThatAdvisesAnApply_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t, "name: lake,", "name: lake, from: masked,")
	e.replace(" from: masked,", "")
	e.apply("", "reload one")
	status := e.wants(exit.Done, []string{"configuration changed"}, "status", "--all", "-c", e.file)
	if strings.Contains(status, "until you run") {
		t.Errorf("after the apply, the status is\n%s", status)
	}
}

// hold stores what a command stores while it changes the stream. Only an apply has a request.
func (e *edited) hold(command string, request *control.Request) {
	raw, err := objstore.Open(e.Context(), "file://"+e.dir+"/raw", objstore.Options{})
	e.must(err)
	defer raw.Close()
	_, err = control.Store{Bucket: raw, Stream: "orders"}.Update(e.Context(), func(s *control.State) error {
		s.Holder, s.Request = &control.Holder{ID: "other", What: command, Since: time.Now()}, request
		return nil
	})
	e.must(err)
}

func TestAnEditIsShownAsPendingDuringARebuild_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t, "name: lake,", "name: lake, from: masked,")
	e.hold("twgd sink rebuild", nil)
	e.replace(" from: masked,", "")
	e.run(exit.Done, "reload", "from was removed")
	e.run(exit.Done, "status --all", "twgd sink rebuild", "pending: sink lake", "configuration warning")
}

func TestAReloadDuringAnApplyPrintsItsWarningsWithoutLoggingThem_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t, "name: lake,", "name: lake, from: masked,")
	e.hold("twgd apply", new(control.Request))
	e.replace(" from: masked,", "")
	e.run(exit.Done, "reload", "from was removed")
	status := e.wants(exit.Done, []string{"an apply is running", "configuration changed"}, "status", "--all", "-c", e.file)
	if strings.Contains(status, "configuration warning") {
		t.Errorf("during the apply, the status is\n%s", status)
	}
}

func TestStatusNamesARebuildThatHasFailed_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	files := e.contents("lake", ".ndjson")
	for path, text := range files {
		e.must(os.WriteFile(path, []byte(text+`{"id":99}`+"\n"), 0o644))
	}
	e.replace("format: ndjson", "format: arrow")
	e.run(exit.Audit, "sink rebuild orders/lake", "rows that twgd did not write")
	e.until("the warning", func() bool {
		return strings.Contains(e.status().Apply, "a rewrite of sink lake has not finished; `twgd apply` completes it")
	})
	for path, text := range files {
		e.must(os.WriteFile(path, []byte(text), 0o644))
	}
	e.replace("format: arrow", "format: ndjson")
	e.apply("", "a rewrite has not finished")
	e.until("the end of the warning", func() bool { return e.status().Apply == "" })
	e.has("lake", "email", "1=a 3=c")
}

func TestApplyNamesANodeWithAnotherFile_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	other := *e
	other.file += ".new"
	e.must(os.WriteFile(other.file, []byte(e.contents("one.yaml", "")[e.file]), 0o644))
	other.replace("qty: bigint", "qty: double")
	other.run(exit.Refused, "apply --yes", "the files of node one differ in decode")
	e.run(exit.Done, "plan --check")
}

func TestTakingBackAWaitingTypeLeavesNoStep_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.replace("email: text", "email: date", "upper(email)", "1")
	e.run(exit.Done, "reload", "the declaration has no effect until you run `twgd apply`")
	e.run(exit.Refused, "apply --yes", "would not fit date", "--allow-loss")
	e.replace("email: date", "email: text")
	e.run(exit.Done, "reload")
	e.run(exit.Done, "plan --check")
}

func TestApplyLeavesRowsOutsideItsRange_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t, "name: lake,", "name: lake, from: masked,")
	e.replace("upper(email)", "email || '1'")
	e.apply("--new-rows-only")
	e.produce(`{"id":4,"email":"d"}`)
	e.covered(4)
	e.has("lake", "email", "1=A 3=C 4=d1")
	e.run(exit.Done, "plan --check")
	e.replace("'1'", "'2'")
	e.apply("--from 2 --to 3")
	e.has("lake", "email", "1=A 3=c2 4=d1")
	e.run(exit.Done, "audit --values")
	e.run(exit.Done, "plan --check")
}

func TestApplyRepairsWhatAnAuditHasFound_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	for path, text := range e.contents("lake", ".ndjson") {
		e.must(os.WriteFile(path, []byte(strings.Replace(text, `"email":"c"`, `"email":"~"`, 1)), 0o644))
	}
	e.run(exit.Audit, "audit --values")
	e.run(exit.Audit, "audit --strict", "unrepaired: sink lake", " apply -c ")
	e.run(exit.Audit, "audit", "UNREPAIRED DAMAGE", "could not disprove") // it looks less closely, and must not withdraw the finding
	e.run(exit.Audit, "plan --check", "! sink lake", "audit of")
	e.apply("")
	if report := e.wants(exit.Done, nil, "audit", "-c", e.file); strings.Contains(report, "UNREPAIRED") {
		t.Errorf("the finding has outlived its repair:\n%s", report)
	}
	e.has("lake", "email", "1=a 3=c")
}

func TestAuditWorksIfItCannotStoreFindings_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	e.must(os.MkdirAll(filepath.Join(e.dir, "raw/orders/_changes/sinks/lake/findings.json/in-the-way"), 0o755))
	for path := range e.contents("lake", ".ndjson") {
		e.must(os.Remove(path))
	}
	e.run(exit.Audit, "audit --rows", "the findings were not stored")
}

func TestValidateSaysThatAMaskChangesNoSink(t *testing.T) {
	l := newLab(t)
	l.wants(exit.Done, []string{"only in the output of commands"}, "validate", "-c", l.decoding("one", "{format: json, mask: [email]}", ""))
}

func TestApplyAsks_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	e.replace("qty: bigint", "qty: double")
	for _, c := range [][2]string{{"", "1=1 3=3"}, {"no\n", "1=1 3=3"}, {"y\n", "1=1 2=2.5 3=3"}} {
		cmd := standard.root()
		cmd.SetArgs([]string{"apply", "-c", e.file})
		cmd.SetIn(strings.NewReader(c[0]))
		cmd.SetOut(t.Output())
		cmd.SetErr(t.Output())
		if err := cmd.ExecuteContext(t.Context()); (err == nil) != (c[0] == "y\n") {
			t.Errorf("the answer %q gives %v", c[0], err)
		}
		e.has("lake", "qty", c[1])
	}
}
