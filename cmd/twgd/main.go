// Command twgd stores streams in a durable raw store, and writes them from there into Parquet,
// Postgres and more.
package main

import "github.com/stream-arrow/twgd/cmd/twgd/app"

//go:generate go test ./internal/cli -run ^(TestReferenceIsCurrent|TestCommandReferenceIsCurrent|TestMetricsAreDocumented)$ -update

// Set by the linker.
var (
	version = "dev"
	commit  = "unknown"
)

func main() {
	p := app.Standard()
	p.Version, p.Commit = version, commit
	p.Main()
}
