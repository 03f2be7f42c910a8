package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// savedFile carries passes from one machine to another. Its path is relative to the root.
const savedFile = "test/passes.tsv"

const savedHeader = "# Written by make save-passes. Columns: part, hash of its inputs and settings, seconds, commit.\n"

var savedLine = regexp.MustCompile(`^([^\t]+)\t([0-9a-f]{32})\t(\d+)\t([^\t]+)$`)

// save writes the latest pass of each part that has not failed since. It keeps what the file says about the parts that
// this machine has not run.
func (r records) save(file string, out io.Writer) error {
	all, err := readSaved(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	latest, err := filepath.Glob(filepath.Join(r.Dir, "last-*"))
	if err != nil {
		return err
	}
	for _, path := range latest {
		recorded, ok := r.read(path)
		if ok && recorded.Key != "" {
			all = slices.DeleteFunc(all, func(p pass) bool { return p.Name == recorded.Name })
			all = append(all, recorded)
		}
	}
	all = slices.DeleteFunc(all, func(p pass) bool { return r.failed(part{name: p.Name}) })
	slices.SortFunc(all, func(a, b pass) int { return cmp.Compare(a.Name, b.Name) })
	text := []byte(savedHeader)
	for _, p := range all {
		text = fmt.Appendf(text, "%s\t%s\t%.0f\t%s\n", p.Name, p.Key, p.Seconds, p.Commit)
	}
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	fmt.Fprintf(out, "check: saved %d passes in %s\n", len(all), file)
	return nil
}

// load adds the saved passes to the records, except those of parts that have failed on this machine. A pass keeps its
// key, so it counts only for the inputs and settings with which it ran.
func (r records) load(file string, out io.Writer) error {
	all, err := readSaved(file)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p pass) bool { return r.failed(part{name: p.Name}) })
	for _, p := range all {
		if err := p.write(r.passFile(p.Key)); err != nil {
			return err
		}
		_, ranHere := r.lastPassed(part{name: p.Name})
		if ranHere {
			continue
		}
		if err := p.write(r.lastFile(part{name: p.Name})); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "check: loaded %d passes from %s\n", len(all), file)
	return nil
}

func readSaved(file string) ([]pass, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var all []pass
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		fields := savedLine.FindStringSubmatch(line)
		if fields == nil {
			return nil, fmt.Errorf("%s:%d: expected a part, a hash, seconds and a commit, separated by tabs; delete the line", file, i+1)
		}
		seconds, _ := strconv.ParseFloat(fields[3], 64) // the pattern admits only digits
		all = append(all, pass{Name: fields[1], Key: fields[2], Seconds: seconds, Commit: fields[4]})
	}
	return all, nil
}
