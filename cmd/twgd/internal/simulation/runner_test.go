package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Each run has a process of its own. Libraries keep channels in global variables, which only one synctest bubble may
// use, and a run that panics or stalls must still print its seed and history.

var (
	keepFlag    = flag.String("keep", "", "`directory` that receives the history, logs and store trace of every run")
	profileFlag = flag.Bool("profile", false, "with -keep, also write a CPU profile of every run")
)

const jobVariable = "TWGD_SIMULATION_JOB"

// job is what the parent process passes in jobVariable.
type job struct {
	Scenario scenario
	Reports  string // the directory for the files below
	Disks    string // the directory for the nodes' files
	Profile  bool
}

// The files that a run writes.
const (
	historyFile = "history.log"
	nodesFile   = "nodes.log"
	storeFile   = "store.log"
	resultFile  = "result.json"
)

// result is the outcome of a run.
type result struct {
	Violation *violation    // the first one, which has ended the run; nil if there was none
	Elapsed   time.Duration // virtual
	Awake     time.Duration // the part of Elapsed outside the nights
	Records   int
	Actions   int

	job job
	cpu time.Duration
}

// simulate runs a scenario in a new process of the given test binary.
func simulate(t *testing.T, binary string, s scenario) result {
	t.Helper()
	j := job{Scenario: s, Reports: reportsDir(t, s), Disks: disksDir(t), Profile: *profileFlag}
	cmd := exec.CommandContext(t.Context(), binary, "-test.run=^TestSeeds_Slow$", "-test.timeout=30m")
	// Goroutines in a bubble mostly wake each other, which is fastest on one processor.
	cmd.Env = []string{jobVariable + "=" + string(must(json.Marshal(j))), "GOMAXPROCS=1", "GOGC=400", "GORACE=halt_on_error=1", "TMPDIR=" + j.Disks,
		"AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test"}
	output, err := cmd.CombinedOutput()
	r := result{job: j}
	if err != nil {
		r.Violation = &violation{crashed, fmt.Sprintf("%v\n%.20000s", err, output)}
		return r
	}
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(j.Reports, resultFile))), &r))
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r
}

// reportsDir returns a directory that is kept if the test fails.
func reportsDir(t *testing.T, s scenario) string {
	dir := must(os.MkdirTemp(*keepFlag, fmt.Sprintf("twgd-simulation-%d-", s.Seed)))
	t.Cleanup(func() {
		if !t.Failed() && *keepFlag == "" {
			check(os.RemoveAll(dir))
		}
	})
	return dir
}

// disksDir prefers a directory in memory, because Raft syncs its log after each entry.
func disksDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "twgd-simulation-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	return dir
}

// report describes a run that has ended in a violation.
func (r result) report() string {
	history, _ := os.ReadFile(filepath.Join(r.job.Reports, historyFile)) // a process that could not start has none
	return fmt.Sprintf("%s\nseed %d: %s\nThe nodes' logs and the trace of the store are in %s", history, r.job.Scenario.Seed, r.Violation, r.job.Reports)
}

// runJob is the main function of a run's process. It does not return.
func runJob(t *testing.T, text string) {
	var j job
	check(json.Unmarshal([]byte(text), &j))
	// Code that misses a seam must fail instead of reaching the real network.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		panic(errors.New("a simulated process has used the real network"))
	}}
	if j.Profile {
		check(pprof.StartCPUProfile(must(os.Create(filepath.Join(j.Reports, "cpu.prof")))))
	}
	var ticks atomic.Int64
	var outcome atomic.Pointer[result]
	go supervise(j, &ticks, &outcome)
	synctest.Test(t, func(*testing.T) {
		finish := func(r result) {
			outcome.Store(&r)
			<-forever
		}
		if j.Scenario.Histories > 0 {
			runHistories(j, &ticks, finish)
		}
		go func() {
			for range time.Tick(time.Second) {
				ticks.Add(1)
			}
		}()
		w := newWorld(j, finish)
		if w.Trial != nil {
			w.runTrial()
		}
		w.run()
	})
}

// forever is never closed. It is outside the bubble, so a goroutine that waits for it stops the virtual clock.
var forever = make(chan struct{})

// supervise runs on the real clock. It ends the process when the run has an outcome, or when the virtual clock has stopped.
func supervise(j job, ticks *atomic.Int64, outcome *atomic.Pointer[result]) {
	last, unchanged := ticks.Load(), 0
	for outcome.Load() == nil {
		time.Sleep(100 * time.Millisecond)
		if now := ticks.Load(); now != last {
			last, unchanged = now, 0
		}
		unchanged++
		if unchanged%30 != 0 {
			continue
		}
		if stacks := stalledGoroutines(); stacks != "" {
			text := "the virtual clock has stopped; a lock that is held across a request or a timer must be a guard.LongLock\n" + stacks
			outcome.CompareAndSwap(nil, &result{Violation: &violation{crashed, text}})
		}
	}
	pprof.StopCPUProfile()
	check(os.WriteFile(filepath.Join(j.Reports, resultFile), must(json.Marshal(outcome.Load())), 0o644))
	os.Exit(0)
}

// stalledGoroutines returns the stacks of those in the bubble that wait for a mutex, or "" if another one can still run.
func stalledGoroutines() string {
	dump := make([]byte, 64<<20)
	var stalled []string
	for stack := range strings.SplitSeq(string(dump[:runtime.Stack(dump, true)]), "\n\n") {
		state, _, _ := strings.Cut(stack, "\n")
		switch {
		case strings.Contains(state, "GC assist"), strings.Contains(state, "runnable"): // one that helps the collector leaves its bubble meanwhile
			return ""
		case !strings.Contains(state, "synctest bubble") || strings.Contains(state, "(durable)"):
		case strings.Contains(state, "Mutex"):
			stalled = append(stalled, stack)
		default:
			return ""
		}
	}
	return strings.Join(stalled, "\n\n")
}

// check and must end the process after an error of the simulation itself.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
