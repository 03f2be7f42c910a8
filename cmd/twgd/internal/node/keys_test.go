package node

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/sources"
)

var update = flag.Bool("update", false, "add new keys to the files in testdata")

// The probe cannot observe these three lists, so they are copies.
var (
	originOptions = []string{"from", "url", "listen", "path", "queue", "address", "table", "topics", "topics_regex", "slot", "include"}
	logins        = []string{"user", "username", "password", "token", "token_file", "oauth2", "sigv4"}
	laterDefaults = map[string]string{
		"audit.time_share":             "0",
		"decode.key.connector":         "",
		"decode.key.nulls":             "keep",
		"decode.value.connector":       "",
		"decode.value.nulls":           "keep",
		"sinks.iceberg.columns":        "all",
		"decode.key.debezium_types":    "logical",
		"decode.value.debezium_types":  "logical",
		"sinks.iceberg.overrides":      "[]",
		"sinks.delta.overrides":        "[]",
		"sinks.iceberg.retain":         "0s",
		"sinks.delta.retain":           "0s",
		"sinks.postgres.retain":        "0s",
		"sinks.heartbeat":              "0s",
		"sinks.parquet.glue.use_types": "false",
		"state.retain":                 "0s",
		"tables.outcomes":              "",
	}
)

func TestRecordedKeysKeepTheirClasses(t *testing.T) {
	probe := newKeyProbe(t, builtin.Kinds())
	probe.compareWith("testdata/keys.txt", probe.keys())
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
	names := strings.Split(key.String(), ".")
	reach := change.Unclassified
	switch {
	case names[0] != "streams" || len(names) == 1:
	case names[1] == "source":
		if len(names) > 3 {
			reach = change.ReachOf(change.OfSource, names[3])
			_, described := key[2].kind.New().(sources.Described)
			if described && slices.Contains(originOptions, names[3]) {
				words = append(words, "origin")
			}
		}
	case names[1] == "sinks":
		if len(names) > 3 {
			reach = change.ReachOf(change.OfSink, names[3])
		} else if len(names) == 3 && key[2].kind == nil {
			reach = change.ReachOf(change.OfSink, names[2])
		}
	case names[1] == "decode":
		if len(names) > 2 {
			reach = change.ReachOf(change.OfDecode, names[min(len(names)-1, 3)])
		}
	default:
		reach = change.ReachOf(change.OfStream, names[1])
	}
	if reach != change.Unclassified {
		words = slices.Insert(words, 0, "reach="+[]string{"", "none", "planned", "new_records", "new_rows", "source_tables"}[reach])
	}
	if value, isLater := laterDefaults[strings.Join(names[1:], ".")]; isLater {
		words = append(words, "later_default="+value)
	}
	if slices.Contains(logins, names[len(names)-1]) {
		words = append(words, "login")
	}
	return words
}
