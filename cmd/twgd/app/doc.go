// Package app makes twgd part of a Go program. The program can add its own sources and sinks, and then either offer
// every twgd command or run a configuration inside its own process.
//
// # A custom binary
//
// [Standard] returns a [Program] with the built-in connectors. Add yours, and call [Program.Main]:
//
//	func main() {
//		p := app.Standard()
//		p.AddSource("counter", "Counts up to a limit.", func() sources.Config { return new(Counter) })
//		p.Main()
//	}
//
// Validation, the JSON Schema, the example configuration and `twgd version` derive from the program's list. There is
// no global registry, so programs in one process do not affect each other. The packages [sources] and [sinks] define
// what a connector implements.
//
// # An embedded node
//
// [Program.Run] runs a node until its context is canceled, and [Program.Once] until the sinks have what the sources
// have now. Both take the same YAML as the command, and give the same delivery guarantees. They differ from the
// command in that the process stays the caller's:
//
//   - They install no signal handler, never exit, and do not notify systemd.
//   - They leave the Go memory limit and OpenTelemetry's and Prometheus's globals unchanged.
//   - They do not measure the process's memory. Only the configured budgets and queues apply backpressure, and
//     node.memory_limit only scales these down. A stream that is stuck for lack of memory is not detected.
//   - They serve HTTP only if the configuration sets node.http.
//
// A node locks node.data_dir and listens on the Unix socket in it, so commands such as `twgd status` work. Several
// nodes can run in one process if each has its own data directory. Unless TMPDIR is set, all of them sort in that of the
// first one.
//
// # Compatibility
//
// This package is covered by the compatibility promise in docs/reference/compatibility.md. The text of errors is not.
package app
