package main

import (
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

// tree has the hashes of the files that git does not ignore, whether or not they are committed.
type tree struct {
	Whole    string
	Shared   string            // the files that no other field covers, on which every package depends
	Tests    map[string]string // by directory: its _test.go files, and the documents if its code names one
	Folders  map[string]string // by declared folder: its files, except _test.go files
	Declared declarations
}

// releaseList is shared, because test/servers reads it for the tests of other packages.
const releaseList = "docs/reference/compatibility.md"

// namesDocument matches Go code that may read a document: a string with a Markdown file or the folder docs in it.
var namesDocument = regexp.MustCompile("\\.md[\"`]|[\"`/]docs[\"`/]")

// listFiles returns the files that git does not ignore, in ascending order.
func listFiles(root string) ([]string, error) {
	list := exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the source tree with git: %w", err)
	}
	return slices.Sorted(strings.FieldsFuncSeq(string(out), func(r rune) bool { return r == 0 })), nil
}

func readTree(root string) (tree, error) {
	names, err := listFiles(root)
	if err != nil {
		return tree{}, err
	}
	declared, err := readDeclarations(root)
	if err != nil {
		return tree{}, err
	}
	t := tree{Tests: map[string]string{}, Folders: map[string]string{}, Declared: declared}
	declaredFolders := declared.folders()
	documents := ""
	documentReaders := map[string]bool{}
	for _, name := range names {
		if name == savedFile { // saving passes must not make them stale
			continue
		}
		content, err := os.ReadFile(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) { // deleted, but still in the index
			continue
		} else if err != nil {
			return tree{}, err
		}
		sum := hash(name, string(content))
		dir := filepath.Dir(name)
		t.Whole = hash(t.Whole, sum)
		if strings.HasSuffix(name, ".go") && namesDocument.Match(content) {
			documentReaders[dir] = true
		}
		if strings.HasSuffix(name, "_test.go") {
			t.Tests[dir] = hash(t.Tests[dir], sum)
			continue
		}
		folders := containing(declaredFolders, name)
		for _, folder := range folders {
			t.Folders[folder] = hash(t.Folders[folder], sum)
		}
		switch {
		case strings.HasSuffix(name, ".md") && name != releaseList:
			documents = hash(documents, sum)
		case len(folders) > 0:
		case strings.HasPrefix(name, "docs/") && name != releaseList:
			documents = hash(documents, sum)
		default:
			t.Shared = hash(t.Shared, sum)
		}
	}
	for dir := range documentReaders {
		t.Tests[dir] = hash(t.Tests[dir], documents)
	}
	return t, nil
}

// inputsOf returns a hash of the files that the tests in a directory depend on, given the directories of all their imports.
func (t tree) inputsOf(dir string, importedDirs []string) string {
	sums := []string{t.Shared, t.Tests[dir]}
	for _, folder := range t.Declared.readBy(append([]string{dir}, importedDirs...)) {
		if folder == everything {
			return t.Whole
		}
		sums = append(sums, t.Folders[folder])
	}
	return hash(sums...)
}
