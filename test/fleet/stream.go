//go:build linux

package fleet

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// Stream is a topic that all nodes of a fleet ingest, with deduplication. Raw and a Parquet sink
// are in a bucket, and a second sink is a PostgreSQL table.
type Stream struct {
	Config   harness.Stream // may be changed before Attach
	Topic    harness.Topic
	Producer *harness.Producer
	DSN      string

	t         testing.TB
	suite     *harness.Suite
	raw, lake string

	// Verify sets these.
	produced []harness.Record
	dropped  []harness.Dropped
}

// Table is the name of the stream's PostgreSQL table.
const Table = "orders"

// NewStream creates the topic and the stores. Its commits are infrequent, so that the stream leaves
// the CPU to the cluster.
func NewStream(t testing.TB, suite *harness.Suite, partitions int32) *Stream {
	t.Helper()
	s := &Stream{Topic: suite.Topic(t, partitions, nil), DSN: suite.Database(t), t: t, suite: suite,
		raw: suite.Bucket(t, "raw"), lake: suite.Bucket(t, "lake")}
	s.Producer = suite.Producer(t, s.Topic)
	s.Config = suite.Stream(s.Topic, s.raw)
	s.Config.Source.Kafka.Fetch = nil
	s.Config.Raw.Flush.Age, s.Config.Raw.Fold = "1s", "1m"
	s.Config.Deduplicate(harness.Dedup{Mode: "drop", Window: "1h", Entries: 200_000})
	lake, db := harness.ToParquet("lake", s.lake), harness.ToPostgres("db", s.DSN)
	lake.Parquet.Roll.Age, lake.Deadline, db.Deadline = "4s", "10s", "5s"
	s.Config.Sinks = []harness.Sink{lake, db}
	return s
}

// Attach adds the stream to the options of a fleet, and forwards its servers to the hosts. Network
// faults do not affect the forwarded connections.
func (s *Stream) Attach(o *Options) {
	s.t.Helper()
	endpoint, err := url.Parse(s.suite.S3.Endpoint())
	harness.Must(s.t, err)
	o.Streams = append(o.Streams, s.Config)
	o.Forward = append(append(o.Forward, s.suite.Kafka.Brokers()...), endpoint.Host, s.suite.Postgres.Addr())
}

// Produce sends rate records per second until Verify. One in ten is sent again to another partition.
func (s *Stream) Produce(rate int) {
	s.Producer.BeginRetrying(rate, harness.Retries{Every: 10, Within: 3 * time.Second,
		Record: func(n int) harness.Record { return harness.Numbered(n, s.Topic.Partitions) }})
}

// CatchUp waits until the group has committed as many records as had been produced at the call, and
// checks that no committed offset is ahead of raw.
func (s *Stream) CatchUp(bound time.Duration) {
	s.t.Helper()
	produced := s.Producer.Count()
	var committed map[int32]int64
	harness.Await(s.t, fmt.Sprintf("%d records to be committed", produced), bound, func() (string, bool) {
		committed = s.suite.Committed(s.t, s.Topic)
		var sum int64
		for _, offset := range committed {
			sum += offset
		}
		return fmt.Sprint(committed), sum >= produced
	})
	harness.NotBeyondEnds(s.t, committed, s.suite.RawEnds(s.t, s.raw, s.Topic))
}

// Verify stops the producer, waits for the sinks, and stops the running nodes. Independent readers
// then compare raw and both sinks with what was produced, and the audit must agree with them. Verify
// returns the duplicate log.
func (s *Stream) Verify(f *Fleet) []harness.Dropped {
	s.t.Helper()
	produced := s.Producer.End()
	s.drain(f, int64(len(produced)))
	auditor := f.Running()[0]
	f.Stop(Numbers(f.Running())...)

	s.verifyRaw(produced)
	s.produced = produced
	s.dropped = s.suite.Dropped(s.t, s.raw, s.Config.Name, false)
	s.VerifyRows("db", harness.TableRows(s.t, s.DSN, Table))
	s.VerifyRows("lake", s.suite.LakeRows(s.t, s.lake, s.Config.Name))
	if code, out := auditor.Ask("audit", "--rows"); code != 0 {
		s.t.Errorf("audit --rows exited with code %d:\n%s", code, out)
	}
	return s.dropped
}

// VerifyRows compares the rows of a sink with what was produced, and with the duplicate log. Sinks may differ in a logged
// duplicate, because a shutdown can cut the write to that log short. For a further sink, call it after Verify.
func (s *Stream) VerifyRows(sink string, rows []harness.Held) {
	s.t.Helper()
	contents := s.suite.Contents(s.Topic, s.produced, nil)
	s.suite.SameValues(s.t, sink, s.Topic, s.produced, rows)
	kept := contents.Present(s.t, sink, rows)
	contents.LeftOut(s.t, sink, rows, s.dropped, true)
	s.t.Logf("sink %s: %d rows of %d records; %d of %d duplicates were dropped", sink, len(rows), len(s.produced), contents.Duplicates-kept, contents.Duplicates)
	if kept == contents.Duplicates {
		s.t.Errorf("sink %s: no duplicate was dropped", sink)
	}
}

func (s *Stream) verifyRaw(produced []harness.Record) {
	s.t.Helper()
	chains := s.suite.Raw(s.t, s.raw, s.Config.Name)
	var stored []harness.Record
	for path, c := range chains {
		stored = append(stored, c.Records...)
		if len(c.Gaps) > 0 {
			s.t.Errorf("raw %s has gaps: %v", path, c.Gaps)
		}
	}
	harness.SameRecords(s.t, "raw", stored, produced)
	harness.NotBeyond(s.t, s.suite.Committed(s.t, s.Topic), chains, s.Topic)
}

// drain waits until raw and the sinks cover all records. An idle node can take two minutes to learn
// what other nodes have recovered for its partitions.
func (s *Stream) drain(f *Fleet, records int64) {
	s.t.Helper()
	harness.Await(s.t, fmt.Sprintf("%d records in raw and both sinks", records), 150*time.Second, func() (string, bool) {
		streams, seen := f.streams()
		var total int64
		for _, st := range streams {
			if len(st.Partitions) > 0 && !st.Complete(st.Raw()) {
				return seen, false
			}
			total += st.Raw()
		}
		return seen, total == records
	})
}

// Assigned waits until every partition is read by one node, and every running node reads some.
func (s *Stream) Assigned(f *Fleet, bound time.Duration) {
	s.t.Helper()
	harness.Await(s.t, "all nodes to share the partitions", bound, func() (string, bool) {
		streams, seen := f.streams()
		var total int32
		for _, st := range streams {
			if len(st.Partitions) == 0 {
				return seen, false
			}
			total += int32(len(st.Partitions))
		}
		return seen, total == s.Topic.Partitions
	})
}

// streams returns the status of the first stream on every running node. It is empty for a node that
// does not respond.
func (f *Fleet) streams() (all []harness.StreamStatus, seen string) {
	for _, n := range f.Running() {
		st, err := n.stream()
		all = append(all, st)
		seen += fmt.Sprintf("%s: %v %v\n", n.Name, harness.Status{Streams: []harness.StreamStatus{st}}, err)
	}
	return all, seen
}

func (n *Node) stream() (harness.StreamStatus, error) {
	_, body, err := n.Get("/status")
	if err != nil {
		return harness.StreamStatus{}, err
	}
	var status harness.Status
	if err := json.Unmarshal(body, &status); err != nil || len(status.Streams) == 0 {
		return harness.StreamStatus{}, fmt.Errorf("no stream in the status %.200s: %v", body, err)
	}
	return status.Streams[0], nil
}
