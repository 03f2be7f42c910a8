package nodeconfig

import (
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks/delta"
)

// checkDeltaFolders refuses other data within the folder of a Delta table, where any engine's VACUUM would delete it.
func (c *Config) checkDeltaFolders(d *config.File) {
	places, tables := map[string]config.Location{"cluster.backup.to": c.Cluster.Backup.To}, map[string]config.Location{}
	if filepath.IsAbs(c.Node.DataDir) {
		places["node.data_dir"] = config.Location((&url.URL{Scheme: "file", Path: c.Node.DataDir}).String())
	}
	for i, s := range c.Streams {
		path := fmt.Sprintf("streams[%d].", i)
		if s.Raw.To != "" {
			places[path+map[bool]string{false: "raw.to", true: "state.to"}[s.Sole()]] = s.Raw.To.Below(s.Name)
		}
		if d.Given(path + "quarantine.to") {
			places[path+"quarantine.to"] = s.Quarantine.To.Below(s.Name)
		}
		for j, k := range s.Sinks {
			if k.Options == nil {
				continue
			}
			key := fmt.Sprintf("%ssinks[%d].%s.to", path, j, k.Kind)
			places[key], _ = config.ParseLocation(k.Options.Target(s.Name)) // most targets are not locations
			if options, ok := k.Options.(*delta.Config); ok && options.To != "" {
				tables[key] = options.To
			}
		}
	}
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		folder, store, _ := strings.Cut(tables[table].Place(), "?")
		for _, key := range slices.Sorted(maps.Keys(places)) {
			if place, in, _ := strings.Cut(places[key].Place(), "?"); in == store && strings.HasPrefix(place, strings.TrimSuffix(folder, "/")+"/") && place != folder {
				d.Problem(table, config.Problem{Text: key + " is within this folder, so a VACUUM of the table would delete its data; give the table a folder of its own"})
			}
		}
	}
}
