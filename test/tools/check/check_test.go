package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMain lets the test binary stand in for the command.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && (os.Args[1] == "gotest" || os.Args[1] == "-logs") {
		main()
		return
	}
	m.Run()
}

// sample is a test file whose tests log their names, and misbehave if a file in the state directory says so.
const sample = `package p

import ("os"; "path/filepath"; "strconv"; "syscall"; "testing"; "time")

func told(what string) bool { _, err := os.Stat("../state/" + what); return err == nil }

func TestMain(m *testing.M) {
	m.Run()
	if told("leakP") { os.Exit(1) }
}

func step(t *testing.T, name string) {
	f, _ := os.OpenFile("../state/ran", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	f.WriteString(name + " ")
	if told("fail" + name) { t.Error("planted failure") }
	if told("edit" + name) { os.WriteFile("../product.txt", []byte("edited"), 0o644) }
	for told("interrupt" + name) {
		if recorded, _ := filepath.Glob("../state/records/passed-*"); len(recorded) == 5 { // a1, a2, a, first and b1
			text, _ := os.ReadFile("../state/pid")
			if pid, err := strconv.Atoi(string(text)); err == nil { syscall.Kill(pid, syscall.SIGINT) }
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func TestOne_Long(t *testing.T) { step(t, "P1") }
func TestTwo_Long(t *testing.T) { step(t, "P2") }
`

func sampleOf(pkg string) string {
	return strings.NewReplacer("leakP", "leak"+pkg, "P1", pkg+"1", "P2", pkg+"2").Replace(sample)
}

// project is a module with the targets first and second, which test the packages a and b.
type project struct {
	*testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Parallel()
	p := project{T: t, dir: t.TempDir()}
	const goTest = "\t$(CHECK) gotest go -vet=off -ldflags=-s "
	p.write("Makefile", "first:\n"+goTest+"./a\nsecond:\n"+goTest+"-skip ^TestSpark ./b\n")
	p.write("go.mod", "module sample\n")
	p.write(".gitignore", "state\n")
	p.write("product.txt", "one")
	p.write(inputsFile, "")
	p.write("a/p_test.go", sampleOf("a"))
	p.write("b/p_test.go", sampleOf("b"))
	p.must(exec.Command("git", "init", p.dir).Run())
	return p
}

func (p project) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p project) write(name, content string) {
	path := filepath.Join(p.dir, name)
	p.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)))
}

// commit commits all files, and returns the commit's short name.
func (p project) commit() string {
	p.Helper()
	p.must(exec.Command("git", "-C", p.dir, "add", ".").Run())
	p.must(exec.Command("git", "-C", p.dir, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-m", "all").Run())
	name, err := exec.Command("git", "-C", p.dir, "rev-parse", "HEAD").Output()
	p.must(err)
	return string(name[:8])
}

func (p project) prints(out, want string) {
	p.Helper()
	if !strings.Contains(out, want) {
		p.Errorf("the output lacks %q:\n%s", want, out)
	}
}

// check runs the command with a fault. It expects the tests that ran, and a failure if and only if problem is given.
func (p project) check(fault, ran, problem string, flags ...string) string {
	p.Helper()
	p.write("state/ran", "")
	if fault != "" {
		p.write("state/"+fault, "")
		defer os.Remove(filepath.Join(p.dir, "state", fault))
	}
	self, err := os.Executable()
	p.must(err)
	args := append([]string{"-c", `printf $$ >state/pid; exec "$@"`, "sh", self, "-logs", "state/logs", "-records", "state/records"}, flags...)
	cmd := exec.Command("sh", append(args, "make", "first", "+ second")...)
	cmd.Dir = p.dir
	out, err := cmd.CombinedOutput()
	got, _ := os.ReadFile(filepath.Join(p.dir, "state/ran"))
	if string(bytes.TrimSpace(got)) != ran || (err != nil) != (problem != "") || !bytes.Contains(out, []byte(problem)) {
		p.Fatalf("ran %q and ended with %v; want %q and the problem %q:\n%s", got, err, ran, problem, out)
	}
	return string(out)
}

func TestInterruptedRunResumes_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "", "not passed: first second", "-budget", "1ns")
	p.check("interruptb2", "a1 a2 b1 b2", "not passed: second")
	p.check("", "b2", "")
	p.check("", "", "")
}

func TestChangesInvalidateWhatDependsOnThem_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "a1 a2 b1 b2", "")
	p.write("b/more_test.go", "package p\n")
	p.check("", "b1 b2", "")
	p.check("", "a1 a2 b1 b2", "", "-settings", "ROUNDS=1")
	p.write("product.txt", "two")
	p.check("", "a1 a2 b1 b2", "")
	p.write("b/more_test.go", "package p\nvar _ = missing\n")
	p.check("", "", "undefined: missing")
}

func TestChangedDocumentRepeatsOnlyThePackagesThatNameOne_Slow(t *testing.T) {
	p := newProject(t)
	p.write("b/manual_test.go", "package p\nconst manual = `../README.md`\n")
	p.check("", "a1 a2 b1 b2", "")
	p.write("README.md", "new")
	p.check("", "b1 b2", "")
	p.write(filepath.Join("docs", "examples", "stream.yaml"), "new")
	p.check("", "b1 b2", "")
}

func TestDeclaredFolderRepeatsOnlyItsReadersAndImporters_Slow(t *testing.T) {
	p := newProject(t)
	p.write(inputsFile, "a: images\nlab: lab scripts\n")
	p.write("lab/lab.go", "package lab\n")
	p.write("b/lab_test.go", "package p\nimport _ \"sample/lab\"\n")
	p.check("", "a1 a2 b1 b2", "")
	p.write("images/page.png", "new")
	p.check("", "a1 a2", "")
	p.write("scripts/read.py", "new")
	p.check("", "b1 b2", "")
	p.write("images-2/page.png", "in no declared folder")
	p.check("", "a1 a2 b1 b2", "")
}

func TestReportNamesTheCommitOfEachLastPass_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "", "not run; no pass is recorded", "-budget", "1ns")
	commit := p.commit()
	p.check("", "a1 a2 b1 b2", "")
	p.prints(p.check("", "", ""), "ok in an earlier run, at "+commit+"\n")

	p.write("b/more_test.go", "package p\n")
	p.check("", "", "not run; last passed at "+commit+"\n", "-budget", "1ns")
	out := p.check("failb1", "b1 b2", "FAILED; last passed at "+commit+"\n")
	p.prints(out, "sample/a\t(passed at "+commit+")")
	p.check("", "b1", "")
	p.prints(p.check("", "", ""), "ok in an earlier run, at "+commit+" with changes\n")
}

func TestTargetsThatAreNotRecordedAlwaysRun_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "a1 a2 b1 b2", "", "-only", "second")
	p.check("faila1", "a1 a2", "not passed: first\n", "-only", "second")
}

func TestFailuresRunFirstUntilTheyPass_Slow(t *testing.T) {
	p := newProject(t)
	p.check("failb2", "a1 a2 b1 b2", "planted failure")
	p.check("failb2", "b2", "not passed: second")
	p.check("failb2", "b2", "not passed: second")
	p.write("product.txt", "fixed")
	p.check("", "b2 b1 a1 a2", "")
}

func TestFailureAfterTheLastTestRepeatsThemAll_Slow(t *testing.T) {
	p := newProject(t)
	p.check("leaka", "a1 a2 b1 b2", "not passed: first")
	p.check("", "a1 a2", "")
}

func TestEditDuringARunIsNotRecordedAsAPass_Slow(t *testing.T) {
	p := newProject(t)
	p.check("editb1", "a1 a2 b1 b2", errEdited.Error())
	p.write("product.txt", "one")
	p.check("", "b1 b2", "")
}

func TestRunWithoutRecordsStopsAtAFailedStage(t *testing.T) {
	out := newProject(t).check("faila1", "a1 a2", "not passed: first second", "-records", "")
	for _, want := range []string{"--- FAIL: TestOne_Long", "FAIL\tsample/a", "s  first sample/a TestTwo_Long"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
