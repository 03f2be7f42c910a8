package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

const slowestShown = 20

type timing struct {
	name    string
	seconds float64
}

// report prints the slowest tests and packages of this run, and the result of each target.
func (r *runner) report(targets []string) {
	var tests, packages []timing
	for _, target := range r.with(targets, passed, failed, stopped) {
		log, err := os.Open(r.log(target))
		if err != nil {
			fmt.Fprintln(r.out, "check: no timings:", err)
			continue
		}
		t, p := timings(target, log)
		log.Close()
		tests, packages = append(tests, t...), append(packages, p...)
	}
	printSlowest(r.out, "tests", tests)
	printSlowest(r.out, "packages", packages)
	fmt.Fprintln(r.out, "== time taken")
	for _, target := range targets {
		got := r.results[target]
		fmt.Fprintf(r.out, "%-12s %5.0f s  %5.0f s of CPU  %s\n", target, got.seconds, got.cpu, r.describe(target))
	}
}

// describe returns the outcome of a target and, unless it has passed in this run, the commit at which it last passed.
func (r *runner) describe(target string) string {
	got := r.results[target]
	kept := r.recordsOf(target)
	if got.outcome == passed || !kept.enabled() {
		return string(got.outcome)
	}
	if got.outcome == earlier {
		return fmt.Sprintf("%s, at %s", got.outcome, got.commit)
	}
	last, hasPassed := kept.lastPassed(r.part(target))
	if !hasPassed {
		return fmt.Sprintf("%s; no pass is recorded", got.outcome)
	}
	return fmt.Sprintf("%s; last passed at %s", got.outcome, last.Commit)
}

// timings leaves out cached packages, whose output has the times of an earlier run.
func timings(target string, log io.Reader) (tests, packages []timing) {
	byPackage := map[string][]timing{}
	for e := range events(log) {
		t := timing{name: strings.TrimSpace(fmt.Sprint(target, " ", strings.TrimPrefix(e.Package, "github.com/stream-arrow/twgd/"), " ", e.Test)), seconds: e.Elapsed}
		switch {
		case e.Test == "" && strings.Contains(e.Output, "\t(cached)"):
			delete(byPackage, e.Package)
		case e.ends() && e.Test != "":
			byPackage[e.Package] = append(byPackage[e.Package], t)
		case e.ends():
			packages = append(packages, t)
		}
	}
	for _, t := range byPackage {
		tests = append(tests, t...)
	}
	return tests, packages
}

func printSlowest(out io.Writer, what string, all []timing) {
	if len(all) == 0 {
		return
	}
	slices.SortFunc(all, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintln(out, "== slowest", what)
	for _, t := range all[:min(len(all), slowestShown)] {
		fmt.Fprintf(out, "%7.1f s  %s\n", t.seconds, t.name)
	}
}
