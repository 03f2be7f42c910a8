package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

func hash(parts ...string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join(parts, "\x00"))))
}

// part is something that can pass: a target, a package of a target, or a test.
type part struct {
	name   string
	inputs string // a hash of the files that it depends on
}

// records remembers passes and failures, with a file for each. The zero value remembers nothing.
type records struct {
	Dir, Root, Settings string
	Tree                tree   // at the start of the run
	Commit              string // of that tree
}

// pass is the record of a part that has passed.
type pass struct {
	Name    string // of the part
	Key     string // a hash of the part and the settings
	Seconds float64
	Commit  string
}

func openRecords(dir, settings string) (records, error) {
	if dir == "" {
		return records{}, nil
	}
	root, err := os.Getwd()
	if err != nil {
		return records{}, err
	}
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		if strings.HasPrefix(variable, "TWGD_E2E_") && !strings.HasPrefix(variable, "TWGD_E2E_LOGS=") {
			settings = hash(settings, variable)
		}
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(root, dir)
	}
	t, err := readTree(root)
	return records{Dir: dir, Root: root, Settings: settings, Tree: t, Commit: describeCommit(root)}, errors.Join(err, os.MkdirAll(dir, 0o755))
}

// describeCommit names the commit that is checked out, and says if the files differ from it.
func describeCommit(root string) string {
	commit, err := exec.Command("git", "-C", root, "rev-parse", "--short=8", "--verify", "--quiet", "HEAD").Output()
	if err != nil {
		return "no commit"
	}
	name := strings.TrimSpace(string(commit))
	changes, err := exec.Command("git", "-C", root, "status", "--porcelain").Output()
	if err != nil || len(changes) > 0 {
		return name + " with changes"
	}
	return name
}

func (r records) enabled() bool { return r.Dir != "" }

func (r records) key(p part) string { return hash(p.name, p.inputs, r.Settings) }

func (r records) passFile(key string) string { return filepath.Join(r.Dir, "passed-"+key) }

// failFile ignores the inputs, so that a failure still goes first after its fix.
func (r records) failFile(p part) string { return filepath.Join(r.Dir, "failed-"+hash(p.name)) }

// lastFile has the latest pass of a part, with any inputs and settings.
func (r records) lastFile(p part) string { return filepath.Join(r.Dir, "last-"+hash(p.name)) }

// passed returns the pass of a part with these inputs, if there is one.
func (r records) passed(p part) (pass, bool) { return r.read(r.passFile(r.key(p))) }

// lastPassed returns the latest pass of a part, which may be stale.
func (r records) lastPassed(p part) (pass, bool) { return r.read(r.lastFile(p)) }

func (r records) read(file string) (recorded pass, ok bool) {
	if !r.enabled() {
		return pass{}, false
	}
	data, err := os.ReadFile(file)
	ok = err == nil && json.Unmarshal(data, &recorded) == nil
	return recorded, ok
}

func (r records) failed(p part) bool {
	_, err := os.Stat(r.failFile(p))
	return r.enabled() && err == nil
}

var errEdited = errors.New("the source tree was changed during the run; run it again")

// pass records nothing if the tree has changed, because it is unknown which version was tested.
func (r records) pass(p part, seconds float64) error {
	if !r.enabled() {
		return nil
	}
	now, err := readTree(r.Root)
	if err != nil {
		return err
	}
	if now.Whole != r.Tree.Whole {
		return errEdited
	}
	recorded := pass{Name: p.name, Key: r.key(p), Seconds: seconds, Commit: r.Commit}
	return errors.Join(os.RemoveAll(r.failFile(p)), recorded.write(r.passFile(recorded.Key)), recorded.write(r.lastFile(p)))
}

func (p pass) write(file string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}

func (r records) fail(p part) error {
	if !r.enabled() {
		return nil
	}
	return errors.Join(os.RemoveAll(r.passFile(r.key(p))), os.WriteFile(r.failFile(p), []byte(p.name), 0o644))
}
