package iceberg

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// trackedPrefix starts the key of a property with a trackedFile.
const trackedPrefix = "twgd.erased."

const trackedVersion = 1

// trackedFile is a file with erased rows that a listing of the data folders does not find, such as an
// imported one.
type trackedFile struct {
	Version  int    `json:"version"`
	Location string `json:"location"`
	Size     int64  `json:"size"`
}

// track records the files that need it, before an erasure removes them from the table.
func (v *view) track(ctx context.Context, files []match) error {
	properties := map[string]string{}
	for _, f := range files {
		inFolder := slices.ContainsFunc(v.dataFolders(), func(folder string) bool { return strings.HasPrefix(f.Location, folder) })
		if !inFolder || !v.isDataFile(objstore.Entry{Key: f.Location, Size: f.Size}) {
			text, _ := json.Marshal(trackedFile{trackedVersion, f.Location, f.Size}) // cannot fail
			properties[trackedPrefix+digest(f.Location)] = string(text)
		}
	}
	return v.setProperties(ctx, properties)
}

// untrack forgets files that no longer exist.
func (v *view) untrack(ctx context.Context, locations []string) error {
	properties := map[string]string{}
	for _, location := range locations {
		properties[trackedPrefix+digest(location)] = ""
	}
	return v.setProperties(ctx, properties)
}

// tracked returns the files that track has recorded.
func (v *view) tracked() (files []objstore.Entry, err error) {
	for key, text := range v.meta.Properties {
		if !strings.HasPrefix(key, trackedPrefix) {
			continue
		}
		var f trackedFile
		if json.Unmarshal([]byte(text), &f) != nil || f.Version != trackedVersion {
			return nil, blocked("its property %q is corrupt or from a newer release; delete the file that it names, and remove it", key)
		}
		files = append(files, objstore.Entry{Key: f.Location, Size: f.Size})
	}
	return files, nil
}
