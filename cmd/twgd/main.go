// Command twgd stores streams in a durable raw store, and writes them from there into Parquet,
// Postgres and more.
package main

import (
	"cmp"
	"runtime/debug"

	"github.com/stream-arrow/twgd/cmd/twgd/app"
)

//go:generate go test ./internal/cli -run ^(TestGolden|TestReferenceIsCurrent|TestCommandReferenceIsCurrent|TestMetricsAreDocumented)$ -update
//go:generate go test ./internal/node -run ^TestRecordedKeysKeepTheirClasses_Slow$ -update

// The linker may set these.
var version, commit string

func main() {
	p := app.Standard()
	p.Version, p.Commit = cmp.Or(version, p.Version), cmp.Or(commit, revision(), p.Commit)
	p.Main()
}

// revision returns the commit that a plain go build has recorded, or "".
func revision() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return ""
}
