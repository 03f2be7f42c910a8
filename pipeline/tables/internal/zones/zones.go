// Package zones has the time zones of queries. time.LoadLocation prefers the machine's files, so two
// nodes could derive different rows from one record. This package reads only its own copy.
package zones

import (
	"archive/zip"
	_ "embed"
	"io/fs"
	"strings"
	"sync"
	"time"
)

// archive is release 2025c of the IANA Time Zone Database, which is in the public domain, as compiled in
// lib/time/zoneinfo.zip of Go 1.26. Another release changes the results of queries, and needs a new plan
// version.
//
//go:embed iana-2025c.zip
var archive string

// maxName exceeds the length of every name.
const maxName = 64

type zone struct {
	name string
	load func() *time.Location
}

// byName has lower-case keys. It omits names such as CET, which PostgreSQL reads as fixed offsets.
var byName = sync.OnceValue(func() map[string]zone {
	files, all := must(zip.NewReader(strings.NewReader(archive), int64(len(archive)))), map[string]zone{}
	for _, f := range files.File {
		if f.Name == "UTC" || strings.Contains(f.Name, "/") {
			all[strings.ToLower(f.Name)] = zone{f.Name, sync.OnceValue(func() *time.Location {
				return must(time.LoadLocationFromTZData(f.Name, must(fs.ReadFile(files, f.Name))))
			})}
		}
	}
	return all
})

// must is for reading the archive, all of which the tests load.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Find returns UTC or a zone such as Europe/Berlin, ignoring case. It returns nil for any other name.
func Find(name string) *time.Location {
	if len(name) > maxName {
		return nil
	}
	if z, ok := byName()[strings.ToLower(name)]; ok {
		return z.load()
	}
	return nil
}

// Names returns the names of all zones, in no particular order.
func Names() (names []string) {
	for _, z := range byName() {
		names = append(names, z.name)
	}
	return names
}
