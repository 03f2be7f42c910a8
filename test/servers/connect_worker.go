package servers

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// The classes of the connectors that a worker from [Connect] has.
const (
	IcebergSinkClass      = "org.apache.iceberg.connect.IcebergSinkConnector"
	DebeziumJDBCSinkClass = "io.debezium.connector.jdbc.JdbcSinkConnector"
)

// The versions that the pom files pin. The Iceberg sink does not start on a worker of Kafka 4.4.
const (
	connectWorkerVersion = "4.1.2"
	debeziumJDBCVersion  = "3.3.1.Final"
)

var (
	//go:embed connect-worker.pom.xml
	connectWorkerPom []byte
	//go:embed connect-iceberg.pom.xml
	connectIcebergPom []byte
	//go:embed connect-jdbc.pom.xml
	connectJDBCPom []byte
	//go:embed connect_settings.java
	connectSettingsMain []byte
)

// connectJars has the folders with the jars of the worker and of each connector.
type connectJars struct{ worker, iceberg, jdbc string }

func installConnectRuntime(ctx context.Context) (lib string, err error) {
	return installJars(ctx, "Kafka Connect", "connect-worker-"+connectWorkerVersion, connectWorkerPom)
}

func installConnectWorker(ctx context.Context) (jars connectJars, err error) {
	jars.worker, err = installConnectRuntime(ctx)
	if err != nil {
		return jars, err
	}
	jars.iceberg, err = installJars(ctx, "Kafka Connect", "connect-iceberg-"+IcebergVersion, connectIcebergPom)
	if err != nil {
		return jars, err
	}
	jars.jdbc, err = installJars(ctx, "Kafka Connect", "connect-debezium-jdbc-"+debeziumJDBCVersion, connectJDBCPom)
	return jars, err
}

const connectWorkerSettings = `bootstrap.servers=%s
listeners=%s
plugin.path=plugins
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
offset.storage.file.filename=offsets
offset.flush.interval.ms=500
task.shutdown.graceful.timeout.ms=60000
`

// ConnectWorker is a standalone Kafka Connect worker. Its default converter is JsonConverter.
type ConnectWorker struct {
	URL string // of the REST API

	dir     string
	ports   *ports
	process *process
}

// Connect starts a worker that has Apache's Iceberg sink and Debezium's JDBC sink, and the transforms of Kafka, Iceberg
// and Debezium. It runs no connector yet. Close it.
func Connect(ctx context.Context, brokers []string) (*ConnectWorker, error) {
	jars, err := installConnectWorker(ctx)
	if err != nil {
		return nil, err
	}
	return startWorker(ctx, brokers, jars.worker, map[string]string{"iceberg": jars.iceberg, "jdbc": jars.jdbc})
}

// startWorker takes the folder with the worker's jars, and that of each plugin by its name.
func startWorker(ctx context.Context, brokers []string, runtime string, pluginJars map[string]string) (_ *ConnectWorker, err error) {
	w := &ConnectWorker{}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	if w.dir, err = os.MkdirTemp("", "twgd-connect-"); err != nil {
		return nil, err
	}
	if w.ports, err = reservePorts(1); err != nil {
		return nil, err
	}
	w.URL = "http://" + loopback(w.ports.numbers[0])

	// Each plugin gets its own class loader, because the Iceberg sink needs a newer Jackson than the worker has.
	plugins := filepath.Join(w.dir, "plugins")
	err = errors.Join(os.Mkdir(plugins, 0o700),
		os.WriteFile(w.PropertiesFile(), fmt.Appendf(nil, connectWorkerSettings, strings.Join(brokers, ","), w.URL), 0o600))
	for name, jars := range pluginJars {
		err = errors.Join(err, os.Symlink(jars, filepath.Join(plugins, name)))
	}
	if err != nil {
		return nil, err
	}
	w.process = &process{name: "Kafka Connect", death: syscall.SIGKILL, log: filepath.Join(w.dir, "connect.log"), limit: 5 * time.Minute,
		ready: func(ctx context.Context) error {
			_, err := w.call(ctx, http.MethodGet, "/health", nil)
			return err
		},
		command: func() *exec.Cmd {
			cmd := exec.Command("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx768m", "-Duser.timezone=UTC", "-Djava.io.tmpdir="+w.dir,
				"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.log.org.apache.iceberg.connect=info",
				"-cp", runtime+"/*", "org.apache.kafka.connect.cli.ConnectStandalone", w.PropertiesFile())
			cmd.Dir = w.dir
			return cmd
		}}
	return w, w.process.start(ctx)
}

// Kill ends the worker by SIGKILL.
func (w *ConnectWorker) Kill() error { return w.process.stop(syscall.SIGKILL) }

// Start starts the worker again after Kill. It has forgotten its connectors, but not their offsets.
func (w *ConnectWorker) Start(ctx context.Context) error { return w.process.start(ctx) }

// PropertiesFile returns the path of the worker's settings.
func (w *ConnectWorker) PropertiesFile() string { return filepath.Join(w.dir, "worker.properties") }

// Put creates a connector, or replaces its settings.
func (w *ConnectWorker) Put(ctx context.Context, name string, settings map[string]string) error {
	body, _ := json.Marshal(settings) // cannot fail for strings
	_, err := w.call(ctx, http.MethodPut, "/connectors/"+name+"/config", body)
	return err
}

// Describe returns a connector's JSON, as a user would save it.
func (w *ConnectWorker) Describe(ctx context.Context, name string) ([]byte, error) {
	return w.call(ctx, http.MethodGet, "/connectors/"+name, nil)
}

// Offsets returns the JSON with the offsets that a connector has committed.
func (w *ConnectWorker) Offsets(ctx context.Context, name string) ([]byte, error) {
	return w.call(ctx, http.MethodGet, "/connectors/"+name+"/offsets", nil)
}

// Stop ends a connector's tasks gracefully, and keeps its settings and its consumer group.
func (w *ConnectWorker) Stop(ctx context.Context, name string) error {
	_, err := w.call(ctx, http.MethodPut, "/connectors/"+name+"/stop", nil)
	return err
}

// Resume starts a stopped connector again.
func (w *ConnectWorker) Resume(ctx context.Context, name string) error {
	_, err := w.call(ctx, http.MethodPut, "/connectors/"+name+"/resume", nil)
	return err
}

// Delete ends a connector gracefully, and keeps its consumer group.
func (w *ConnectWorker) Delete(ctx context.Context, name string) error {
	_, err := w.call(ctx, http.MethodDelete, "/connectors/"+name, nil)
	return err
}

// Failure returns the stack traces of a connector and its tasks, which are empty unless they have failed.
func (w *ConnectWorker) Failure(ctx context.Context, name string) (traces string, err error) {
	body, err := w.call(ctx, http.MethodGet, "/connectors/"+name+"/status", nil)
	if err != nil {
		return "", err
	}
	var status struct {
		Connector struct{ Trace string }
		Tasks     []struct{ Trace string }
	}
	if err := json.Unmarshal(body, &status); err != nil {
		return "", fmt.Errorf("read the status of connector %s: %w", name, err)
	}
	traces = status.Connector.Trace
	for _, task := range status.Tasks {
		traces += task.Trace
	}
	return traces, nil
}

func (w *ConnectWorker) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute) // a standalone worker can hang while it stops a connector
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, w.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, answer)
	}
	return answer, err
}

// Log returns the end of the worker's log.
func (w *ConnectWorker) Log() string { return tail(w.process.log, 20000) }

// Close kills the worker and removes its directory.
func (w *ConnectWorker) Close() (err error) {
	if w.process != nil {
		err = w.process.stop(syscall.SIGKILL)
	}
	if w.ports != nil {
		w.ports.release()
	}
	return errors.Join(err, os.RemoveAll(w.dir))
}

// ConnectorSettings returns the names in the ConfigDef of a connector that [Connect] has. It needs no worker.
func ConnectorSettings(ctx context.Context, class string) ([]string, error) {
	jars, err := installConnectWorker(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "twgd-connect-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	source := filepath.Join(dir, "Settings.java")
	if err := os.WriteFile(source, connectSettingsMain, 0o600); err != nil {
		return nil, err
	}
	classPath := jars.worker + "/*:" + jars.iceberg + "/*:" + jars.jdbc + "/*"
	cmd := exec.CommandContext(ctx, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classPath, source, class)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, stderr, err := outputs(cmd)
	if err != nil {
		return nil, fmt.Errorf("list the settings of %s: %w\n%s", class, err, stderr)
	}
	return strings.Fields(string(stdout)), nil
}
