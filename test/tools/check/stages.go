package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// lane is a list of targets that run in order, and a stage has lanes that run at the same time.
type (
	lane struct {
		targets  []string
		niceness int
	}
	stage []lane
)

func parseStages(texts []string) (stages []stage) {
	for _, text := range texts {
		s := stage{{}}
		for word := range strings.FieldsSeq(text) {
			switch word {
			case "+":
				s = append(s, lane{})
			case "/":
				s = append(s, lane{niceness: 19})
			default:
				last := &s[len(s)-1]
				last.targets = append(last.targets, word)
			}
		}
		stages = append(stages, s)
	}
	return stages
}

type outcome string

const (
	passed  outcome = "ok"
	earlier outcome = "ok in an earlier run"
	failed  outcome = "FAILED"
	stopped outcome = "stopped"
	notRun  outcome = "not run"
)

type result struct {
	outcome      outcome
	seconds, cpu float64
	commit       string // of an earlier pass
}

type runner struct {
	make, logs string
	records    records
	only       []string // the targets that are recorded; empty means all
	out        io.Writer

	mu      sync.Mutex
	results map[string]result // by target
}

func (r *runner) part(target string) part  { return part{name: target, inputs: r.records.Tree.Whole} }
func (r *runner) log(target string) string { return filepath.Join(r.logs, target+".json") }

func (r *runner) recordsOf(target string) records {
	if len(r.only) > 0 && !slices.Contains(r.only, target) {
		return records{}
	}
	return r.records
}

// runAll returns nil only if every target has passed. Unless all targets are recorded, it stops after a stage with a failure.
func (r *runner) runAll(ctx context.Context, stages []stage) error {
	if err := os.MkdirAll(r.logs, 0o755); err != nil {
		return err
	}
	resumable := r.records.enabled() && len(r.only) == 0
	var all, failures []string
	for _, l := range slices.Concat(stages...) {
		all = append(all, l.targets...)
	}
	for _, target := range all {
		r.results[target] = result{outcome: notRun}
		recorded, hasPassed := r.recordsOf(target).passed(r.part(target))
		if hasPassed {
			r.results[target] = result{outcome: earlier, seconds: recorded.Seconds, commit: recorded.Commit}
		} else if resumable && r.records.failed(r.part(target)) {
			failures = append(failures, target)
		}
	}
	var err error
	for _, s := range append([]stage{{{targets: failures}}}, stages...) {
		err = r.runStage(ctx, s)
		if err != nil || !resumable && len(r.with(all, failed)) > 0 {
			break
		}
	}
	r.report(all)
	if rest := r.with(all, failed, stopped, notRun); len(rest) > 0 {
		return errors.Join(err, fmt.Errorf("not passed: %s", strings.Join(rest, " ")))
	}
	return err
}

// with returns the targets that have one of the outcomes.
func (r *runner) with(targets []string, outcomes ...outcome) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(targets), func(t string) bool { return !slices.Contains(outcomes, r.results[t].outcome) })
}

// runStage prints the output of the first lane at once, and that of the others at the end.
func (r *runner) runStage(ctx context.Context, s stage) error {
	var wg sync.WaitGroup
	held, errs := make([]bytes.Buffer, len(s)), make([]error, len(s))
	for i, l := range s {
		out := r.out
		if i > 0 {
			out = &held[i]
		}
		wg.Go(func() {
			for _, target := range r.with(l.targets, notRun) {
				if ctx.Err() == nil && errs[i] == nil {
					errs[i] = r.runTarget(ctx, target, l.niceness, out)
				}
			}
		})
	}
	wg.Wait()
	for i := range held {
		fmt.Fprint(r.out, held[i].String())
	}
	return errors.Join(errs...)
}

// runTarget stores the target's result. It returns only errors that end the whole run.
func (r *runner) runTarget(ctx context.Context, target string, niceness int, out io.Writer) error {
	fmt.Fprintln(out, "==", target)
	self, selfErr := os.Executable()
	log, logErr := filepath.Abs(r.log(target))
	told, jsonErr := json.Marshal(job{Target: target, Log: log, Records: r.recordsOf(target)})
	if err := errors.Join(selfErr, logErr, jsonErr, os.WriteFile(log, nil, 0o644)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "nice", "-n", strconv.Itoa(niceness), r.make, "--no-print-directory", target)
	cmd.Env = append(os.Environ(), "CHECK="+self, jobVariable+"="+string(told))
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = 5 * time.Second
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	got := result{seconds: time.Since(began).Seconds(), cpu: (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()}
	switch {
	case err == nil:
		got.outcome, err = passed, r.recordsOf(target).pass(r.part(target), got.seconds)
	case ctx.Err() != nil:
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // usually nothing is left
		got.outcome, err = stopped, nil
	default:
		got.outcome, err = failed, r.recordsOf(target).fail(r.part(target))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results[target] = got
	return err
}
