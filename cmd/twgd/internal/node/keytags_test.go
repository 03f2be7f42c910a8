package node

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks"
)

func TestBuiltInKeysDeclareTheirReachAndRelease(t *testing.T) {
	for _, problem := range newKeyProbe(t, builtin.Kinds()).undeclared(readRecordedKeys(t, recordedKeys), nextRelease(t)) {
		t.Error(problem)
	}
}

// nextRelease returns the version of the source tree, without the suffix of a version in development.
func nextRelease(t *testing.T) string {
	version, err := os.ReadFile("../../app/VERSION")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(strings.TrimSpace(string(version)), "-dev")
}

var (
	// knownTags has the tags that package config reads, and that of encoding/json.
	knownTags = strings.Fields(`yaml doc default auto required replaces enum min max pattern form example secret empty login formerly
		reach setting opaque origin pernode reload when since json`)
	tagPair = regexp.MustCompile(`(\w+):"(?:[^"\\]|\\.)*"`)
)

// undeclared describes the tags that keys lack, and those that have no effect. A key is new unless it is recorded.
func (p *keyProbe) undeclared(recorded map[string]string, release string) (problems []string) {
	for _, key := range p.keys() {
		if key.last().kind != nil {
			continue
		}
		report := func(problem string) { problems = append(problems, fmt.Sprint(key, " ", problem)) }
		parent := key[:len(key)-1]
		tag := key.last().field.Tag
		for _, pair := range tagPair.FindAllStringSubmatch(string(tag), -1) {
			if !slices.Contains(knownTags, pair[1]) {
				report("has the unknown tag " + pair[1] + "; `go doc ./internal/config` lists the tags")
			}
		}
		inherits := p.lookUp(parent).Reach != config.Unclassified
		switch hasReach := tag.Get("reach") != ""; {
		case !hasReach && !inherits && needsReach(key):
			report("does not say which rows its edit affects; add the tag reach with none, planned, new_records, new_rows or source_tables (see config.Class)")
		case hasReach && inherits && parent.last().kind == nil: // the quarantine shares its kinds with the sinks
			report("inherits its reach from " + parent.String() + "; remove its tag reach, or move the key up")
		}
		// The keys of a new kind, and those below a new key, are in no earlier digest.
		isNew := recorded[key.String()] == "" && (len(parent) == 0 || recorded[parent.String()] != "")
		if isNew && tag.Get("since") != release {
			report(fmt.Sprintf("is new; give it the tag since:%q, so that stored digests stay valid", release))
		}
	}
	return problems
}

// needsReach reports whether a key belongs to a stream, and does not just group sections of it.
func needsReach(key keyPath) bool {
	path, inStream := strings.CutPrefix(key.String(), "streams.")
	return inStream && !slices.Contains([]string{"source", "sinks", "decode", "decode.value", "decode.key"}, path)
}

// carelessSink has an option for each mistake.
type carelessSink struct {
	sinks.Config
	Path  string `yaml:"path" since:"0.7.0"`
	Speed int    `yaml:"speed" reach:"none"`
	Depth int    `yaml:"depth" reach:"none" since:"0.6.0"`
	Rack  string `yaml:"rack" reach:"none" since:"0.7.0" pernod:"true"`
	Cache struct {
		Size int `yaml:"size" reach:"new_rows"`
		Age  int `yaml:"age"`
	} `yaml:"cache" reach:"none" since:"0.7.0"`
}

func TestMissingTagsAreNamed(t *testing.T) {
	kinds := builtin.Kinds()
	kinds["sink"] = append(kinds["sink"], config.Kind{Name: "careless", New: func() any { return new(carelessSink) }})
	probe := newKeyProbe(t, kinds)
	recorded := readRecordedKeys(t, recordedKeys)
	recorded["streams.sinks.careless"] = "recorded"
	problems := slices.DeleteFunc(probe.undeclared(recorded, "0.7.0"), func(problem string) bool { return !strings.Contains(problem, ".careless.") })
	want := []string{"careless.path does not say which rows", `careless.speed is new; give it the tag since:"0.7.0"`,
		"careless.depth is new", "careless.rack has the unknown tag pernod", "careless.cache.size inherits its reach"}
	if !slices.EqualFunc(problems, want, strings.Contains) {
		t.Errorf("got %q, want %q", problems, want)
	}
}
