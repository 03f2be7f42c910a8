package simulation

import (
	"fmt"
	"slices"
	"strings"
)

// icebergFile is an entry of a manifest list or a manifest.
type icebergFile struct {
	key     string
	deletes bool // it is a file of position deletes
}

// position identifies a row of a data file.
type position struct {
	file string
	row  int
}

func keyOf(location string) string { return strings.TrimPrefix(location, bucketURL) }

// liveFile returns the file that an Avro record names, unless the record is of another kind or marks the file as deleted.
func liveFile(record map[string]any) (f icebergFile, ok bool) {
	const statusDeleted, contentData = 2, 0
	if location, ok := record["manifest_path"].(string); ok {
		return icebergFile{key: keyOf(location)}, true
	}
	file, ok := record["data_file"].(map[string]any)
	if !ok || record["status"].(int32) == statusDeleted {
		return f, false
	}
	return icebergFile{key: keyOf(file["file_path"].(string)), deletes: file["content"].(int32) != contentData}, true
}

// icebergFiles returns the data and delete files of a table's current snapshot.
func (r *reader) icebergFiles(t table) (files []icebergFile, err error) {
	snapshot := r.catalog.tables.Current(t.String())
	if snapshot == nil {
		return nil, nil
	}
	list := r.read(keyOf(snapshot.ManifestList))
	if list == nil {
		return nil, missingFile(t, snapshot.ManifestList)
	}
	for _, entry := range list.files {
		manifest := r.read(entry.key)
		if manifest == nil {
			return nil, missingFile(t, entry.key)
		}
		files = append(files, manifest.files...)
	}
	return files, nil
}

func missingFile(t table, name string) error {
	return fmt.Errorf("the current snapshot of %v needs %s, which does not exist", t, name)
}

func (r *reader) icebergRows(t table) (rows []row, err error) {
	files, err := r.icebergFiles(t)
	if err != nil {
		return nil, err
	}
	deleted := map[position]bool{}
	for _, f := range files {
		c := r.read(f.key)
		if c == nil {
			return nil, missingFile(t, f.key)
		}
		for _, p := range c.deletes {
			deleted[p] = true
		}
	}
	for _, f := range slices.DeleteFunc(files, func(f icebergFile) bool { return f.deletes }) {
		for i, one := range r.read(f.key).rows {
			if !deleted[position{f.key, i}] {
				rows = append(rows, one)
			}
		}
	}
	return rows, nil
}
