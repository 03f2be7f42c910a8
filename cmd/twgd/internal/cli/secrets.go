package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
)

// credentials says which parts of a configuration a command authenticates with.
type credentials struct{ source, registry, sinks, queries, cluster bool }

// credentialsOf returns the credentials that a command uses.
func credentialsOf(cmd *cobra.Command) credentials {
	switch strings.TrimPrefix(cmd.CommandPath(), "twgd ") {
	case "raw ls", "raw verify", "quarantine ls", "quarantine cat", "quarantine causes", "columns show", "columns accept", "columns decline", "sink accept-rejects", "sink keep-earlier-rows", "sink pause", "sink resume", "leave":
		return credentials{}
	case "raw cat":
		return credentials{registry: cmd.Flags().Changed("decode")}
	case "tap", "sql":
		return credentials{registry: true, queries: true}
	case "audit":
		return credentials{source: cmd.Flag("skip-source").Value.String() != "true", sinks: true, registry: cmd.Flags().Changed("values") || cmd.Flags().Changed("sample")}
	case "forget", "columns retype", "sink rebuild":
		return credentials{registry: true, sinks: true}
	case "remove":
		return credentials{source: cmd.Flag("skip-source").Value.String() != "true", sinks: cmd.Flags().Changed("tables")}
	case "backup ls", "backup verify", "restore":
		return credentials{cluster: true}
	}
	return credentials{source: true, registry: true, sinks: true, cluster: true}
}

// sections returns the path prefixes of these credentials for one stream, or for all streams if the
// name is empty.
func (c credentials) sections(cfg *nodeconfig.Config, stream string) (prefixes []string) {
	add := func(used bool, prefix string) {
		if used {
			prefixes = append(prefixes, prefix)
		}
	}
	selected := func(s pipeline.Config) bool { return stream == "" || s.Named(stream) }
	add(c.cluster, "cluster.")
	for i, s := range cfg.Streams {
		add(c.source && selected(s), fmt.Sprintf("streams[%d].source.", i))
		add(c.sinks && selected(s), fmt.Sprintf("streams[%d].sinks[", i))
		add((c.sinks || c.queries) && selected(s), fmt.Sprintf("streams[%d].secrets[", i))
		for j, r := range cfg.Registries {
			add(c.registry && selected(s) && s.Decode.UsesRegistry(r.Name), fmt.Sprintf("registries[%d].", j))
		}
	}
	return prefixes
}

// loadFor loads a configuration for a command that does not run a node. Credentials that the
// command does not use may be unavailable.
func (prog *Program) loadFor(cmd *cobra.Command, path string) (*nodeconfig.Config, error) {
	cfg, err := prog.loadUsable(cmd, path)
	if err != nil {
		return nil, err
	}
	return cfg, cfg.Skipped()
}

// loadForStream is loadFor for a command that concerns only one stream. If that is named, the files of other
// streams may be invalid.
func (prog *Program) loadForStream(cmd *cobra.Command, path, stream string) (*nodeconfig.Config, error) {
	cfg, err := prog.loadUsable(cmd, path)
	if err != nil {
		return nil, err
	}
	if _, err := chosen(cfg, stream); err != nil || stream == "" {
		return cfg, cfg.Skipped()
	}
	return cfg, nil
}

// loadUsable is loadFor, but leaves out invalid files. The caller must report Config.Skipped.
func (prog *Program) loadUsable(cmd *cobra.Command, path string) (*nodeconfig.Config, error) {
	files, err := nodeconfig.ReadFiles(path)
	if err != nil {
		return nil, err
	}
	var required []string
	format := prog.Format
	format.Unused = func(key string) bool {
		return !slices.ContainsFunc(required, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	cfg, err := nodeconfig.ParseUsable(format, files, os.LookupEnv, nodeconfig.Peer{}) // the first pass finds the streams and their registries
	if err == nil {
		prog.useDataDir(cfg)
		stream, _ := cmd.Flags().GetString("stream") // empty if the command has no such flag
		required = credentialsOf(cmd).sections(cfg, stream)
		cfg, err = nodeconfig.ParseUsable(format, files, os.LookupEnv, nodeconfig.Peer{})
	}
	return cfg, exit.With(exit.Usage, err)
}
