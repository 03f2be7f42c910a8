package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const jobVariable = "CHECK_JOB"

// job is what the runner tells the go test commands of a target, in jobVariable.
type job struct {
	Target, Log string
	Records     records
}

// testRun is one go test command of the Makefile.
type testRun struct {
	job
	goCommand     string
	before, after []string // the flags around the packages
	log, out      io.Writer
	inputs        map[string]string // the hash of what each package depends on, by import path; empty without records
}

// goTest runs go test with args, in which the packages are adjacent and start with "./".
func goTest(goCommand string, args []string, out io.Writer) error {
	first := slices.IndexFunc(args, isPackage)
	if first < 0 {
		return errors.New("no packages to test")
	}
	end := first
	for end < len(args) && isPackage(args[end]) {
		end++
	}
	t := &testRun{goCommand: goCommand, before: args[:first], after: args[end:], out: out, inputs: map[string]string{}}
	if err := json.Unmarshal([]byte(os.Getenv(jobVariable)), &t.job); err != nil {
		return fmt.Errorf("%s: %w", jobVariable, err)
	}
	log, err := os.OpenFile(t.Log, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	t.log = log
	if t.Records.enabled() {
		return t.resume(args[first:end])
	}
	return t.run(args[first:end], true)
}

func isPackage(arg string) bool { return strings.HasPrefix(arg, "./") }

// flag returns the value of a flag that is given as two arguments.
func (t *testRun) flag(name string) string {
	if i := slices.Index(t.before, name); i >= 0 && i+1 < len(t.before) {
		return t.before[i+1]
	}
	return ""
}

// part returns the part for a test, or for its package if test is empty.
func (t *testRun) part(pkg, test string) part {
	selection := hash(t.flag("-run"))[:8] // the pattern can name hundreds of tests
	return part{name: strings.TrimSpace(fmt.Sprintln(t.Target, selection, pkg, test)), inputs: t.inputs[pkg]}
}

// resume runs the packages and long tests that have not passed yet.
func (t *testRun) resume(patterns []string) error {
	packages, err := listPackages(t.goCommand, t.Records.Root, t.flag("-tags"), patterns)
	if err != nil {
		return err
	}
	var failures, rest []string
	var errs []error
	for _, listed := range packages {
		pkg := listed.importPath
		t.inputs[pkg] = t.Records.Tree.inputsOf(listed.dir, listed.importedDirs)
		recorded, done := t.Records.passed(t.part(pkg, ""))
		passedTests, failedTests := t.longTests(pkg, filepath.Join(t.Records.Root, listed.dir))
		switch {
		case done:
			fmt.Fprintf(t.out, "ok  \t%s\t(passed at %s)\n", pkg, recorded.Commit)
		case len(passedTests)+len(failedTests) > 0:
			errs = append(errs, t.resumePackage(pkg, passedTests, failedTests))
		case t.Records.failed(t.part(pkg, "")):
			failures = append(failures, pkg)
		default:
			rest = append(rest, pkg)
		}
	}
	if missing := append(failures, rest...); len(missing) > 0 {
		errs = append(errs, t.run(missing, true))
	}
	return errors.Join(errs...)
}

var longTest = regexp.MustCompile(`(?m)^func (Test\w+_Long)\(`)

// longTests returns those with a record. One that it overlooks merely runs again.
func (t *testRun) longTests(pkg, dir string) (passed, failed []string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go"))
	for _, file := range files {
		source, _ := os.ReadFile(file)
		for _, m := range longTest.FindAllStringSubmatch(string(source), -1) {
			if _, done := t.Records.passed(t.part(pkg, m[1])); done {
				passed = append(passed, m[1])
			} else if t.Records.failed(t.part(pkg, m[1])) {
				failed = append(failed, m[1])
			}
		}
	}
	return passed, failed
}

func (t *testRun) resumePackage(pkg string, passed, failed []string) (err error) {
	exactly := func(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }
	fmt.Fprintf(t.out, "check: %s: %d tests passed in an earlier run, and %d failed\n", pkg, len(passed), len(failed))
	if len(failed) > 0 {
		err = t.run([]string{pkg}, false, "-run", exactly(failed))
	}
	skip := strings.TrimPrefix(t.flag("-skip")+"|"+exactly(slices.Concat(passed, failed)), "|")
	return errors.Join(err, t.run([]string{pkg}, err == nil, "-skip", skip))
}

// run records the results as they arrive. If completes is false, the packages have other tests that have not passed.
func (t *testRun) run(packages []string, completes bool, flags ...string) error {
	if t.Records.enabled() {
		flags = append(flags, "-count=1")
	}
	cmd := exec.Command(t.goCommand, slices.Concat([]string{"test", "-json"}, t.before, flags, packages, t.after)...)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	p := printer{out: t.out, verbose: slices.Contains(cmd.Args, "-v"), held: map[string]map[string][]string{}}
	results := map[string]map[string]string{} // the last action, by package and test
	for e := range events(io.TeeReader(stdout, t.log)) {
		p.print(e)
		if results[e.Package] == nil {
			results[e.Package] = map[string]string{}
		}
		if e.Test != "" && (e.Action == "run" || e.ends()) {
			results[e.Package][e.Test] = e.Action
		}
		if err == nil && e.ends() {
			err = t.record(e, results[e.Package], completes)
		}
	}
	return errors.Join(err, cmd.Wait())
}

func (t *testRun) record(e event, results map[string]string, completes bool) error {
	isLong := strings.HasSuffix(e.Test, "_Long")
	switch {
	case e.Action == "pass" && (isLong || e.Test == "" && completes):
		return t.Records.pass(t.part(e.Package, e.Test), e.Elapsed)
	case e.Action != "fail":
		return nil
	}
	blamed := []string{e.Test}
	if e.Test == "" {
		blamed = append(blamed, suspects(results)...)
	}
	var errs []error
	for _, test := range blamed {
		errs = append(errs, t.Records.fail(t.part(e.Package, test)))
	}
	return errors.Join(append(errs, t.Records.fail(part{name: t.Target}))...) // the budget may end before the target does
}

// suspects returns all tests of a package that failed although none of them did, as when TestMain finds a leak.
func suspects(results map[string]string) (tests []string) {
	for test, action := range results {
		if action == "run" || action == "fail" {
			return nil
		}
		tests = append(tests, test)
	}
	return tests
}
