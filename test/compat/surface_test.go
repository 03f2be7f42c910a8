//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// surface is a set of facts that users may rely on, such as "flag twgd audit --rows". A later
// version may add facts, but must keep all of them.
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

func TestSurface(t *testing.T) {
	parallelUnlessRecording(t)
	static := staticSurface(t)
	observed := surface{}
	eachRelease(t, static.record, func(t *testing.T, release string) {
		current := static.observe(t, release)
		current.expectFactsOf(t, release)
		maps.Copy(observed, current)
	}, leftToLongTests()...)
	// All releases have stored the same records, so these facts need no node of their own.
	for _, release := range leftToLongTests() {
		t.Run(release, func(t *testing.T) { observed.expectFactsOf(t, filepath.Join(releases, release)) })
	}
}

func TestSurfaceOfIntermediateReleases_Long(t *testing.T) {
	static := staticSurface(t)
	eachRelease(t, static.record, func(t *testing.T, release string) {
		static.observe(t, release).expectFactsOf(t, release)
	}, notIntermediate(t)...)
}

// expectFactsOf checks that s has all facts of a release.
func (s surface) expectFactsOf(t *testing.T, release string) {
	for line := range strings.Lines(readFile(t, release, "surface.txt")) {
		fact := strings.TrimSpace(line)
		if !s[fact] {
			t.Errorf("removed or changed: %s", fact)
		}
	}
}

func (s surface) record(t *testing.T, release string) {
	facts := slices.Sorted(maps.Keys(s.observe(t, release)))
	writeFile(t, filepath.Join(release, "surface.txt"), strings.Join(facts, "\n")+"\n")
}

// observe returns s with the facts of a node that runs on the data of a release.
func (s surface) observe(t *testing.T, release string) surface {
	all := maps.Clone(s)
	all.addBehaviour(unpack(t, release))
	return all
}

// staticSurface returns the facts that do not depend on stored data.
func staticSurface(t *testing.T) surface {
	s := surface{}
	var root configSchema
	harness.Must(t, json.Unmarshal([]byte(output(t, "config", "schema")), &root))
	s.addConfig("", &root)
	s.addCommand(t)
	s.addDocuments(t, "version", []byte(output(t, "version", "-o", "json")))
	s.addSource(t)
	return s
}

func output(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	if err != nil {
		t.Fatalf("twgd %q: %v", args, err)
	}
	return string(out)
}

// configSchema is the part of JSON Schema that names keys and their allowed values.
type configSchema struct {
	Properties   map[string]*configSchema
	Items        *configSchema
	AnyOf, OneOf []*configSchema
	Enum         []json.RawMessage
}

func (s surface) addConfig(path string, c *configSchema) {
	for name, child := range c.Properties {
		s.add("config %s.%s", path, name)
		s.addConfig(path+"."+name, child)
	}
	if c.Items != nil {
		s.addConfig(path+"[]", c.Items)
	}
	for _, alternative := range slices.Concat(c.AnyOf, c.OneOf) {
		s.addConfig(path, alternative)
	}
	for _, value := range c.Enum {
		s.add("config %s = %s", path, value)
	}
}

var (
	flagLine    = regexp.MustCompile(`(?m)^  (?:(-\w),|   ) (--[\w-]+)( \S+)?  `)
	commandLine = regexp.MustCompile(`(?m)^(\w[\w-]*)\t`)
)

// addCommand adds a command with its flags and subcommands.
func (s surface) addCommand(t *testing.T, words ...string) {
	name := strings.Join(append([]string{"twgd"}, words...), " ")
	s.add("command %s", name)
	help := output(t, slices.Concat(words, []string{"--help"})...)
	for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
		value := ""
		if m[3] != "" {
			value = " VALUE"
		}
		for _, flag := range strings.Fields(m[1] + " " + m[2]) {
			s.add("flag %s %s%s", name, flag, value)
		}
	}
	if !strings.Contains(help, name+" [command]") {
		return
	}
	for _, m := range commandLine.FindAllStringSubmatch(output(t, slices.Concat([]string{"__complete"}, words, []string{""})...), -1) {
		s.addCommand(t, slices.Concat(words, m[1:])...)
	}
}
