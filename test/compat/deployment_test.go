//go:build e2e

package compat

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// patience bounds every wait. Nothing here tests speed.
const patience = 2 * time.Minute

// deployment is one node with its broker, registry and database. The broker is kfake, whose data
// directory is small enough to be part of a fixture, so that topic ids and offsets are preserved.
type deployment struct {
	*testing.T
	program string
	state   string // the folder that becomes the fixture
	config  string
	log     string
	env     map[string]string // the variables of testdata/twgd.yaml
	broker  *kfake.Cluster
	node    *servers.Child
}

// deploy starts the servers on a state folder. The registry has only the given schemas.
func deploy(t *testing.T, state string, schemas ...schema) *deployment {
	t.Helper()
	dir := t.TempDir()
	d := &deployment{T: t, program: program, state: state, config: filepath.Join(dir, "twgd.yaml"), log: filepath.Join(dir, "log")}
	writeFile(t, d.config, readFile(t, "testdata/twgd.yaml"))
	dsn, err := postgres.NewDatabase(t.Context())
	harness.Must(t, err)
	d.broker, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(d.path("kafka")))
	harness.Must(t, err)
	t.Cleanup(d.broker.Close)
	registry := httptest.NewServer(registryOf(schemas))
	t.Cleanup(registry.Close)
	d.env = map[string]string{"STATE": state, "DSN": dsn, "BROKER": d.broker.ListenAddrs()[0], "REGISTRY": registry.URL}
	d.reserve("HTTP", "LISTEN", "GOSSIP")
	t.Cleanup(d.kill)
	return d
}

// reserve sets each variable to a free address.
func (d *deployment) reserve(variables ...string) {
	ports, release, err := servers.Ports(len(variables))
	harness.Must(d, err)
	d.Cleanup(release)
	for i, name := range variables {
		d.env[name] = fmt.Sprintf("127.0.0.1:%d", ports[i])
	}
}

// unpack deploys a copy of what a release has stored. The registry has lost the schemas of that time,
// so they must come from raw.
func unpack(t *testing.T, release string) *deployment {
	t.Helper()
	return unpackArchive(t, filepath.Join(release, "state.zip"))
}

func unpackArchive(t *testing.T, file string) *deployment {
	t.Helper()
	archive, err := zip.OpenReader(file)
	harness.Must(t, err)
	defer archive.Close()
	state := harness.Dir(t)
	harness.Must(t, os.CopyFS(state, archive))
	d := deploy(t, state, avroEvolved, jsonEvolved)
	harness.Exec(t, d.env["DSN"], readFile(t, state, "postgres.sql"))
	return d
}

// pack is the inverse of unpackArchive. The node must have stopped.
func (d *deployment) pack(file string) {
	d.broker.Close()
	dump, err := servers.DumpPostgres(d.Context(), d.env["DSN"])
	harness.Must(d, err)
	writeFile(d.T, d.path("postgres.sql"), dump)
	for _, pattern := range []string{"*/*/lock", "*/lock", "node*/events.jsonl"} { // they name this host and its paths
		for _, local := range d.glob(pattern) {
			harness.Must(d, os.Remove(local))
		}
	}
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	harness.Must(d, archive.AddFS(os.DirFS(d.state)))
	harness.Must(d, archive.Close())
	writeFile(d.T, file, b.String())
}

func (d *deployment) path(name string) string { return filepath.Join(d.state, name) }

func (d *deployment) glob(pattern string) []string {
	files, err := filepath.Glob(d.path(pattern))
	harness.Must(d, err)
	return files
}

func (d *deployment) command(ctx context.Context, args string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.program, append(strings.Fields(args), "-c", d.config)...)
	for name, value := range d.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// try runs a command with the deployment's configuration.
func (d *deployment) try(args string) (code int, stdout []byte, stderr string) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), patience)
	defer cancel()
	var errs strings.Builder
	cmd := d.command(ctx, args)
	cmd.Stderr = &errs
	stdout, err := cmd.Output()
	if cmd.ProcessState == nil {
		d.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), stdout, errs.String()
}

// twgd runs a command that must succeed, and returns its output as JSON.
func (d *deployment) twgd(args string) []byte {
	d.Helper()
	code, stdout, stderr := d.try(args + " -o json")
	if code != 0 {
		d.Fatalf("twgd %s: exit code %d\n%s%s", args, code, stdout, stderr)
	}
	return stdout
}

// get returns status 0 and the error's text if the node does not answer.
func (d *deployment) get(path string) (status int, body []byte) {
	client := http.Client{Timeout: patience}
	resp, err := client.Get("http://" + d.env["HTTP"] + path)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	harness.Must(d, err)
	return resp.StatusCode, body
}

type status struct {
	Streams []harness.StreamStatus
	Cluster struct {
		State       string
		Incarnation int
		Entries     int `json:"dedup_entries"`
		Settings    map[string]string
	}
}

func (d *deployment) await(what string, done func(status) bool) {
	d.Helper()
	harness.Await(d, what, patience, func() (string, bool) {
		if d.node.Ended() {
			d.Fatalf("the node exited with code %d", d.node.Code())
		}
		var s status
		_, body := d.get("/status")
		return string(body), json.Unmarshal(body, &s) == nil && done(s)
	})
}

// awaitOffset waits until raw and all sinks of all streams have reached an offset.
func (d *deployment) awaitOffset(next int) {
	d.Helper()
	d.await(fmt.Sprintf("offset %d in raw and all sinks", next), func(s status) bool {
		for _, stream := range s.Streams {
			if !stream.Complete(int64(next)) {
				return false
			}
		}
		return len(s.Streams) == len(streams)
	})
}

func (d *deployment) start() {
	d.Helper()
	d.spawn()
	d.await("a leader", func(s status) bool { return s.Cluster.State == "ok" })
}

func (d *deployment) spawn() {
	d.Helper()
	log, err := os.Create(d.log)
	harness.Must(d, err)
	defer log.Close()
	cmd := d.command(context.Background(), "run")
	cmd.Stdout, cmd.Stderr = log, log
	d.node, err = servers.Spawn(cmd, syscall.SIGKILL)
	harness.Must(d, err)
}

func (d *deployment) stop() {
	d.Helper()
	harness.Must(d, d.node.Signal(syscall.SIGTERM))
	if !d.node.Wait(patience) || d.node.Code() != 0 {
		d.Fatal("the node did not shut down cleanly")
	}
}

func (d *deployment) kill() {
	if d.node == nil {
		return
	}
	if !d.node.Ended() {
		_ = d.node.Signal(syscall.SIGKILL) // it may have just exited
		d.node.Wait(patience)
	}
	if d.Failed() {
		d.Logf("node log:\n%s", readFile(d.T, d.log))
	}
	d.node = nil
}
