package nodeconfig

import (
	"maps"
	"os"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
)

// releasedSource is a source as one release has it.
type releasedSource struct {
	idleSource
	Path string `yaml:"path" reach:"new_records"`
}

// laterSource is the same source in the next release.
type laterSource struct {
	idleSource
	Path    string          `yaml:"path" reach:"new_records"`
	Timeout config.Duration `yaml:"timeout" reach:"none" since:"0.7.0" default:"60s"`
	Tags    *[]string       `yaml:"tags" reach:"none" since:"0.7.0" auto:"all"`
	Cache   struct {
		Entries int    `yaml:"entries" default:"10"`
		Folder  string `yaml:"folder" pernode:"true"`
	} `yaml:"cache" reach:"none" since:"0.7.0"`
}

type idleSource struct{ sources.Config }

func (idleSource) Check(sources.Report) {}

func (idleSource) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", nil, ""
}

func TestLaterOptionsChangeNoDigestWhileTheyHaveTheirDefaults(t *testing.T) {
	digests := func(source sources.Config, keys string) map[string]string {
		kinds := builtin.Kinds()
		kinds["source"] = append(kinds["source"], config.Kind{Name: "custom", New: func() any { return source }})
		text := `{node: {id: a}, streams: [{name: s, raw: {to: "file:///raw"}, source: {custom: {path: p, ` + keys + `}}}]}`
		c, err := Parse(Format(kinds), []config.Text{{Data: []byte(text)}}, os.LookupEnv, Peer{})
		if err != nil {
			t.Fatal(err)
		}
		all, err := c.Digests()
		if err != nil {
			t.Fatal(err)
		}
		return all["s"]
	}
	released := digests(new(releasedSource), "")
	for keys, same := range map[string]bool{
		"":                     true,
		"timeout: 1m":          true,
		"cache: {entries: 10}": true,
		"cache: {folder: /a}":  true,
		"timeout: 0s":          false,
		"tags: [a]":            false,
		"cache: {entries: 11}": false,
	} {
		if got := maps.Equal(digests(new(laterSource), keys), released); got != same {
			t.Errorf("with {%s}, the digests are those of the release: %v, want %v", keys, got, same)
		}
	}
}
