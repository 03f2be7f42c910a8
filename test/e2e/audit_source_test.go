//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/test/harness"
)

// tampered returns a copy of the raw store of stream s in which edit has changed each batch. Its
// checksums are valid, so only the source can show the difference.
func tampered(t *testing.T, location string, edit func(*record.Batch)) string {
	t.Helper()
	open := func(location string, readOnly bool) *raw.Store {
		bucket, err := objstore.Open(t.Context(), location, objstore.Options{})
		harness.Must(t, err)
		t.Cleanup(func() { bucket.Close() })
		store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null", ReadOnly: readOnly})
		harness.Must(t, err)
		return store
	}
	copied := "file://" + harness.Dir(t)
	from, to := open(location, true), open(copied, false)
	defer from.Close()
	partitions, err := from.Partitions(t.Context())
	harness.Must(t, err)
	for _, p := range partitions {
		head, err := from.Head(t.Context(), p)
		harness.Must(t, err)
		_, err = to.Begin(t.Context(), p, func(context.Context) (int64, error) { return head.Genesis, nil })
		harness.Must(t, err)
		harness.Must(t, from.Read(t.Context(), p, record.Span{From: head.Genesis, To: head.Next}, func(b *record.Batch) error {
			edited := &record.Batch{Partition: p, First: b.First, Next: b.Next, LeaderEpoch: b.LeaderEpoch, Records: slices.Clone(b.Records)}
			edit(edited)
			_, err := to.Append(t.Context(), p, []*record.Batch{edited})
			return err
		}))
	}
	harness.Must(t, to.Close())
	return copied
}

func TestEndToEndAuditComparesKafkaWithRaw(t *testing.T) {
	t.Parallel()
	b := lay(t, 2, nil)
	b.Send(harness.Plain(0, 100, 20)...)
	b.Send(harness.Record{Partition: 1}, harness.Record{Partition: 1, Key: []byte{}, Value: []byte{}, Headers: []harness.Header{{Key: "h"}}})
	suite.Transaction(t, b.topic, b.topic.Name, false, harness.Record{Partition: 1, Value: []byte("aborted")})
	suite.Transaction(t, b.topic, b.topic.Name, true, harness.Record{Partition: 1, Value: []byte("committed")})
	b.node.Start()
	b.stored(106)
	b.stop()
	b.Send(harness.Plain(0, 1, 20)...) // unread, which is no difference
	audit := func(n *harness.Node, wantCode int, flag string, want ...string) {
		t.Helper()
		code, printed := n.Ask("audit", "--end-to-end", flag)
		if code != wantCode || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(printed, text) }) {
			t.Errorf("audit %s exits with code %d, want %d and %q:\n%s", flag, code, wantCode, want, printed)
		}
	}
	audit(b.node, 0, "--full", "source: 103 records read again and compared with raw, 0 differences")
	audit(b.node, 0, "--sample=6", "source: 9 records read again", "SAMPLED")

	b.stream.Raw.To = tampered(t, b.raw, func(batch *record.Batch) {
		batch.Records = slices.DeleteFunc(batch.Records, func(r record.Record) bool { return r.Offset == 17 })
		for i := range batch.Records {
			if batch.Records[i].Offset == 42 {
				batch.Records[i].Value = []byte("planted")
			}
		}
	})
	other := suite.Node(t, "b", b.stream)
	if code, printed := other.Ask("audit", "--values"); code != 0 {
		t.Errorf("without the source's records, the audit exits with code %d:\n%s", code, printed)
	}
	audit(other, 3, "--full", "2 differences", fmt.Sprintf("source_missing: offset 17 of %s/0 is in the source, but not in raw", b.topic.Name),
		fmt.Sprintf("source_changed: offset 42 of %s/0 differs between the source and raw: value", b.topic.Name))
}

func TestLoadFailsAfterItsTableWasTruncated_Long(t *testing.T) {
	t.Parallel()
	in, dsn := harness.Dir(t), suite.Database(t)
	harness.Must(t, os.WriteFile(filepath.Join(in, "a.csv"), []byte("id\n1\n2\n"), 0o600))
	c := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}, Sinks: []harness.Sink{harness.ToPostgres("db", dsn)}}
	c.Source.Other = filesSource("file://" + in)
	n := suite.Node(t, "n", c)
	load := func(wantCode int, want string) {
		t.Helper()
		if code, out := n.Ask("run", "--once"); code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("run exits with code %d, want %d and %q:\n%s", code, wantCode, want, out)
		}
	}
	load(0, "sink db: 2 rows written")
	load(0, "all sinks are up to date")
	harness.Exec(t, dsn, "truncate orders")
	load(1, "sink db has none of the rows that were written to it")
}
