package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func (p project) records() records { return records{Dir: filepath.Join(p.dir, "state", "records")} }

func (p project) save() {
	p.Helper()
	p.must(p.records().save(filepath.Join(p.dir, savedFile), io.Discard))
}

func (p project) load() {
	p.Helper()
	p.must(p.records().load(filepath.Join(p.dir, savedFile), io.Discard))
}

// moveToNewMachine keeps only what is in the source tree.
func (p project) moveToNewMachine() { p.must(os.RemoveAll(filepath.Join(p.dir, "state"))) }

func TestAnotherMachineContinuesFromSavedPasses_Slow(t *testing.T) {
	p := newProject(t)
	commit := p.commit()
	p.check("failb2", "a1 a2 b1 b2", "planted failure")
	p.save()

	p.moveToNewMachine()
	p.save() // a machine without records must not empty the file
	p.check("", "", "not passed: first second", "-budget", "1ns")
	p.load()
	p.prints(p.check("", "b2", ""), "ok in an earlier run, at "+commit+"\n")
}

func TestLoadedPassesCountOnlyWithTheSameInputsAndSettings_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "a1 a2 b1 b2", "")
	p.save()
	p.moveToNewMachine()
	p.load()
	p.check("", "", "")
	p.check("", "a1 a2 b1 b2", "", "-settings", "ROUNDS=1")
	p.write("product.txt", "two")
	p.check("", "a1 a2 b1 b2", "")
}

func TestFailureOnThisMachineOutweighsASavedPass_Slow(t *testing.T) {
	p := newProject(t)
	p.check("", "a1 a2 b1 b2", "")
	p.save()
	p.moveToNewMachine()
	p.check("failb2", "a1 a2 b1 b2", "planted failure")
	p.load()
	p.check("failb2", "b2", "planted failure")

	p.save()
	p.moveToNewMachine()
	p.load()
	p.check("", "b2", "")
}

func TestMalformedSavedPassIsRefusedWithItsLine(t *testing.T) {
	p := newProject(t)
	p.write(savedFile, savedHeader+"first\t../elsewhere\t1\tabc\n")
	err := p.records().load(filepath.Join(p.dir, savedFile), io.Discard)
	if err == nil {
		t.Fatal("the line was accepted")
	}
	p.prints(err.Error(), savedFile+":2: ")
}
