package node

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/config"
)

var update = flag.Bool("update", false, "add new keys to the files in testdata")

// recordedKeys has a line for each built-in key.
const recordedKeys = "testdata/keys.txt"

func TestRecordedKeysKeepTheirClasses_Slow(t *testing.T) {
	t.Parallel()
	probe := newKeyProbe(t, builtin.Kinds())
	if problems := probe.undeclared(readRecordedKeys(t, recordedKeys), nextRelease(t)); len(problems) > 0 { // -update must not record such a key
		t.Fatal(strings.Join(problems, "\n"))
	}
	probe.compareWith(recordedKeys, probe.keys())
}

// compareWith compares keys with their lines in a file. The flag -update adds lines, but never changes one.
func (p *keyProbe) compareWith(file string, keys []keyPath) {
	recorded := readRecordedKeys(p.t, file)
	var text strings.Builder
	var problems []string
	for _, key := range keys {
		line := p.describe(key)
		text.WriteString(line + "\n")
		want, isRecorded := recorded[key.String()]
		delete(recorded, key.String())
		if isRecorded && line != want {
			problems = append(problems, "a recorded key has changed:\n  got  "+line+"\n  want "+want)
		}
		if !isRecorded && !*update {
			problems = append(problems, key.String()+" is not recorded; run `go generate ./cmd/twgd`")
		}
	}
	for path := range recorded {
		problems = append(problems, path+" is recorded, but no longer exists")
	}
	if len(problems) > 0 {
		p.t.Fatalf("%d keys differ from %s. A line may be deleted only if no release has its key.\n%s",
			len(problems), file, strings.Join(problems[:min(len(problems), 10)], "\n"))
	}
	if *update {
		if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
			p.t.Fatal(err)
		}
	}
}

// readRecordedKeys returns the lines of a file by the paths of their keys.
func readRecordedKeys(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := map[string]string{}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		path, _, _ := strings.Cut(line, " ")
		lines[path] = line
	}
	return lines
}

// describe returns the line of a key: its path, its declared classes, and what an edit of it does.
func (p *keyProbe) describe(key keyPath) string {
	words := append([]string{key.String()}, p.declared(key)...)
	if key.mapping() == nil {
		words = append(words, p.behavior(key)...)
	}
	return strings.Join(words, " ")
}

// declared returns those classes of a key that the probe cannot observe.
func (p *keyProbe) declared(key keyPath) (words []string) {
	k := p.lookUp(key)
	if k.Reach != config.Unclassified {
		words = append(words, "reach="+reachNames[k.Reach])
	}
	if k.Origin {
		words = append(words, "origin")
	}
	if k.Since != "" {
		value, _ := k.ShownDefault()
		words = append(words, fmt.Sprint("later_default=", value))
	}
	if k.IsLogin() {
		words = append(words, "login")
	}
	return words
}

var reachNames = map[config.Reach]string{
	config.NoRows: "none", config.Planned: "planned", config.NewRecords: "new_records", config.NewRows: "new_rows", config.SourceTables: "source_tables",
}

// lookUp returns a key with its class.
func (p *keyProbe) lookUp(key keyPath) config.Key {
	k := p.before.Loaded().Root()
	for i, step := range key {
		k = k.Below(step.name())
		if i == len(key)-1 {
			break
		}
		t := step.field.Type
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch t.Kind() {
		case reflect.Slice:
			k = k.Element()
		case reflect.Map:
			k = k.Below(userKey)
		}
	}
	return k
}
