package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

func hash(parts ...string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join(parts, "\x00"))))
}

// tree has the hashes of the files that git does not ignore, whether or not they are committed.
type tree struct {
	Whole   string
	Product string            // all but the documents and the _test.go files
	Tests   map[string]string // by directory: its _test.go files, and the documents if its code names one
}

// releaseList counts as part of the product, because test/servers reads it for the tests of other packages.
const releaseList = "docs/reference/compatibility.md"

// namesDocument matches Go code that may read a document: a string with a Markdown file or the folder docs in it.
var namesDocument = regexp.MustCompile("\\.md[\"`]|[\"`/]docs[\"`/]")

func readTree(root string) (tree, error) {
	list := exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return tree{}, fmt.Errorf("listing the source tree with git: %w", err)
	}
	t := tree{Tests: map[string]string{}}
	documents, readers := "", map[string]bool{}
	for _, name := range slices.Sorted(strings.FieldsFuncSeq(string(out), func(r rune) bool { return r == 0 })) {
		content, err := os.ReadFile(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) { // deleted, but still in the index
			continue
		} else if err != nil {
			return tree{}, err
		}
		sum, dir := hash(name, string(content)), filepath.Dir(name)
		t.Whole = hash(t.Whole, sum)
		switch {
		case strings.HasSuffix(name, "_test.go"):
			t.Tests[dir] = hash(t.Tests[dir], sum)
		case strings.HasSuffix(name, ".md") && name != releaseList:
			documents = hash(documents, sum)
		default:
			t.Product = hash(t.Product, sum)
		}
		if strings.HasSuffix(name, ".go") && namesDocument.Match(content) {
			readers[dir] = true
		}
	}
	for dir := range readers {
		t.Tests[dir] = hash(t.Tests[dir], documents)
	}
	return t, nil
}

// part is something that can pass: a target, a package of a target, or a test.
type part struct {
	name   string
	inputs string // a hash of the files that it depends on
}

// records remembers passes and failures, with a file for each. The zero value remembers nothing.
type records struct {
	Dir, Root, Settings string
	Tree                tree // at the start of the run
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
	return records{Dir: dir, Root: root, Settings: settings, Tree: t}, errors.Join(err, os.MkdirAll(dir, 0o755))
}

func (r records) enabled() bool { return r.Dir != "" }

func (r records) passFile(p part) string {
	return filepath.Join(r.Dir, "passed-"+hash(p.name, p.inputs, r.Settings))
}

// failFile ignores the inputs, so that a failure still goes first after its fix.
func (r records) failFile(p part) string { return filepath.Join(r.Dir, "failed-"+hash(p.name)) }

// passed returns the seconds that a part took, if it has passed with these inputs.
func (r records) passed(p part) (seconds float64, ok bool) {
	if !r.enabled() {
		return 0, false
	}
	data, err := os.ReadFile(r.passFile(p))
	ok = err == nil && json.Unmarshal(data, &seconds) == nil
	return seconds, ok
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
	return errors.Join(os.RemoveAll(r.failFile(p)), os.WriteFile(r.passFile(p), fmt.Appendln(nil, seconds), 0o644))
}

func (r records) fail(p part) error {
	if !r.enabled() {
		return nil
	}
	return errors.Join(os.RemoveAll(r.passFile(p)), os.WriteFile(r.failFile(p), []byte(p.name), 0o644))
}
