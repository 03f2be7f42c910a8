// Package exportfile recognizes the exports that users save in a sink's folder, which an erasure cannot search.
package exportfile

import (
	"path"
	"slices"
	"strings"
)

var (
	formats      = []string{".csv", ".tsv", ".json", ".jsonl", ".ndjson", ".xls", ".xlsx", ".arrow", ".feather", ".orc", ".parquet", ".zip"}
	compressions = []string{".gz", ".zst", ".bz2", ".xz"}
)

// Is reports whether a key, relative to the sink's folder, names a file of rows in a common format. It excludes
// Iceberg's metadata and the hidden names under which engines keep their state.
func Is(key string) bool {
	key = "/" + strings.ToLower(key)
	if slices.Contains(compressions, path.Ext(key)) {
		key = strings.TrimSuffix(key, path.Ext(key))
	}
	hidden := strings.Contains(key, "/_") || strings.Contains(key, "/.")
	return slices.Contains(formats, path.Ext(key)) && !hidden && !strings.HasSuffix(key, ".metadata.json")
}
