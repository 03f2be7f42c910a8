package simulation

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/cluster/rpc/rpctest"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/cli"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
)

// A history is the life of one table, without a cluster: a seed draws loads, retention, erasures, accidents and repairs,
// one after the other. Histories are cheap, so they reach combinations that take many steps.

var historiesFlag = flag.Int("histories", 0, "the number of histories that TestHistories runs; by default 1000, or 20 with -short")

const (
	allHistories   = 1000
	shortHistories = 20
)

func TestHistories(t *testing.T) {
	t.Parallel()
	count := cmp.Or(*historiesFlag, allHistories)
	if testing.Short() {
		count = cmp.Or(*historiesFlag, shortHistories)
	}
	r := simulate(t, must(os.Executable()), scenario{Seed: *seedFlag, Histories: count})
	if r.Violation != nil {
		t.Fatal(r.report())
	}
	t.Logf("%d histories with %d actions and %d records took %.1f CPU-seconds", count, r.Actions, r.Records, r.cpu.Seconds())
}

// history is the state of one history. Only one goroutine uses it.
type history struct {
	*rand.Rand
	rowModel
	seed    uint64
	derived bool // the table takes the rows of a query from the start
	table   table

	program *cli.Program
	file    string // the configuration
	config  *nodeconfig.Config
	host    *rpctest.Host
	store   *store
	reader  *reader

	notes, nodeLogs *journal
	finish          func(*violation) // does not return

	requests  []selection       // all erasures so far
	backups   []backup          // the oldest first
	backfills map[string][]byte // the files of another program, by key
	accidents int
	runs      int

	valuesFailed    bool // the last audit of values has findings
	findingOutdated bool // a backup has replaced the table since then

	auditFailed     bool // the last audit of either kind has findings
	repairUnaudited bool // a backup has replaced the table since then
}

// runHistories does not return. It counts each action in ticks, to show that the clock has not stopped.
func runHistories(j job, ticks *atomic.Int64, finish func(result)) {
	var total result
	program := historyProgram()
	for seed := j.Scenario.Seed; seed < j.Scenario.Seed+uint64(j.Scenario.Histories); seed++ {
		h := newHistory(j, program, seed)
		h.finish = func(v *violation) {
			total.Violation = v
			finish(total)
		}
		for _, a := range h.drawActions() {
			h.note("--- %s", a.name)
			a.run(h)
			h.verify()
			total.Actions++
			ticks.Add(1)
		}
		total.Records += len(h.accounts)
		h.flush()
	}
	finish(total)
}

func newHistory(j job, program *cli.Program, seed uint64) *history {
	h := &history{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, program: program, file: filepath.Join(j.Disks, "twgd.yaml"),
		host: rpctest.New().Host(historyHost), backfills: map[string][]byte{}}
	h.notes = newJournal(filepath.Join(j.Reports, historyFile))
	h.nodeLogs = newJournal(filepath.Join(j.Reports, nodesFile))
	h.store = newStore(newJournal(filepath.Join(j.Reports, storeFile)), seed, latency{})
	h.reader = newReader(h.store, nil)
	h.reader.onlyRows = true
	h.table = table{Stream: orders, Sink: "lake", Format: []format{parquet, delta}[h.IntN(2)]}
	h.derived = h.oneIn(2)
	h.note("history %d: %s, with a query: %v", seed, h.table.Format, h.derived)
	h.configure()
	return h
}

func (h *history) oneIn(n int) bool { return h.IntN(n) == 0 }

// historyHost names the only host, and the directory by which commands find its socket.
const historyHost = "node"

// rawRetention is the raw.retain of all histories.
const rawRetention = 24 * time.Hour

// configure writes and loads the configuration.
func (h *history) configure() {
	var query, tables, from, options string
	switch {
	case h.mask != noMask && h.derived:
		query = "select id, person, " + maskSQL + " as email, qty from orders"
	case h.mask != noMask:
		query = "select * replace (" + maskSQL + " as email) from orders"
	case h.derived:
		query = "select id, person, email, qty from orders"
	}
	if query != "" {
		tables = fmt.Sprintf("tables: [{name: shaped, sql: %q}]", query)
		from = "from: shaped, "
	}
	if h.table.Format == parquet {
		options = ", rows: typed"
	}
	if h.retain > 0 {
		options += fmt.Sprintf(", retain: %.0fh", h.retain.Hours())
	}
	text := fmt.Sprintf(`version: 2
node: {id: job, data_dir: %q}
streams:
  - name: orders
    source: {ledger: {}}
    raw: {to: "s3://bucket/raw", retain: %.0fh, fold: 1h, compression: snappy}
    quarantine: {to: "s3://bucket/quarantine"}
    decode: {value: {format: json, columns: {id: bigint, person: text, email: text, qty: bigint}}}
    %s
    sinks: [{name: lake, %s%s: {%s, compression: snappy%s}}]
`, filepath.Join(filepath.Dir(h.file), historyHost, "disk"), rawRetention.Hours(), tables, from, h.table.Format, h.table.Destination(), options)
	check(os.WriteFile(h.file, []byte(text), 0o644))
	h.config = must(nodeconfig.Load(h.program.Format, h.file, nodeconfig.Peer{}))
}

// newProcess returns one whose source has the records that were sent so far.
func (h *history) newProcess(name string) *process {
	p := newProcess(name, h.host, h.store, nil)
	p.ctx = context.WithValue(p.ctx, logsKey{}, h.logs)
	return p
}

// runOnce runs the stream as `twgd run --once` does. It leaves out the rest of a node, which would take a quarter of the time.
func (h *history) runOnce(p *process) (erasureOpen bool, _ error) {
	log := slog.New(slog.NewTextHandler(processLog{p, h.nodeLogs}, nil))
	h.runs++
	instance := fmt.Sprintf("%016x", h.runs)
	leases := lease.NewLocal(lease.Options{Holder: instance, Log: log})
	stream := pipeline.New(&h.config.Streams[0], pipeline.Options{Node: "job", Instance: instance, Ordinal: -1, Grace: terminationGrace,
		Ingest: true, Recover: true, Once: true, Leases: leases, Metrics: historyMetrics, Log: log})
	var running sync.WaitGroup
	var runErr error
	running.Go(func() { leases.Run(p.ctx) })
	running.Go(func() { runErr = stream.Run(p.ctx) })
	progress, err := stream.AwaitLoad(p.ctx, func(pipeline.LoadProgress) {})
	p.terminate()
	running.Wait()
	p.kill()
	err = errors.Join(err, runErr)
	if progress.MaintenanceError != "" {
		err = errors.Join(err, errors.New(progress.MaintenanceError))
	}
	h.note("$ twgd run --once\nerror: %v; an erasure is open: %v", err, progress.ErasureOpen)
	return progress.ErasureOpen, err
}

var historyMetrics = pipeline.NewMetrics(prometheus.NewRegistry())

// command runs a command in a process, and returns its exit code.
func (h *history) command(p *process, line string) int {
	defer p.kill()
	var out terminal
	code := h.program.Execute(p.ctx, append(strings.Fields(line), "-c", h.file), strings.NewReader(""), &out, &out)
	h.note("$ twgd %s\n%sexit code %d", line, &out.text, code)
	return code
}

func (h *history) twgd(line string) int { return h.command(h.newProcess("command"), line) }

// withRaw calls f with the stream's raw store.
func (h *history) withRaw(f func(context.Context, *pipeline.RawReader)) {
	p := h.newProcess("model")
	defer p.kill()
	raw := must(pipeline.OpenRaw(p.ctx, &h.config.Streams[0]))
	f(p.ctx, raw)
	check(raw.Close())
}

// rawStarts also checks that retention has deleted no young record.
func (h *history) rawStarts() (starts rawStarts) {
	h.withRaw(func(ctx context.Context, raw *pipeline.RawReader) {
		for number := range starts {
			head, err := raw.Raw.Head(ctx, historyPartition(number))
			if !errors.Is(err, sinks.ErrNoChain) { // as before the first load
				check(err)
			}
			starts[number] = head.Genesis
		}
	})
	for _, a := range h.accounts {
		if !starts.has(a) && time.Since(a.sent) < rawRetention {
			h.fail(lost, "raw has deleted %v, which was sent on %s", a, stamp(a.sent))
		}
	}
	return starts
}

// ownRows returns the rows of the table, without those of the other program.
func (h *history) ownRows() []row {
	rows, err := h.reader.rows(h.table)
	if err != nil {
		h.fail(lost, "%v", err)
	}
	return slices.DeleteFunc(rows, func(r row) bool { return h.backfills[r.file] != nil })
}

// verify ends the run unless the table agrees with the model.
func (h *history) verify() {
	h.age()
	if v := h.observe(h.ownRows()); v != nil {
		h.fail(v.Kind, "%s", v.Text)
	}
	for key, body := range h.backfills {
		if !slices.Equal(h.store.objects.Get(key), body) {
			h.fail(lost, "twgd has changed %s, which is another program's file", key)
		}
	}
}

func (h *history) note(format string, args ...any) { fmt.Fprintf(h.notes, format, args...) }

func (h *history) flush() {
	h.notes.flush()
	h.nodeLogs.flush()
	h.store.trace.flush()
}

// fail ends the run.
func (h *history) fail(k kind, format string, args ...any) {
	v := &violation{k, fmt.Sprintf("in history %d, ", h.seed) + fmt.Sprintf(format, args...)}
	h.note("VIOLATION: %v", v)
	h.flush()
	h.finish(v)
}
