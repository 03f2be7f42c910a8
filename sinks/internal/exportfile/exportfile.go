// Package exportfile recognizes the exports that users save in a sink's folder, which an erasure cannot search.
package exportfile

import (
	"path"
	"slices"
	"strings"
)

var (
	formats      = []string{".csv", ".tsv", ".psv", ".txt", ".xml", ".json", ".jsonl", ".ndjson", ".xls", ".xlsx", ".arrow", ".feather", ".orc", ".parquet", ".zip"}
	compressions = []string{".gz", ".zst", ".bz2", ".xz"}
	// rowless has the beginnings of the names under which twgd and query engines keep their state, and of common notes.
	rowless = []string{"_twg", "_ranges/", "_delta_", "_checkpoint", "_schemas/", "_spark_metadata/", "_metadata/", ".hoodie/", "readme.", "license."}
)

// Is reports whether a key, relative to the sink's folder, names a file of rows in a common format. It excludes
// Iceberg's metadata and the state of engines.
func Is(key string) bool {
	key = "/" + strings.ToLower(key)
	if slices.Contains(compressions, path.Ext(key)) {
		key = strings.TrimSuffix(key, path.Ext(key))
	}
	isState := slices.ContainsFunc(rowless, func(name string) bool { return strings.Contains(key, "/"+name) })
	return slices.Contains(formats, path.Ext(key)) && !isState && !strings.HasSuffix(key, ".metadata.json")
}
