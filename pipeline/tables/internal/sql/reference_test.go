package sql

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestReferenceListsEveryFunction(t *testing.T) {
	page, section := "", ""
	for _, name := range must(filepath.Glob("../../../../docs/reference/sql*.md")) {
		text := string(must(os.ReadFile(name)))
		page += text
		_, text, _ = strings.Cut(text, "\n## Functions\n")
		text, _, _ = strings.Cut(text, "\n## ")
		section += text
	}
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \| `).FindAllStringSubmatch(section, -1) {
		for _, call := range regexp.MustCompile("`(\\w+)\\(").FindAllStringSubmatch(row[1], -1) {
			listed = append(listed, call[1])
		}
	}
	slices.Sort(listed)
	if want := slices.Sorted(slices.Values(append(functionNames(), "position"))); !slices.Equal(slices.Compact(listed), want) {
		t.Errorf("the page lists\n%v\nand the dialect has\n%v", listed, want)
	}
	for name := range typeNames {
		if !strings.Contains(page, "`"+name) {
			t.Errorf("the page does not list the type %s", name)
		}
	}
}

func TestGeneratorUsesEveryFunction(t *testing.T) {
	g := newGenerator(1)
	var queries []*Query
	for range 10_000 {
		queries = append(queries, must(Parse(g.query().String(), nil)))
	}
	for _, name := range append(sortedKeys(overloads), sortedKeys(forms)...) {
		if name != "header" && name != "hmac" && name != "secret" && !slices.ContainsFunc(queries, func(q *Query) bool { return q.Calls(name) }) { // PostgreSQL has no headers or secrets
			t.Errorf("no generated query uses %s", name)
		}
	}
}
