//go:build e2e

package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// connector is a connector in the shared worker.
type connector struct {
	*testing.T
	name string
}

// startConnector creates a connector, which is deleted when the test ends.
func startConnector(t *testing.T, name string, settings map[string]string) connector {
	t.Helper()
	harness.Must(t, worker.Put(t.Context(), name, settings))
	t.Cleanup(func() { harness.Must(t, worker.Delete(context.Background(), name)) })
	return connector{t, name}
}

// icebergSettings returns the settings of an Iceberg sink that commits to the shared catalog every second,
// overridden by others. The control topic must exist.
func icebergSettings(controlTopic string, others map[string]string) map[string]string {
	settings := map[string]string{
		"connector.class":                    servers.IcebergSinkClass,
		"iceberg.catalog.type":               "rest",
		"iceberg.catalog.uri":                catalog.URL,
		"iceberg.control.topic":              controlTopic,
		"iceberg.control.commit.interval-ms": "1000",
		"iceberg.control.commit.timeout-ms":  "3000",
	}
	maps.Copy(settings, others)
	return settings
}

// await is harness.Await, but it fails as soon as the connector does.
func (c connector) await(what string, look func() (seen string, ok bool)) {
	c.Helper()
	harness.Await(c, what+" of connector "+c.name, patience, func() (string, bool) {
		time.Sleep(200 * time.Millisecond) // leaves the processor to the worker
		traces, err := worker.Failure(c.Context(), c.name)
		if err != nil {
			return err.Error(), false
		}
		if traces != "" {
			c.Fatalf("connector %s has failed:\n%s", c.name, traces)
		}
		return look()
	})
}

// awaitOffsets waits until the committed offsets of the connector's group add up to n.
func (c connector) awaitOffsets(n int64) {
	c.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(c, err)
	defer client.Close()
	c.await(fmt.Sprintf("%d committed offsets", n), func() (string, bool) {
		offsets, err := kadm.NewClient(client).FetchOffsets(c.Context(), "connect-"+c.name)
		var sum int64
		offsets.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
		return fmt.Sprint(sum, err), sum == n
	})
}

// awaitTasks waits until the connector's group has settled with n members.
func (c connector) awaitTasks(n int) {
	c.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(c, err)
	defer client.Close()
	c.await(fmt.Sprintf("%d tasks", n), func() (string, bool) {
		groups, err := kadm.NewClient(client).DescribeGroups(c.Context(), "connect-"+c.name)
		group := groups["connect-"+c.name]
		return fmt.Sprint(group.State, len(group.Members), err), group.State == "Stable" && len(group.Members) == n
	})
}

// awaitRows waits until an Iceberg table, named namespace.table, has n rows.
func (c connector) awaitRows(table string, n int) {
	c.Helper()
	c.await(fmt.Sprintf("%d rows in table %s", n, table), func() (string, bool) {
		rows := icebergRowCount(c.T, table)
		return strconv.Itoa(rows), rows == n
	})
}

// stop stops the connector gracefully, and waits until its tasks and any coordinator have left their groups.
func (c connector) stop() {
	c.Helper()
	harness.Must(c, worker.Stop(c.Context(), c.name))
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(c, err)
	defer client.Close()
	tasks, coordinator := "connect-"+c.name, "connect-"+c.name+"-coord"
	harness.Await(c, "no members in the groups of connector "+c.name, patience, func() (string, bool) {
		groups, err := kadm.NewClient(client).DescribeGroups(c.Context(), tasks, coordinator)
		return fmt.Sprint(groups[tasks].State, groups[coordinator].State, err), groups[tasks].State == "Empty" && len(groups[coordinator].Members) == 0
	})
}

// icebergRowCount returns the number of rows in a table's newest snapshot, or 0 if the table does not exist.
func icebergRowCount(t *testing.T, table string) int {
	t.Helper()
	namespace, name, _ := strings.Cut(table, ".")
	response, err := http.Get(catalog.URL + "/v1/namespaces/" + namespace + "/tables/" + name)
	harness.Must(t, err)
	defer response.Body.Close()
	var loaded struct {
		Metadata struct {
			Current   int64 `json:"current-snapshot-id"`
			Snapshots []struct {
				ID      int64 `json:"snapshot-id"`
				Summary struct {
					Rows int `json:"total-records,string"`
				}
			}
		}
	}
	harness.Must(t, json.NewDecoder(response.Body).Decode(&loaded))
	for _, s := range loaded.Metadata.Snapshots {
		if s.ID == loaded.Metadata.Current {
			return s.Summary.Rows
		}
	}
	return 0
}

// successor is twgd with the converted configuration of a connector.
type successor struct {
	*testing.T
	dir string // has twgd.yaml
}

// convert converts the connector's JSON from the REST API. It adds only the node's own settings.
func (c connector) convert() successor {
	c.Helper()
	s := successor{c.T, harness.Dir(c)}
	described, err := worker.Describe(c.Context(), c.name)
	harness.Must(c, err)
	harness.Must(c, os.WriteFile(filepath.Join(s.dir, "connector.json"), described, 0o600))
	config := s.must("config", "from-connect", "connector.json", "--worker", worker.PropertiesFile(), "--raw", "file://"+s.dir+"/raw")
	config += fmt.Sprintf("node: {data_dir: %q, http: '127.0.0.1:0'}\n", s.dir+"/node")
	harness.Must(c, os.WriteFile(filepath.Join(s.dir, "twgd.yaml"), []byte(config), 0o600))
	c.Cleanup(func() {
		if c.Failed() {
			c.Logf("the converted configuration:\n%s", config)
		}
	})
	return s
}

// config returns twgd.yaml.
func (s successor) config() string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, "twgd.yaml"))
	harness.Must(s, err)
	return string(text)
}

// edit replaces a text in twgd.yaml.
func (s successor) edit(old, text string) {
	s.Helper()
	config := s.config()
	if !strings.Contains(config, old) {
		s.Fatalf("the configuration lacks %q", old)
	}
	harness.Must(s, os.WriteFile(filepath.Join(s.dir, "twgd.yaml"), []byte(strings.ReplaceAll(config, old, text)), 0o600))
}

// refusal runs a command that must fail with a text, and returns its output.
func (s successor) refusal(text string, args ...string) string {
	s.Helper()
	code, stdout, stderr := s.run(args...)
	if code == 0 || !strings.Contains(stdout+stderr, text) {
		s.Fatalf("twgd %q exits with code %d, want a refusal with %q:\n%s%s", args, code, text, stdout, stderr)
	}
	s.Logf("twgd %q:\n%s%s", args, stdout, stderr)
	return stdout + stderr
}

// run runs twgd, and returns its exit code and its output.
func (s successor) run(args ...string) (code int, stdout, stderr string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, suite.Program, args...)
	cmd.Dir = s.dir
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		harness.Must(s, err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// must runs twgd, which must exit with code 0, and returns its standard output.
func (s successor) must(args ...string) string {
	s.Helper()
	code, stdout, stderr := s.run(args...)
	if code != 0 {
		s.Fatalf("twgd %s exits with code %d:\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout
}
