package servers

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

//go:embed connect.java
var connectMain []byte

// ConnectRecord is what a sink connector gets after its transforms. Times are written as by PostgreSQL's to_json.
type ConnectRecord struct {
	Topic      string
	Key, Value json.RawMessage
	Types      map[string]string // of the value's fields, if it has a schema
}

// RunConnect runs sink connectors in one Kafka Connect worker, which has Kafka's and Debezium's transforms, and
// returns their records by name. Each has the setting records, the number of records in its topics.
func RunConnect(ctx context.Context, brokers []string, connectors []map[string]string) (results map[string][]ConnectRecord, err error) {
	lib, err := installDebezium(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "twgd-connect-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	const converter = "org.apache.kafka.connect.json.JsonConverter"
	files := map[string][]byte{"Collect.java": connectMain, "META-INF/services/org.apache.kafka.connect.sink.SinkConnector": []byte("Collect\n"),
		"worker.properties": fmt.Appendf(nil, "bootstrap.servers=%s\nkey.converter=%s\nvalue.converter=%[2]s\nlisteners=http://127.0.0.1:0\n"+
			"offset.storage.file.filename=offsets\noffset.flush.interval.ms=500\nplugin.discovery=service_load\n", strings.Join(brokers, ","), converter)}
	worker := []string{"-Xmx512m", "-cp", ".:" + lib + "/*", "Collect", "worker.properties"}
	for i, settings := range connectors {
		settings = maps.Clone(settings)
		settings["connector.class"] = "Collect"
		name := fmt.Sprint(i, ".json")
		files[name], _ = json.Marshal(settings) // cannot fail for strings
		worker = append(worker, name)
	}
	for name, data := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			return nil, err
		}
	}
	jars, _ := filepath.Glob(lib + "/*.jar") // only the launcher expands a star
	for _, args := range [][]string{{"-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-cp", strings.Join(jars, ":"), "Collect.java"}, worker} {
		cmd := exec.CommandContext(ctx, "java", append([]string{"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}, args...)...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("run Kafka Connect: %w\n%s", err, out)
		}
	}
	data, err := os.ReadFile(filepath.Join(dir, "results.json"))
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(data, &results)
	return results, err
}
