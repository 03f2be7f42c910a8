package nodeconfig

import (
	"bytes"
	"errors"
	"regexp"
	"slices"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/config"
)

// ParseUsable is Parse, but leaves out the invalid files that have only streams, provided that a stream remains.
// A conflict between two such files is still an error, because either may be the wrong one.
func ParseUsable(f config.Format, files []config.Text, env func(string) (string, bool), j Peer) (*Config, error) {
	cfg, whole := Parse(f, files, env, j)
	if whole == nil || len(files) < 2 {
		return cfg, whole
	}
	common, usable := slices.Clone(files), slices.Clone(files)
	var optional []int
	for i, file := range files {
		if version, ok := onlyStreams(file.Data); ok {
			common[i].Data, optional = version, append(optional, i)
		}
	}
	var skipped config.Problems
	for _, i := range optional {
		trial := slices.Clone(common)
		trial[i] = files[i]
		_, err := Parse(f, trial, env, j)
		problems, _ := errors.AsType[config.Problems](err)
		for _, p := range problems {
			if p.File == files[i].Name {
				p.Path = streamIndex.ReplaceAllString(p.Path, "") // it does not count the other files
				usable[i], skipped = common[i], append(skipped, p)
			}
		}
	}
	cfg, err := Parse(f, usable, env, j)
	if err != nil || len(cfg.Streams) == 0 {
		return nil, whole
	}
	cfg.skipped = skipped
	return cfg, nil
}

// Skipped returns the mistakes of the files that ParseUsable has left out, with their exit code, or nil.
func (c *Config) Skipped() error {
	if len(c.skipped) == 0 {
		return nil
	}
	return exit.With(exit.Usage, c.skipped)
}

var (
	streamIndex = regexp.MustCompile(`^streams\[\d+\]\.?`)
	topLevelKey = regexp.MustCompile(`^\x{feff}?["']?(\w+)["']?[ \t]*:`)
	// nodeKey also matches in a file whose indentation is wrong.
	nodeKey = regexp.MustCompile(`(?m)^[ \t]*(node|cluster|registries)[ \t]*:`)
	dataDir = regexp.MustCompile(`(?m)^[^#\n]*\bdata_dir\b`)
)

// splitSections returns the lines of a file by their top-level key. The file need not be valid YAML.
func splitSections(data []byte) map[string][]byte {
	sections, key := map[string][]byte{}, ""
	for line := range bytes.Lines(data) {
		if m := topLevelKey.FindSubmatch(line); m != nil {
			key = string(m[1])
		}
		sections[key] = append(sections[key], line...)
	}
	return sections
}

// onlyStreams reports whether a file has streams and no other section. It returns the file's version, which also
// selects the defaults of the other files.
func onlyStreams(data []byte) (version []byte, ok bool) {
	sections := splitSections(data)
	for key := range sections {
		if key != "" && key != "streams" && key != "version" {
			return nil, false
		}
	}
	return sections["version"], sections["streams"] != nil && !nodeKey.Match(data)
}

// nodeSections reduces the files to their section node. ok is false if that might select another data directory.
func nodeSections(files []config.Text) (reduced []config.Text, ok bool) {
	for _, f := range files {
		for key, text := range splitSections(f.Data) {
			if key == "node" {
				reduced = append(reduced, config.Text{Name: f.Name, Data: text})
			} else if dataDir.Match(text) {
				return nil, false
			}
		}
	}
	return reduced, len(reduced) > 0
}
