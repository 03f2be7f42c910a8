//go:build e2e

package compat

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const pulsarConfig = `
node: {id: node-0, data_dir: "${STATE}/node", http: "${HTTP}", shutdown_grace: 2m}
streams:
  - name: subscribed
    source: {pulsar: {url: "${PULSAR}", topics: [orders], subscription: twgd}}
    raw: {to: "file://${STATE}/raw"}
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: subscribed, rows: typed}}
      - {name: lake, parquet: {to: "file://${STATE}/lake", roll: {age: 1s}, rows: typed}}
  - name: reader
    source: {pulsar: {url: "${PULSAR}", topics: [orders]}}
    raw: {to: "file://${STATE}/raw"}
    sinks:
      - {name: db, postgres: {dsn: "${DSN}", table: reader, rows: typed}}
      - {name: lake, parquet: {to: "file://${STATE}/lake", roll: {age: 1s}, rows: typed}}
`

const pulsarProducer = `
import json, pulsar
client = pulsar.Client(sys.argv[1], logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error), operation_timeout_seconds=120)
producer = client.create_producer("orders", batching_enabled=True, batching_max_messages=7, send_timeout_millis=0)
for document in json.load(sys.stdin):
    producer.send_async(document.encode(), None)
producer.flush()
client.close()
print("null")
`

// A Pulsar cursor names the broker's ledgers, which cannot be part of a fixture. This test therefore
// builds each release from the git history, and runs it first.
func TestPulsarContinues_Long(t *testing.T) {
	eachRelease(t, func(*testing.T, string) {}, continuePulsar, onlyKafka)
}

func continuePulsar(t *testing.T, release string) {
	released, err := servers.Release(t.Context(), filepath.Base(release))
	harness.Must(t, err)
	broker, err := servers.Pulsar(t.Context(), servers.PulsarOptions{})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, broker.Close()) })
	// With retention, a node that has lost its cursor would read the old messages again.
	retention := map[string]int{"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}
	harness.Must(t, broker.Admin(t.Context(), http.MethodPost, "namespaces/public/default/retention", retention, nil))
	harness.Must(t, broker.Admin(t.Context(), http.MethodPut, "persistent/public/default/orders/partitions", 2, nil))
	d := deploy(t, harness.Dir(t))
	writeFile(t, d.config, pulsarConfig)
	d.env["PULSAR"] = broker.URL

	var all []string
	for _, d.program = range []string{released, program} {
		var documents []string
		for range releasedTo {
			documents, all = append(documents, document(len(all))), append(all, line(len(all)))
		}
		harness.Must(t, servers.PulsarPython(t.Context(), pulsarProducer, documents, new(any), broker.URL))
		d.spawn()
		d.awaitRows(len(all), "subscribed", "reader")
		d.await("the end of all partitions", func(s status) bool {
			for _, stream := range s.Streams {
				if lag, known := stream.Lag(); !known || lag > 0 {
					return false
				}
			}
			return true
		})
		d.awaitSinks(len(all))
		d.stop()
	}
	sinks := []string{"subscribed", "reader", d.path("lake/subscribed"), d.path("lake/reader")}
	var got map[string][]string
	harness.Must(t, servers.PythonJSON(t.Context(), connectorsScript, sinks, &got, "read", d.env["DSN"]))
	for _, sink := range sinks {
		d.compareLines(sink, got[sink], all)
	}
	d.twgd("audit --rows --values")
}
