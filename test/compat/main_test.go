//go:build e2e

// Package compat checks the promise of docs/reference/compatibility.md against each release in
// testdata/releases. A release's folder has these files, all written by -record:
//
//	state.zip       everything that the release stored while it ran testdata/twgd.yaml
//	connectors.zip  the same for testdata/connectors.yaml, from 0.2.0 on
//	replicas.zip    the same for testdata/replicas.yaml, from 0.3.0 on
//	unfinished.zip  the same for testdata/unfinished.yaml, from 0.4.0 on
//	requests.zip    the same for testdata/requests.yaml, from 0.5.0 on
//	markers.zip     the same for the files in testdata/markers, from 0.6.0 on
//	surface.txt     its config keys, commands, flags, exit codes, routes, JSON fields and metrics
//	api.zip.zst     the export data of its public Go packages
//
// testdata/format1 has the data of commit 4dd2360, which needs `twgd migrate`.
package compat

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var (
	recordAs = flag.String("record", "", "first record the program and -source as the release of this name")
	source   = flag.String("source", "../..", "the source tree of the program under test")
)

const (
	releases  = "testdata/releases"
	onlyKafka = "0.1.0" // the release that has no other source, and none of the features of connectors.yaml
)

var (
	program  string
	postgres *servers.PostgresServer
)

func TestMain(m *testing.M) {
	if err := run(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(m *testing.M) error {
	flag.Parse()
	if flag.Lookup("test.run").Value.String() == "" { // slow tests run only when they are selected
		if err := flag.Set("test.skip", "_Long$"); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "twgd-compat-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if program, err = harness.Build(context.Background(), dir); err != nil {
		return err
	}
	if postgres, err = servers.Postgres(context.Background(), servers.PostgresOptions{}); err != nil {
		return err
	}
	defer postgres.Close()
	m.Run()
	return nil
}

// parallelUnlessRecording keeps the order of the tests while they record, because some read what others write.
func parallelUnlessRecording(t *testing.T) {
	if *recordAs == "" {
		t.Parallel()
	}
}

// eachRelease runs check with the folder of each release, except some. With -record, it runs record and
// check for that release only.
func eachRelease(t *testing.T, record, check func(t *testing.T, release string), except ...string) {
	if slices.Contains(except, *recordAs) {
		return
	}
	if *recordAs != "" {
		release := filepath.Join(releases, *recordAs)
		harness.Must(t, os.MkdirAll(release, 0o755))
		if t.Run("record", func(t *testing.T) { record(t, release) }) {
			check(t, release)
		}
		return
	}
	all, err := os.ReadDir(releases)
	if len(all) == 0 {
		t.Fatalf("no release in %s: %v", releases, err)
	}
	for _, e := range all {
		if !slices.Contains(except, e.Name()) {
			t.Run(e.Name(), func(t *testing.T) { check(t, filepath.Join(releases, e.Name())) })
		}
	}
}

// intermediate lists the releases after 0.2.0 and before the newest one. Only the long tests continue their stored data.
var intermediate = []string{"0.3.0", "0.4.0", "0.5.0"}

// leftToLongTests returns the releases that `make compat` skips. A recording skips none.
func leftToLongTests() []string {
	if *recordAs != "" {
		return nil
	}
	return intermediate
}

// notIntermediate returns the releases that the long tests skip.
func notIntermediate(t *testing.T) (others []string) {
	all, err := os.ReadDir(releases)
	harness.Must(t, err)
	for _, release := range all {
		if !slices.Contains(intermediate, release.Name()) {
			others = append(others, release.Name())
		}
	}
	return others
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	harness.Must(t, err)
	return string(b)
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	harness.Must(t, os.WriteFile(path, []byte(content), 0o644))
}
