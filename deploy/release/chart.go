package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
)

var chartVersions = regexp.MustCompile(`(?m)^(version|appVersion): .*$`)

// chart packs deploy/chart as "helm package" would, with the version of the commit.
func (r *release) chart(context.Context) error {
	dir := filepath.Join(r.root, "deploy/chart")
	entries, err := filesBelow(dir)
	if err != nil {
		return err
	}
	var files []entry
	for _, e := range entries {
		if e.name[len(e.name)-1] == '/' {
			continue // helm's archives have none
		}
		if e.name == "Chart.yaml" {
			text, err := os.ReadFile(e.from)
			if err != nil {
				return err
			}
			e.from, e.data = "", chartVersions.ReplaceAll(text, []byte("$1: "+r.version))
		}
		e.name = "twgd/" + e.name
		files = append(files, e)
	}
	return r.archive("twgd-"+r.version+".tgz", files)
}
