package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

func TestStatusAndTopShowMisfitsAndEscapeFieldNames(t *testing.T) {
	const field = "a\x1b[2J\nforged"
	st := &node.Overview{Status: node.Status{Streams: []pipeline.Status{{Name: "orders", Verdict: pipeline.Verdict{Text: field},
		Sinks: []pipeline.SinkStatus{{Name: "db", LastError: "column " + field, LeftOut: []string{field},
			Misfits: []pipeline.MisfitStatus{{Topic: "t", Field: field, Values: 2606, Outcome: "extra"}}}}}}}}
	happened := []events.Event{{Text: "new columns", About: map[string]string{"columns": field}}}
	var status strings.Builder
	if err := new(statusReport).write(&status, st, happened); err != nil {
		t.Fatal(err)
	}
	top := (&topView{st: st, was: new(history.History), happened: happened, width: 200}).lines()
	for _, got := range []string{status.String(), strings.Join(top, "\n")} {
		for _, want := range []string{`db: misfits in field "a\x1b[2J\nforged" of topic t: 2606, stored in _extra`, "twgd apply", `new columns: a\x1b[2J\nforged`} {
			if !strings.Contains(got, want) {
				t.Errorf("no %s in\n%s", want, got)
			}
		}
		if strings.Contains(got, "\x1b[2J") || strings.Contains(got, "\nforged") {
			t.Errorf("control characters in %q", got)
		}
	}
}

func TestMisfitsWithoutRawAreNotCalledStored(t *testing.T) {
	got := misfitLines(&pipeline.Status{Sole: true, Sinks: []pipeline.SinkStatus{{Name: "db",
		Misfits: []pipeline.MisfitStatus{{Field: "paid", Values: 2, Outcome: "dropped"}}}}})
	if want := "db: misfits in field paid: 2, not stored"; len(got) != 1 || got[0] != want {
		t.Errorf("got %q, want only %q", got, want)
	}
}

func TestMisfitsOfADerivedTableSuggestARebuild(t *testing.T) {
	misfits := []pipeline.MisfitStatus{{Field: "qty", Values: 2, Outcome: "extra"}}
	got := strings.Join(misfitLines(&pipeline.Status{Name: "orders", Tables: []tables.Status{{Name: "t", Sinks: []string{"items"}}},
		Sinks: []pipeline.SinkStatus{{Name: "db", Misfits: misfits}, {Name: "items", Misfits: misfits}}}), "\n")
	if !strings.Contains(got, "type: twgd sink rebuild -c FILE orders/items") || !strings.Contains(got, "table: twgd sink rebuild -c FILE orders/db") {
		t.Errorf("got %q, want the query as the cause for the sink items only", got)
	}
}

func TestErrorsAreEscaped(t *testing.T) {
	var out strings.Builder
	if report(&out, errors.New("field a\x1b[2J")); out.String() != "twgd: field a\\x1b[2J\n" {
		t.Errorf("printed %q", out.String())
	}
}

func TestMisfitsOfARunningNode_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.decoding("one", "{format: json, others: infer}", "")
	l.edited(file, "roll:", "rows: typed, roll:")
	l.start(file)
	l.produce(`{"paid": true, "a\u001b[2J\nforged": 1}`)
	l.covered(1)
	l.produce(`{"paid": "later"}`, `{"paid": "never"}`)
	l.until("the metric counts both values", func() bool {
		_, metrics := l.get("/metrics")
		return strings.Contains(metrics, `twg_sink_misfit_values{field="paid",outcome="extra",sink="lake",stream="orders",topic="orders"} 2`+"\n")
	})
	l.wants(exit.Done, []string{"lake: misfits in field paid of topic orders: 2, stored in _extra"}, "status", "-c", file)
	for _, command := range [][]string{{"status"}, {"columns", "show"}, {"validate", "--connect"}} {
		if out := l.wants(exit.Done, []string{"forged"}, append(command, "-c", file)...); strings.Contains(out, "\x1b") || strings.Contains(out, "\nforged") {
			t.Errorf("twgd %s prints control characters: %q", command, out)
		}
	}
	l.edited(file, "others: infer", "others: infer, columns: {paid: text}")
	l.wants(exit.Done, []string{"warning: stream orders: ", "twgd apply"}, "reload", "-c", file)
}

func TestMisfitsInOneOfSeveralTopicsSuggestARetypeOfThatTopic(t *testing.T) {
	lines := misfitLines(&pipeline.Status{Name: "shop", Topics: map[string]int{"users": 1, "items": 1},
		Sinks: []pipeline.SinkStatus{{Name: "db", Misfits: []pipeline.MisfitStatus{{Topic: "users", Field: "zip", Values: 2, Outcome: "extra"}}}}})
	const want = "to change a column's type in one topic, take its TYPE from `twgd audit --values`: twgd columns retype -c FILE --stream shop --topic users --column zip --type TYPE"
	if got := lines[len(lines)-1]; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
