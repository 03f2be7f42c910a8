//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

// markers.zip has what a release stores about its tables besides their rows. Only a recording looks at the stored objects.
// The checks use commands and independent readers, so that they stay valid if a later release stores the same facts differently.

// markerCase is one deployment in markers.zip. It has a topic and a file in testdata/markers, both of its name.
type markerCase struct {
	name   string
	record func(*markers)
	// check continues the deployment up to the offset continueTo, and returns the rows that its sinks must then have.
	check func(*markers) []expectation
}

var markerCases = []markerCase{
	{"times", (*markers).recordTimes, (*markers).checkTimes},
	{"floors", (*markers).recordFloors, (*markers).checkFloors},
	{"masks", (*markers).recordMasks, (*markers).checkMasks},
	{"gaps", (*markers).recordGaps, (*markers).checkGaps},
	{"overtaken", (*markers).recordOvertaken, (*markers).checkOvertaken},
	{"verdict", (*markers).recordVerdict, (*markers).checkVerdict},
	{"without_raw", (*markers).recordWithoutRaw, (*markers).checkWithoutRaw},
}

// markers is the deployment of one markerCase.
type markers struct {
	*warehouse
	topic string
}

// startCase returns a deployment that shares the servers and the state folder of w, but has its own node.
func (w *warehouse) startCase(t *testing.T, name string) *markers {
	dir := t.TempDir()
	d := &deployment{T: t, program: w.program, state: w.state, config: filepath.Join(dir, "twgd.yaml"), log: filepath.Join(dir, "log"), env: maps.Clone(w.env)}
	writeFile(t, d.config, readFile(t, "testdata/markers", name+".yaml"))
	maps.Copy(d.env, w.s3.Env())
	d.reserve("HTTP")
	t.Cleanup(d.kill)
	return &markers{w.warehouseOf(d), name}
}

// recordMarkers generates markers.zip.
func recordMarkers(t *testing.T, release string) {
	w := startServices(t).warehouseOf(deploy(t, harness.Dir(t)))
	admin := kadm.NewClient(w.client())
	defer admin.Close()
	for _, c := range markerCases {
		_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, c.name)
		harness.Must(t, err)
		t.Run(c.name, func(t *testing.T) { c.record(w.startCase(t, c.name)) })
	}
	if !t.Failed() {
		w.saveWarehouse()
		w.pack(filepath.Join(release, "markers.zip"))
	}
}

// continueMarkers checks all cases at once, because `twgd wait` spends seconds idle. Unlike t.Parallel, that takes no slot from other tests.
func (s *services) continueMarkers(t *testing.T, release string) {
	w := s.warehouseOf(unpackArchive(t, filepath.Join(release, "markers.zip")))
	w.restoreWarehouse()
	expectations := make([][]expectation, len(markerCases))
	var running sync.WaitGroup
	for i, c := range markerCases {
		running.Go(func() {
			t.Run(c.name, func(t *testing.T) { expectations[i] = c.check(w.startCase(t, c.name)) })
		})
	}
	running.Wait()
	w.compareSinks(slices.Concat(expectations...)...)
}

// span is a half-open range of offsets.
type span struct{ From, To int }

func (s span) contains(offset int) bool { return s.From <= offset && offset < s.To }

// oldRecords have timestamps of 1981. Depending on the case, retention has deleted their rows, or has deleted them from raw.
var oldRecords = span{0, expiredTo}

const customerColumns = "__kafka_offset id name email qty"

// customer is the content of a record, or of a row.
type customer struct {
	offset           int
	name, email, qty string
}

func customerAt(offset int) customer {
	return customer{offset, fmt.Sprint("Zoë ", offset), fmt.Sprintf("person-%d@example.com", offset), fmt.Sprint(offset)}
}

// customerRows returns the rows of the offsets below continueTo that are not absent, as replicas.py prints them. edit may be nil.
func customerRows(edit func(*customer), absent ...span) (rows []string) {
	for offset := range continueTo {
		if slices.ContainsFunc(absent, func(s span) bool { return s.contains(offset) }) {
			continue
		}
		c := customerAt(offset)
		if edit != nil {
			edit(&c)
		}
		rows = append(rows, fmt.Sprintf("%d %d %s %s %s", offset, firstID+offset, c.name, c.email, c.qty))
	}
	return rows
}

// produce adds the offsets [from, to) to the topic.
func (m *markers) produce(from, to int) {
	client := m.client(kgo.ManualFlushing()) // one batch, so that raw stores it in one segment
	defer client.Close()
	var result kgo.FirstErrPromise
	for offset := from; offset < to; offset++ {
		c := customerAt(offset)
		value := fmt.Appendf(nil, `{"id":%d,"name":%q,"email":%q,"qty":%s}`, firstID+offset, c.name, c.email, c.qty)
		timestamp := timeAt(offset)
		if oldRecords.contains(offset) {
			timestamp = time.Date(1981, time.March, 1, 9, 30, offset, 0, time.UTC)
		}
		client.Produce(m.Context(), &kgo.Record{Topic: m.topic, Value: value, Timestamp: timestamp}, result.Promise())
	}
	harness.Must(m, client.Flush(m.Context()))
	harness.Must(m, result.Err())
}

// load produces the offsets [from, to), and writes them to all sinks.
func (m *markers) load(from, to int) {
	m.Helper()
	m.produce(from, to)
	m.twgd("run --once")
}

// lose produces some offsets, and deletes them from the topic before twgd has read them.
func (m *markers) lose(lost span) {
	m.produce(lost.From, lost.To)
	admin := kadm.NewClient(m.client())
	defer admin.Close()
	var before kadm.Offsets
	before.AddOffset(m.topic, 0, int64(lost.To), -1)
	deleted, err := admin.DeleteRecords(m.Context(), before)
	harness.Must(m, err)
	harness.Must(m, deleted.Error())
}

// firstInRaw returns the first offset that the raw store of a stream still has.
func (m *markers) firstInRaw(stream string) int {
	m.Helper()
	var partitions []struct{ Genesis int }
	harness.Must(m, json.Unmarshal(m.twgd("raw ls --stream "+stream), &partitions))
	if len(partitions) == 0 {
		return 0
	}
	return partitions[0].Genesis
}

// expectStored ends a recording unless the state folder has exactly n files that match a pattern.
func (m *markers) expectStored(n int, pattern string) {
	m.Helper()
	if files := m.glob(pattern); len(files) != n {
		m.Fatalf("the fixture has %q for %s, want %d files", files, pattern, n)
	}
}

// expectExit runs a command that must exit with a code, and returns its output as JSON.
func (m *markers) expectExit(want int, args string) []byte {
	m.Helper()
	code, stdout, stderr := m.try(args + " -o json")
	if code != want {
		m.Fatalf("twgd %s: exit code %d, want %d\n%s%s", args, code, want, stdout, stderr)
	}
	return stdout
}

// audit compares all values of all streams, and expects an exit code.
func (m *markers) audit(code int, flags string) (reports []harness.AuditReport) {
	m.Helper()
	harness.Must(m, json.Unmarshal(m.expectExit(code, "audit --rows --values --full "+flags), &reports))
	if len(reports) == 0 {
		m.Fatal("the audit has no report")
	}
	return reports
}

// expectPending checks which sinks need a step of `twgd apply`, each given as stream/sink. It ignores the steps that
// note the new location of a directory, because the fixture was recorded in another folder.
func (m *markers) expectPending(want ...string) {
	m.Helper()
	var plan struct {
		Streams []struct {
			Stream string
			Steps  []struct{ Kind, Sink string }
		}
	}
	printed := m.twgd("plan --allow-loss")
	harness.Must(m, json.Unmarshal(printed, &plan))
	var got []string
	for _, stream := range plan.Streams {
		for _, step := range stream.Steps {
			if step.Kind != "relocate" {
				got = append(got, stream.Stream+"/"+step.Sink)
			}
		}
	}
	if len(plan.Streams) == 0 || !slices.Equal(slices.Compact(got), want) {
		m.Errorf("the plan has steps for %q, want %q\n%s", got, want, printed)
	}
}

// longAgo precedes all completeness times, whatever the date of the recording and of the check.
const longAgo = "2000-01-01"

// expectComplete checks that `twgd wait` knows some time through which a sink is complete, and returns that time.
func (m *markers) expectComplete(sink string) time.Time {
	m.Helper()
	var result struct {
		Through time.Time `json:"complete_through"`
	}
	harness.Must(m, json.Unmarshal(m.twgd("wait "+sink+" --through "+longAgo+" --timeout 1m"), &result))
	return result.Through
}

// expectIncomplete checks that `twgd wait` knows no such time.
func (m *markers) expectIncomplete(sink string) {
	m.Helper()
	m.expectExit(3, "wait "+sink+" --through "+longAgo+" --timeout 0s")
}
