package node

import (
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// untaggedSource is a custom source that declares no classes.
type untaggedSource struct {
	sources.Config
	URL       string            `yaml:"url"`
	Listen    string            `yaml:"listen"`
	Brokers   []string          `yaml:"brokers"`
	KeyFile   string            `yaml:"key_file"`
	RateLimit int               `yaml:"rate_limit"`
	Path      string            `yaml:"path"`
	Body      string            `yaml:"body"`
	Headers   map[string]string `yaml:"headers"`
	Format    string            `yaml:"format"`
	Tables    []string          `yaml:"tables"`
	To        string            `yaml:"to"`
	Unknown   string            `yaml:"unknown"`
	Fetch     untaggedKeys      `yaml:"fetch"`
	Start     untaggedKeys      `yaml:"start"`
	Other     untaggedKeys      `yaml:"other"`
}

func (*untaggedSource) Describe() sources.Description { return sources.Description{} }

// untaggedSink is a custom sink that declares no classes.
type untaggedSink struct {
	sinks.Config
	To          string         `yaml:"to"`
	Table       untaggedKeys   `yaml:"table"`
	Rows        string         `yaml:"rows"`
	Unnest      bool           `yaml:"unnest"`
	Nul         string         `yaml:"nul"`
	Command     string         `yaml:"command"`
	Metadata    string         `yaml:"metadata"`
	Retain      int            `yaml:"retain"`
	Listen      string         `yaml:"listen"`
	User        string         `yaml:"user"`
	Unknown     string         `yaml:"unknown"`
	Format      untaggedKeys   `yaml:"format"`
	Roll        untaggedKeys   `yaml:"roll"`
	Batch       []untaggedKeys `yaml:"batch"`
	Overrides   []untaggedKeys `yaml:"overrides"`
	PartitionBy []untaggedKeys `yaml:"partition_by"`
}

// untaggedKeys has names that mean something only at the top of a connector's options, at any depth, or nowhere.
type untaggedKeys struct {
	Name    string `yaml:"name"`
	To      string `yaml:"to"`
	Rows    int    `yaml:"rows"`
	Rack    string `yaml:"rack"`
	Token   string `yaml:"token"`
	MaxSize int    `yaml:"max_size"`
}

func TestUntaggedKeysOfCustomConnectorsAreClassifiedByName_Slow(t *testing.T) {
	t.Parallel()
	kinds := builtin.Kinds()
	kinds["source"] = append(kinds["source"], config.Kind{Name: "custom", New: func() any { return new(untaggedSource) }})
	kinds["sink"] = append(kinds["sink"], config.Kind{Name: "custom", New: func() any { return new(untaggedSink) }})
	probe := newKeyProbe(t, kinds)
	keys := slices.DeleteFunc(probe.keys(), func(key keyPath) bool { return len(key) < 3 || key[2].name() != "custom" })
	probe.compareWith("testdata/custom-keys.txt", keys)
}
