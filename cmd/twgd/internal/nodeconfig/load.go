package nodeconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// Format returns the format of a configuration that may use the given kinds of sources, sinks and registries.
func Format(kinds map[string][]config.Kind) config.Format {
	return config.Format{
		File: new(Config), Kinds: kinds, Location: objstore.Check,
		Binary: []string{"cluster.secret"}, // nodes of every release must derive the same keys from it
	}
}

// Peer holds command-line options of a node that joins a cluster. They count as if the file had
// them.
type Peer struct {
	Address string // of a node, host:port; added to cluster.join
	Secret  string // replaces cluster.secret, unless empty
}

// Parse decodes and checks the files of a configuration. env looks up environment variables.
func Parse(f config.Format, files []config.Text, env func(string) (string, bool), j Peer) (*Config, error) {
	c := new(Config)
	loaded, err := f.Load(files, env, c, func(d *config.File) {
		if j.Address != "" {
			c.Cluster.Join = append(c.Cluster.Join, j.Address)
		}
		if j.Secret != "" {
			c.Cluster.Secret = config.Secret(j.Secret)
			d.Secret(j.Secret)
		}
		c.file = d
		c.complete(d)
		c.check(d)
	})
	if err != nil {
		return nil, err
	}
	c.loaded = loaded
	return c, nil
}

// Load reads and checks a configuration: a file, or all files of a directory.
func Load(f config.Format, path string, j Peer) (*Config, error) {
	return load(path, func(files []config.Text) (*Config, error) { return Parse(f, files, os.LookupEnv, j) })
}

// LoadUsable is Load, but leaves out invalid files as ParseUsable does.
func LoadUsable(f config.Format, path string, j Peer) (*Config, error) {
	return load(path, func(files []config.Text) (*Config, error) { return ParseUsable(f, files, os.LookupEnv, j) })
}

func load(path string, parse func([]config.Text) (*Config, error)) (*Config, error) {
	files, err := ReadFiles(path)
	if err != nil {
		return nil, err
	}
	texts := hashTexts(files) // before Parse reads the secrets, so that no change is missed
	cfg, err := parse(files)
	if err != nil {
		return nil, exit.With(exit.Usage, err)
	}
	cfg.recordFiles(path, texts)
	return cfg, nil
}

// LoadNode reads the section node of a configuration, without its secrets. The rest need not be valid YAML.
func LoadNode(f config.Format, path string) (*Node, error) {
	files, err := ReadFiles(path)
	if err != nil {
		return nil, err
	}
	node, err := parseNode(f, files)
	if err != nil {
		if sections, ok := nodeSections(files); ok {
			if alone, err := parseNode(f, sections); err == nil {
				return alone, nil
			}
		}
	}
	return node, err
}

func parseNode(f config.Format, files []config.Text) (*Node, error) {
	c := new(Config)
	f.Only = "node"
	_, err := f.Load(files, os.LookupEnv, c, func(d *config.File) {
		if !d.Given("node.id") {
			c.completeID(d)
		}
	})
	return &c.Node, exit.With(exit.Usage, err)
}

// ReadFiles reads a configuration file, or the YAML files of a directory in the order of their names.
func ReadFiles(path string) (files []config.Text, err error) {
	if path == "" {
		return nil, exit.With(exit.Usage, fmt.Errorf("no configuration file: pass -c FILE, or create one with `twgd config example`"))
	}
	names := []string{path}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if names, err = yamlIn(path); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, exit.With(exit.Usage, fmt.Errorf("reading the configuration: %w; `twgd config example` prints one", err))
		}
		if err != nil {
			return nil, exit.With(exit.Usage, fmt.Errorf("reading the configuration: %w", err))
		}
		files = append(files, config.Text{Name: name, Data: data})
	}
	return files, nil
}

// yamlIn lists the YAML files of a directory. It leaves out hidden ones, which editors make and in
// which a ConfigMap keeps its versions.
func yamlIn(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, exit.With(exit.Usage, fmt.Errorf("reading the configuration: %w", err))
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !strings.HasPrefix(e.Name(), ".") && (ext == ".yaml" || ext == ".yml") {
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	if len(names) == 0 {
		return nil, exit.With(exit.Usage, fmt.Errorf("reading the configuration: no *.yaml files in %s", dir))
	}
	return names, nil
}
