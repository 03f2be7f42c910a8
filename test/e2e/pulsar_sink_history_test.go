//go:build e2e

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestPulsarSinkBlocksInsteadOfLosingRecords_Long(t *testing.T) {
	b := newPulsarBed(t, usePulsar(t), 0)
	b.retain()
	b.deduplicate()
	in, raw, backup := harness.Dir(t), harness.Dir(t), harness.Dir(t)
	write := func(name, lines string) { harness.Must(t, os.WriteFile(filepath.Join(in, name), []byte(lines), 0o600)) }
	node := func(sink harness.Sink) *harness.Node {
		s := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + raw}, Sinks: []harness.Sink{sink}}
		s.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + in, "shards": 1}}
		return suite.Node(t, "a", s)
	}
	run := func(sink, topic, failure string) {
		t.Helper()
		if code, out := node(b.sink(sink, topic, nil)).Ask("run", "--once"); (code == 0) != (failure == "") || !strings.Contains(out, failure) {
			t.Fatalf("run exits with code %d, want %q: %s", code, failure, out)
		}
	}
	write("a.ndjson", "{\"a\":1}\n")
	run("copy", "orders", "")
	run("copy", "other", "has written to another topic")
	harness.Must(t, os.CopyFS(backup, os.DirFS(raw)))
	write("b.ndjson", "{\"b\":1}\n")
	run("copy", "orders", "")

	raw = backup
	harness.Must(t, os.Remove(filepath.Join(in, "b.ndjson")))
	write("c.ndjson", "{\"c\":1}\n")
	for range 2 { // the second run inherits the new record
		run("copy", "orders", "")
	}
	run("renamed", "orders", "")
	var got string
	for _, m := range b.messages(t, "orders") {
		got += string(m.Payload())
	}
	if want := `{"a":1}{"b":1}{"c":1}{"a":1}{"c":1}`; got != want {
		t.Errorf("the topic has %s, want %s", got, want)
	}

	reloaded := node(b.sink("renamed", "orders", nil)).Start()
	reloaded.WaitUntil("the copy", pulsarPatience, func(s harness.StreamStatus) bool { return s.Complete(3) })
	reloaded.Streams[0].Sinks[0] = b.sink("renamed", "other", nil)
	reloaded.Config()
	reloaded.Hangup()
	reloaded.Says(pulsarPatience, "has written to another topic")

	lost := node(b.sink("lost", "", map[string]any{"topic": "public/none/x", "admin_url": b.server.AdminURL}))
	if code, out := lost.Ask("validate", "--connect"); code == 0 || !strings.Contains(out, "namespace public/none does not exist") {
		t.Errorf("validate exits with code %d: %s", code, out)
	}
	unasked := node(b.sink("unasked", "", map[string]any{"topic": "public/none/{topic}"}))
	if _, out := unasked.Ask("validate", "--connect"); !strings.Contains(out, "ok, but not fully checked\n  not checked: whether the namespace public/none exists") ||
		!strings.Contains(out, "valid configuration, but 1 connection was not fully checked") {
		t.Errorf("without admin_url, validate prints: %s", out)
	}
}

func TestPulsarTopicThatRequiresASchemaShowsARestore_Long(t *testing.T) {
	b := newPulsarBed(t, usePulsar(t), 0)
	b.retain()
	b.admin(http.MethodPost, "namespaces/"+b.namespace+"/schemaValidationEnforced", true, nil)
	b.deduplicate()
	in, raw, backup := harness.Dir(t), harness.Dir(t), harness.Dir(t)
	load := func(name string) {
		t.Helper()
		harness.Must(t, os.WriteFile(filepath.Join(in, name+".ndjson"), []byte(`{"name":"`+name+`"}`+"\n"), 0o600))
		s := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + raw}, Sinks: []harness.Sink{b.sink("copy", "orders", map[string]any{"rows": "typed"})}}
		s.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + in, "shards": 1}}
		if code, out := suite.Node(t, "a", s).Ask("run", "--once"); code != 0 {
			t.Fatalf("run exits with code %d: %s", code, out)
		}
	}
	load("first")
	harness.Must(t, os.CopyFS(backup, os.DirFS(raw)))
	load("second")
	raw = backup
	harness.Must(t, os.Remove(filepath.Join(in, "second.ndjson")))
	load("third")
	var got []string
	for _, m := range b.messages(t, "orders") {
		got = append(got, string(m.Payload()))
	}
	if want := []string{"first", "second", "third"}; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("the topic has %q, want %q", got, want)
	}
}
