package cli

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("32") // the parallel tests mostly wait for timers, such as the 15 seconds of an erasure
	}
	goleak.VerifyTestMain(m)
}

// standard is the program with the built-in connectors.
var standard = &Program{Build: node.Build{Version: "dev", Commit: "unknown"}, Format: nodeconfig.Format(builtin.Kinds())}

// lab runs commands in this process, as main does, with an in-memory broker and a temporary
// directory.
type lab struct {
	*testing.T
	broker *kfake.Cluster
	client *kgo.Client
	dir    string
	node   *node.Node
	log    *slog.Logger // of all nodes, because one handler writes one line after the other
	lines  bytes.Buffer // what log has; read it after the nodes have ended
}

func newLab(t *testing.T, opts ...kfake.Opt) *lab {
	t.Helper()
	broker, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("orders"), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	dir, err := os.MkdirTemp("", "twgd") // a short path: a socket's may have 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	l := &lab{T: t, broker: broker, client: client, dir: dir}
	l.log = slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), &l.lines), nil))
	return l
}

// config writes a configuration with one stream. source and sink are added to its source and sink.
func (l *lab) config(name, source, sink string) string {
	l.Helper()
	text := fmt.Sprintf(`
node: {id: one, data_dir: %[1]s/%[2]s, http: "127.0.0.1:0", shutdown_grace: 10s}
streams:
  - name: orders
    source: {kafka: {brokers: [%[3]q], partitions: {orders: [0]}%[4]s}}
    raw: {to: "file://%[1]s/raw", flush: {age: 10ms}}
    quarantine: {to: "file://%[1]s/quarantine"}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/lake", roll: {age: 1s}}%[5]s}]
`, l.dir, name, l.broker.ListenAddrs()[0], source, sink)
	file := filepath.Join(l.dir, name+".yaml")
	l.must(os.WriteFile(file, []byte(text), 0o644))
	return file
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// produce sends records with these values, and returns when the broker has acknowledged them.
func (l *lab) produce(values ...string) {
	l.Helper()
	var records []*kgo.Record
	for i, v := range values {
		records = append(records, &kgo.Record{Key: fmt.Appendf(nil, "k%d", i), Value: []byte(v)})
	}
	l.must(l.client.ProduceSync(l.Context(), records...).FirstErr())
}

// broken sends a batch that claims n records and has one. The broker checks only its checksum.
func (l *lab) broken(n int32) {
	l.Helper()
	record := kmsg.Record{Value: []byte("v")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		LastOffsetDelta: n - 1, NumRecords: n, Records: record.AppendTo(nil)}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	topics, err := kadm.NewClient(l.client).ListTopics(l.Context(), "orders")
	l.must(err)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", TopicID: topics["orders"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	resp, err := l.client.Broker(int(topics["orders"].Partitions[0].Leader)).Request(l.Context(), req)
	l.must(err)
	l.must(kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
}

// start runs a node until the returned function is called, or the test ends.
func (l *lab) start(file string) (stop func()) {
	l.Helper()
	cfg, err := standard.loadToStart(file, nodeconfig.Peer{})
	l.must(err)
	n, err := node.New(cfg, node.Options{Build: standard.Build, Log: l.log, Load: func() (*nodeconfig.Config, error) { return standard.loadConfig(file) }})
	l.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	l.node = n
	done := false
	stop = func() {
		if !done {
			done = true
			cancel()
			if err := <-ended; err != nil {
				l.Errorf("the node ended with %v", err)
			}
		}
	}
	l.Cleanup(stop)
	return stop
}

// patience limits a wait for something that must happen. It allows for a machine that stalls.
const patience = 2 * time.Minute

// until waits for a condition.
func (l *lab) until(what string, f func() bool) {
	l.Helper()
	for end := time.Now().Add(patience); !f(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			l.Fatalf("waited in vain until %s; status: %+v", what, l.status())
		}
	}
}

func (l *lab) status() pipeline.Status { return l.node.Status().Streams[0] }

// clusterStatus returns a node's view of its cluster.
func (l *lab) clusterStatus(n *node.Node) (s cluster.Status) {
	l.Helper()
	l.must(json.Unmarshal(n.Status().Cluster, &s))
	return s
}

// covered waits until the sink covers n offsets.
func (l *lab) covered(n int64) {
	l.Helper()
	l.until(fmt.Sprintf("%d offsets are covered", n), func() bool {
		return int64(l.status().Sinks[0].Covered) == n
	})
}

// get sends the node an HTTP request.
func (l *lab) get(path string) (int, string) {
	l.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + l.node.Address() + path)
	l.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	l.must(err)
	return resp.StatusCode, string(body)
}

// twgd runs a command and returns its exit code and output.
func (l *lab) twgd(args ...string) (code int, stdout, stderr string) {
	l.Helper()
	var out, errs bytes.Buffer
	cmd := standard.root()
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	code = report(&errs, cmd.ExecuteContext(l.Context()))
	return code, out.String(), errs.String()
}

// wants runs a command, and checks its exit code and that stdout and stderr contain these texts.
func (l *lab) wants(code int, texts []string, args ...string) string {
	l.Helper()
	got, stdout, stderr := l.twgd(args...)
	if got != code {
		l.Errorf("twgd %q ends with %d, want %d\n%s%s", args, got, code, stdout, stderr)
	}
	for _, w := range texts {
		if !bytes.Contains([]byte(stdout+stderr), []byte(w)) {
			l.Errorf("twgd %q does not say %q:\n%s%s", args, w, stdout, stderr)
		}
	}
	return stdout
}

// decode runs a command with -o json and decodes its output.
func decode[T any](l *lab, code int, args ...string) (v T) {
	l.Helper()
	out := l.wants(code, nil, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		l.Fatalf("twgd %q: %v:\n%s", args, err, out)
	}
	return v
}
