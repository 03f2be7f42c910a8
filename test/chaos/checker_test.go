//go:build linux && e2e

package chaos

import (
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var (
	//go:embed model.py
	modelScript string
	//go:embed tables.py
	tablesScript string
	//go:embed restored.py
	restoredScript string
	//go:embed readers.py
	readersScript string
	//go:embed serve.py
	serveScript string
)

// checker is the Python process that compares sinks with the journal. It answers one line of JSON
// with another.
type checker struct {
	mu  sync.Mutex
	in  *json.Encoder
	out *json.Decoder
}

// check asks the checker to compare one sink. It always looks for doubled, changed and erased rows.
type check struct {
	Stream string `json:"stream"`
	Sink   string `json:"sink"` // "raw" is the raw store
	// Due is a time: the sink must have all records that were acknowledged before it.
	Due float64 `json:"due"`
	// Claim is the status that made them due. The check is skipped if an earlier one covered these records.
	Claim string `json:"claim"`
	// Final reads every file again, and also compares the sink with raw or with the source table.
	Final bool `json:"final"`
	// Erasable lists keys that get no more records. The result has those whose records are all in raw.
	Erasable []string `json:"erasable"`
	// Restored selects the model in restored.py, in which all acknowledged records are due.
	Restored bool `json:"restored"`
}

type result struct {
	Error    string // why the sink could not be read
	Skipped  bool
	Findings []finding
	Erasable []string
	Pending  []finding // with Restored: differences that a sink may have while it catches up

	Records, Erased int // in the journal
	Repeats         int // records that were sent again
	Rows, Copies    int // in the sink; Copies counts the repeats there
}

func (s *soak) startChecker() *checker {
	client, err := servers.PulsarPythonPath(s.t.Context())
	harness.Must(s.t, err)
	deltalake, err := servers.DeltaPythonPath(s.t.Context())
	harness.Must(s.t, err)
	setup, err := json.Marshal(object{"pulsar": s.bed.pulsar.URL, "pulsar_client": client, "journal": s.journal.records.Name(), "streams": s.streams, "dsn": s.bed.dsn,
		"brokers": s.bed.kafka.Brokers(), "endpoint": s.bed.s3.Endpoint(), "bucket": s.bed.bucket, "source_dsn": s.bed.sourceDSN, "deltalake": deltalake})
	harness.Must(s.t, err)
	cmd, err := s.bed.iceberg.PythonCommand(s.t.Context(), modelScript+tablesScript+restoredScript+readersScript+serveScript, string(setup))
	harness.Must(s.t, err)
	log, err := os.Create(filepath.Join(s.dir, "checker.log"))
	harness.Must(s.t, err)
	defer log.Close()
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	harness.Must(s.t, err)
	out, err := cmd.StdoutPipe()
	harness.Must(s.t, err)
	child, err := servers.Spawn(cmd, syscall.SIGKILL)
	harness.Must(s.t, err)
	s.t.Cleanup(func() { child.Wait(patience) }) // the end of the test's context kills it
	return &checker{in: json.NewEncoder(in), out: json.NewDecoder(out)}
}

// check runs a check and reports its findings.
func (s *soak) check(c check) (r result) {
	s.checker.mu.Lock()
	defer s.checker.mu.Unlock()
	err := s.checker.in.Encode(c)
	if err == nil {
		err = s.checker.out.Decode(&r)
	}
	if err != nil {
		s.abort()
		s.t.Fatalf("the checker has failed, see checker.log: %v", err)
	}
	where := c.Stream + "/" + c.Sink
	if r.Error != "" {
		s.journal.logf("the checker could not read %s: %.300s", where, r.Error)
	}
	for _, f := range r.Findings {
		f.Where = where
		s.report(f)
	}
	return r
}
