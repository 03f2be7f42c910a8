// Command twgd stores streams in a durable raw store, and writes them from there into Parquet,
// Postgres and more.
package main

import (
	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/cli"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

//go:generate go test ./internal/cli -run ^(TestReferenceIsCurrent|TestCommandReferenceIsCurrent|TestMetricsAreDocumented)$ -update

// Set by the linker.
var (
	version = "dev"
	commit  = "unknown"
)

func main() {
	p := cli.Program{Build: node.Build{Version: version, Commit: commit}, Format: nodeconfig.Format(builtin.Kinds())}
	p.Main()
}
