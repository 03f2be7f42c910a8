//go:build e2e

package mysql

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// sink is a kind of destination.
type sink string

const (
	postgres sink = "postgres"
	iceberg  sink = "iceberg"
	delta    sink = "delta"
)

var sinks = []sink{postgres, iceberg, delta}

// replica is a working directory with the configuration that init has written, and the tables that it fills.
type replica struct {
	name    string // also that of its stream and its Iceberg namespace
	sink    sink
	dir     string
	dsn     string                 // of a Postgres sink
	catalog *servers.IcebergServer // of an Iceberg sink
	env     []string
}

// newReplica runs init for a connector's topics that begin with prefix, after the connector's name and a dot.
func newReplica(t *testing.T, c *connector, prefix string, to sink) *replica {
	t.Helper()
	r := &replica{name: c.name + "_" + string(to), sink: to, dir: harness.Dir(t)}
	switch to {
	case postgres:
		r.dsn = suite.Database(t)
		r.initialize(t, c, prefix, "--to", r.dsn)
	case iceberg:
		r.catalog = catalog
		r.initialize(t, c, prefix, "--iceberg", "--to", catalog.URL+"?namespace="+r.name)
	case delta:
		r.initialize(t, c, prefix, "--delta", "--to", "lake")
	}
	return r
}

func (r *replica) initialize(t *testing.T, c *connector, prefix string, flags ...string) {
	t.Helper()
	from := "kafka://" + suite.Kafka.Brokers()[0] + "/" + c.name + "." + prefix + "*"
	args := append([]string{"init", "--name", r.name, "--from", from}, flags...)
	if c.avro {
		args = append(args, "--registry", registry.URL())
	}
	var said bytes.Buffer
	cmd := r.command(t.Context(), suite.Program, args...)
	cmd.Stderr = &said
	config, err := cmd.Output()
	if err != nil {
		t.Fatalf("init: %v\n%s", err, &said)
	}
	// The configuration's own comment says that several nodes on one machine need different ports.
	r.save(t, strings.Replace(string(config), "node: {", `node: {http: "127.0.0.1:0", `, 1))
}

func (r *replica) config(t *testing.T) string {
	t.Helper()
	config, err := os.ReadFile(filepath.Join(r.dir, "twgd.yaml"))
	harness.Must(t, err)
	return string(config)
}

func (r *replica) save(t *testing.T, config string) {
	t.Helper()
	harness.Must(t, os.WriteFile(filepath.Join(r.dir, "twgd.yaml"), []byte(config), 0o600))
}

// command returns a command for the replica's directory, with twgd in its PATH.
func (r *replica) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = r.dir
	cmd.Env = slices.Concat(os.Environ(), r.env, []string{"PATH=" + filepath.Dir(suite.Program) + ":" + os.Getenv("PATH")})
	return cmd
}

// shell runs a command line, and returns its exit code and what it has printed, without informational log lines.
func (r *replica) shell(t *testing.T, line string) (code int, printed string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := r.command(ctx, "sh", "-c", "exec "+line)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil || ctx.Err() != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	lines := slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool { return strings.Contains(line, " level=INFO ") })
	return cmd.ProcessState.ExitCode(), strings.Join(lines, "\n")
}

// succeeds runs a command line that must exit with code 0.
func (r *replica) succeeds(t *testing.T, line string) (printed string) {
	t.Helper()
	code, printed := r.shell(t, line)
	if code != 0 {
		t.Fatalf("%s exits with code %d:\n%s", line, code, printed)
	}
	return printed
}

// forEach runs a parallel subtest for each replica, and ends the test if one fails.
func forEach(t *testing.T, name string, replicas []*replica, f func(*testing.T, *replica)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		for _, r := range replicas {
			t.Run(r.name, func(t *testing.T) {
				t.Parallel()
				f(t, r)
			})
		}
	})
	if t.Failed() {
		t.FailNow()
	}
}
