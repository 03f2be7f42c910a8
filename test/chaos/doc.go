// Package chaos is a seeded soak of five real nodes under overlapping faults. docs/internals/development.md
// describes the method.
//
// Producers record what they send and what is acknowledged in a journal. A checker in Python, which
// shares no code with twgd, compares the sinks with that journal whenever a node claims to have
// caught up, and once more at the end.
//
// To add a source, write a producer in producers_test.go. To add a sink, write a reader in
// readers.py. Then add either to the table in streams_test.go. Faults are listed in faults_test.go.
//
// restore_test.go uses the same servers, producers and readers to restore raw from an earlier copy, and
// expiry_test.go to let maintenance race with the expiry of snapshots and rows.
package chaos
