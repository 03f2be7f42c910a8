//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// layTable returns a stream with one partition, a table t with this query, and sinks that take it.
func layTable(t *testing.T, query string, sinks ...harness.Sink) *bed {
	return layOn(t, suite.Topic(t, 1, map[string]string{"retention.ms": "-1"}), func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": "infer"}}
		s.Tables = []harness.Table{{Name: "t", SQL: query}}
		for _, k := range sinks {
			k.From = "t"
			s.Sinks = append(s.Sinks, k)
		}
	})
}

func (b *bed) sendValue(value string) {
	b.Send(harness.Record{Key: []byte("ann@secret.example"), Value: []byte(value), Timestamp: march(0).UnixMilli(),
		Headers: []harness.Header{{Key: "user", Value: []byte("secret")}}})
}

func TestEverySinkCountsTheMisfitsThatItsQueryReads_Long(t *testing.T) {
	t.Parallel()
	sinks := []harness.Sink{basketsInPostgres(t, "").Sink, basketsInParquet(t, "").Sink, basketsInKafka(t, "").Sink}
	b := layTable(t, "select id, zip from s where level >= 0", sinks...)
	b.sendValue(`{"id":1,"zip":10115,"level":0,"unused":1}`)
	b.node.Start()
	b.committed()
	b.sendValue(`{"id":2,"zip":"01067","level":0,"unused":"x"}`)
	b.sendValue(`{"id":3,"zip":10117,"level":0.0003333333333333333}`)
	b.committed()
	b.node.WaitUntil("two misfits in each sink", sourcePatience, func(harness.StreamStatus) bool { return b.node.Metric("twg_sink_misfit_values") == 6 })
	_, status := b.node.Ask("status")
	b.stop() // stores the latest counts, which the audit reads for Kafka
	code, report := b.node.Audit("--values", "--strict")
	for _, k := range sinks {
		for _, field := range []string{"zip", "level"} {
			if want := fmt.Sprintf("%s: misfits in field %s of topic %s: 1, read as null by a query", k.Name, field, b.topic.Name); !strings.Contains(status, want) {
				t.Errorf("no %q in the status:\n%s", want, status)
			}
		}
		others := func(f harness.AuditFinding) bool { return f.Kind != "misfit" || f.Sink != k.Name }
		if found := slices.DeleteFunc(slices.Clone(report.Findings), others); code != 3 || len(found) != 2 {
			t.Errorf("the strict audit exits with code %d, and has these misfits for sink %s: %+v", code, k.Name, found)
		}
	}
	if log := b.node.Log(); strings.Contains(status+log, "stored in _extra") || strings.Count(log, "a query has read them as null") != 6 {
		t.Errorf("the status or the log is wrong:\n%s\n%s", status, log)
	}
}

func TestKafkaSinkWithholdsKeyAndHeaders_Long(t *testing.T) {
	t.Parallel()
	k := basketsInKafka(t, "")
	k.Other["kafka"].(map[string]any)["metadata"] = "key"
	b := layTable(t, "select md5(email) as email, e from s, unnest(json_elements(items)) as e", k.Sink)
	b.sendValue(`{"email":"ann@secret.example","items":[1,2]}`)
	b.node.Start()
	b.committed()
	rows := k.readers[0]()
	for i, text := range rows {
		var row struct {
			Key     *string
			Headers []string
			E       int
		}
		harness.Must(t, json.Unmarshal(text, &row))
		if row.Key != nil || row.E != i+1 || !slices.Equal(row.Headers, []string{"_twg_index", "_twg_record_id"}) || strings.Contains(string(text), "secret") {
			t.Errorf("message %d is %s", i, text)
		}
	}
	if len(rows) != 2 {
		t.Errorf("got %d messages, want 2", len(rows))
	}
}

// The second record stays within its budget, and takes minutes because the pattern has many states.
func TestSlowRecordIsNamedAndDelaysNoStop_Long(t *testing.T) {
	t.Parallel()
	const query = "select substr(note, n) ~ '(?:a?){900}b' as v from s, unnest(json_elements(items)) with ordinality as e(v, n)"
	b := layTable(t, query, basketsInPostgres(t, "").Sink)
	b.sendValue(`{"note":"a","items":[0]}`)
	b.sendValue(fmt.Sprintf(`{"note":"%s","items":[%s0]}`, strings.Repeat("a", 15_000), strings.Repeat("0,", 5000)))
	b.sendValue(`{"note":"a","items":[0]}`)
	b.node.Start()
	want := "table t is still computing offset 1 of " + b.topic.Name + "/0"
	named := func(s harness.StreamStatus) bool {
		return len(s.Sinks) == 1 && s.Sinks[0].State == "behind" && s.Sinks[0].LastError == want
	}
	b.node.WaitUntil("the record in the status", sourcePatience, named)
	if _, status := b.node.Ask("status"); !strings.Contains(status, want+" (for ") {
		t.Errorf("the status is:\n%s", status)
	}
	b.stop()
	b.node.Start()
	b.node.WaitUntil("the record in the status again", sourcePatience, named)
	b.node.Streams[0].Tables[0].SQL = strings.Replace(query, "(?:a?){900}", "^", 1)
	b.node.Config()
	if code, out := b.node.Ask("reload"); code != 0 {
		t.Fatalf("reload exits with code %d:\n%s", code, out)
	}
	b.node.WaitUntil("the record in the status, under its recorded plan", sourcePatience, named)
	if code, out := b.node.Ask("sink", "rebuild", "s/db"); code != 0 {
		t.Fatalf("the rebuild exits with code %d:\n%s", code, out)
	}
	b.committed()
	b.auditsClean()
	b.stop()
	if log := b.node.Log(); strings.Count(log, "a slow query was interrupted") != 3 || strings.Contains(log, "sink unavailable") {
		t.Errorf("the stop, the reload and the rebuild must each interrupt the query:\n%s", log)
	}
}
