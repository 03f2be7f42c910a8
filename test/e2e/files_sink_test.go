//go:build e2e

package e2e

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed files_sink.py
var filesSinkScript string

var fileFormats = []string{"arrow", "avro", "ndjson"}

// filesSinkBed is a stream of Avro values with a files sink for each format.
type filesSinkBed struct {
	*bed
	out   string
	every bool // the values also have maps, local timestamps and NaN, which not every query engine reads
}

// layFilesSinks returns the bed, and n records that have not been sent.
func layFilesSinks(t *testing.T, n int, every bool, edit func(s *harness.Stream, format string, options map[string]any)) (f *filesSinkBed, records []harness.Record) {
	f = &filesSinkBed{out: harness.Dir(t), every: every}
	f.bed = lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "avro", "schema": "file://" + f.out + "/order.avsc"}}
		s.Quarantine = map[string]any{"to": "file://" + harness.Dir(t)}
		for _, format := range fileFormats {
			options := map[string]any{"to": "file://" + filepath.Join(f.out, format), "format": format, "roll": map[string]any{"age": "1s"}}
			s.Sinks = append(s.Sinks, harness.Sink{Name: format, MaxRecord: "4KiB", Other: map[string]any{"files": options}})
			if edit != nil {
				edit(s, format, options)
			}
		}
	})
	f.python(map[string]any{"function": "produce", "n": n, "every": every}, &records)
	return f, records
}

func (f *filesSinkBed) python(args map[string]any, out any) {
	f.Helper()
	args["folder"] = f.out
	harness.Must(f, servers.PythonJSON(f.Context(), filesSinkScript, args, out))
}

// holds checks with pyarrow, fastavro and Python's json that the files have the first n records, except some.
func (f *filesSinkBed) holds(n int, absent ...int) {
	f.Helper()
	var wrong []string
	if f.python(map[string]any{"function": "compare", "formats": fileFormats, "n": n, "every": f.every, "absent": append(absent, -1)}, &wrong); len(wrong) > 0 {
		f.Fatal(strings.Join(wrong, "\n"))
	}
}

func exitsWith(t testing.TB, n *harness.Node, code int, want string, args ...string) {
	t.Helper()
	if got, printed := n.Ask(args...); got != code || !strings.Contains(printed, want) {
		t.Fatalf("twgd %q exits with code %d and prints %s\nwant %d and %s", args, got, printed, code, want)
	}
}

func TestFilesSinkIsReadByOthers(t *testing.T) {
	t.Parallel()
	const n = 60
	f, records := layFilesSinks(t, n, true, nil)
	records[5].Value = make([]byte, 5000)
	f.Send(records...)
	f.node.Start()
	f.complete(n)
	f.holds(n, 5)
	if _, report := f.node.Audit(); fmt.Sprint(report.LeftOut("oversize")) != "map[arrow:1 avro:1 ndjson:1]" {
		t.Errorf("rejected as oversized: %v", report.LeftOut("oversize"))
	}
	exitsWith(t, f.node, 0, fmt.Sprintf("%d rows compared with raw, 0 differences", 3*(n-1)), "audit", "--rows", "--values")
}

func TestFilesSinkWithEnginesAndCommands_Long(t *testing.T) {
	t.Parallel()
	const n = 200
	f, records := layFilesSinks(t, n, false, nil)
	f.Send(records...)
	f.node.Start()
	f.complete(n)
	var engines map[string][2]int
	f.python(map[string]any{"function": "engines"}, &engines)
	for name, got := range engines {
		if want := [2]int{n, -n * (n - 1) / 2}; got != want || len(engines) != 7 {
			t.Errorf("%s reads the count and sum %v, want %v", name, got, want)
		}
	}

	for _, format := range fileFormats {
		paths, err := filepath.Glob(filepath.Join(f.out, format, "s/*/*/*."+format))
		harness.Must(t, err)
		if format != "avro" { // which is compressed
			body, err := os.ReadFile(paths[0])
			harness.Must(t, err)
			harness.Must(t, os.WriteFile(paths[0], []byte(strings.Replace(string(body), "Köln", "Bonn!", 1)), 0o644))
			if code, printed := f.node.Ask("audit", "--values"); code == 0 || !strings.Contains(printed, "Bonn!") {
				t.Errorf("%s: after a change, audit exits with code %d: %s", format, code, printed)
			}
		}
		exitsWith(t, f.node, 0, "", "sink", "rebuild", "s/"+format)
	}
	exitsWith(t, f.node, 0, fmt.Sprintf("%d rows compared with raw, 0 differences", 3*n), "audit", "--rows", "--values", "--strict")
	f.holds(n)

	again := harness.Dir(t)
	for _, format := range fileFormats {
		s := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}}
		s.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + filepath.Join(f.out, format), "settle": "0s"}}
		s.Sinks = []harness.Sink{{Name: "again", Other: map[string]any{"files": map[string]any{"to": "file://" + filepath.Join(again, format), "format": "ndjson"}}}}
		reader := suite.Node(t, format, s)
		exitsWith(t, reader, 0, "", "run", "--once")
		exitsWith(t, reader, 0, fmt.Sprintf("%d rows compared with raw, 0 differences", n), "audit", "--values")
		if _, printed := reader.Ask("raw", "cat", "--decode"); strings.Count(printed, `"small":`) != n || !strings.Contains(printed, `"small":-199,`) {
			t.Errorf("the files source reads %s as %.2000s", format, printed)
		}
	}

	exitsWith(t, f.node, 0, "", "forget", "--key", "key-7", "--yes")
	f.holds(n, 7)
}

func TestFilesSinkAfterKillsAndASuspendedNode_Long(t *testing.T) {
	t.Parallel()
	const n, step = 6000, 1000
	raw := suite.Bucket(t, "raw")
	f, records := layFilesSinks(t, n, true, func(s *harness.Stream, format string, options map[string]any) {
		s.Source.Kafka.Session = harness.Session()
		s.Raw = harness.Raw{To: raw, Flush: harness.Flush{Age: "200ms"}}
		options["shared"], options["roll"] = true, map[string]any{"age": "1s", "rows": 150}
		options["compression"] = map[string]string{"arrow": "zstd", "avro": "snappy", "ndjson": "gzip"}[format]
	})
	nodes := []*harness.Node{f.node, suite.Node(t, "b", f.stream), suite.Node(t, "c", f.stream)}
	harness.Gather(t, nodes)
	for _, node := range nodes {
		node.Start()
	}
	stored := func(want int) {
		harness.Await(t, fmt.Sprint(want, " records in raw"), 3*time.Minute, func() (string, bool) {
			var sum int64
			for _, end := range suite.RawEnds(t, raw, f.topic) {
				sum += end
			}
			return fmt.Sprint(sum), sum >= int64(want)
		})
	}
	for round, node := range append(nodes, nodes...) {
		f.Send(records[round*step : round*step+step/2]...)
		stored(round*step + 1)
		if round%2 == 0 {
			node.Kill()
			f.Send(records[round*step+step/2 : (round+1)*step]...)
			node.Start()
			continue
		}
		node.Pause()
		f.Send(records[round*step+step/2 : (round+1)*step]...)
		stored((round + 1) * step) // by the other nodes
		node.Continue()
	}
	stored(n)
	harness.Await(t, "all rows", 5*time.Minute, func() (string, bool) {
		code, printed := f.node.Ask("audit", "--rows", "--values")
		return printed, code == 0 && strings.Contains(printed, fmt.Sprintf("%d rows compared with raw, 0 differences", 3*n))
	})
	f.holds(n)
}
