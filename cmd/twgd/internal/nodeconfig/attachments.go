package nodeconfig

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// Attachment is a schema file with its imports, or a WebAssembly module, as it was when the configuration was loaded.
type Attachment struct {
	Option string // the path within the stream, such as decode.value.schema
	Digest string // of the contents

	paths []string // including the places where an import was not found
	state string   // of the paths, before they were read
}

// Attachments returns the attached files of a stream. There are none unless c comes from Load.
func (c *Config) Attachments(stream string) []Attachment { return c.attachments[stream] }

func readAttachments(s *pipeline.Config) (all []Attachment) {
	attach := func(option string, paths ...string) {
		state := statFiles(paths...)
		all = append(all, Attachment{option, hashFiles(paths), paths, state})
	}
	if s.Decode.Value.Schema != "" {
		attach("decode.value.schema", schemaPaths(&s.Decode.Value)...)
	}
	if s.Decode.Key.Schema != "" {
		attach("decode.key.schema", schemaPaths(&s.Decode.Key)...)
	}
	for _, f := range s.Functions {
		if f.Wasm != "" {
			attach("functions["+f.Name+"].wasm", f.Wasm)
		}
	}
	return all
}

// schemaPaths returns the files that a decoder tries to read. Faults are left to the decoder.
func schemaPaths(v *schema.ValueConfig) []string {
	name := strings.TrimPrefix(v.Schema, "file://")
	paths := []string{name}
	if v.Format != "protobuf" {
		return paths
	}
	text, _ := config.ReadText(name)
	_, _ = protobuf.WithImports(name, text, func(imported string) (string, error) {
		for _, dir := range append(slices.Clip(v.ImportPaths), filepath.Dir(name)) {
			path := filepath.Join(dir, imported)
			paths = append(paths, path)
			if text, err := config.ReadText(path); err == nil {
				return text, nil
			}
		}
		return "", nil
	})
	return paths
}

// hashFiles hashes the contents of the regular files that can be read.
func hashFiles(paths []string) string {
	h := sha256.New()
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if f, err := os.Open(path); err == nil {
			n, _ := io.Copy(h, f)
			fmt.Fprintln(h, n)
			f.Close()
		}
	}
	return fmt.Sprintf("%.12x", h.Sum(nil))
}
