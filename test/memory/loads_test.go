//go:build e2e

package memory

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

// A document is a JSON record with its number, a text and a checksum of both.
var documentColumns = map[string]any{"format": "json", "columns": map[string]string{"n": "bigint", "body": "text", "checksum": "text"}}

const documentIntact = "n = seq and md5(seq || body) = checksum"

func document(n int, body string) []byte {
	return fmt.Appendf(nil, `{"n":%d,"body":"%s","checksum":"%x"}`, n, body, md5.Sum(fmt.Append(nil, n, body)))
}

// randomDocuments returns a generator of documents whose text compresses to half at best.
func randomDocuments(size int) func(n int) []byte {
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, size/2)
	return func(n int) []byte {
		random.Read(data)
		return document(n, hex.EncodeToString(data))
	}
}

func avroColumns(t *testing.T, fields string) map[string]any {
	path := filepath.Join(harness.Dir(t), "schema.avsc")
	harness.Must(t, os.WriteFile(path, []byte(`{"type":"record","name":"Row","fields":[`+fields+`]}`), 0o644))
	return map[string]any{"format": "avro", "schema": "file://" + path}
}

// A wide record has this many Avro fields. In record n, field fi has the value n + i.
const wideFields = 200

// eachField formats the number of each wide field and joins the results.
func eachField(format, separator string) string {
	parts := make([]string, wideFields)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(parts, separator)
}

var wideSchema = eachField(`{"name":"f%d","type":"long"}`, ",")

func appendWide(b []byte, n int) []byte {
	for i := range wideFields {
		b = binary.AppendVarint(b, int64(n+i))
	}
	return b
}

// Ten streams with two sinks each start 100,000 records of 1 KB behind.
func TestManyStreams(t *testing.T) {
	b := produce(t, suite.Topic(t, 6, nil), 100_000, randomDocuments(940))
	newLoad(t, b, 10, 2, documentColumns).run().wantRows(b.records, documentIntact)
}

// 500 partitions hold 250,000 records of 200 columns.
func TestManyPartitions(t *testing.T) {
	b := produce(t, suite.Topic(t, 500, nil), 250_000, func(n int) []byte { return appendWide(nil, n) })
	newLoad(t, b, 1, 1, avroColumns(t, wideSchema)).run().wantRows(b.records, eachField("f%[1]d = seq + %[1]d", " and "))
}

// batchSizes receives the number of records in each produced batch.
type batchSizes chan int

func (s batchSizes) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	s <- m.NumRecords
}

// One zstd batch of less than 1 MB expands to 300 MB.
func TestExpandingBatch(t *testing.T) {
	const records = 3000
	topic := suite.Topic(t, 1, map[string]string{"max.message.bytes": "1000000"})
	body, sizes := strings.Repeat("x", 100_000), make(batchSizes, records)
	b := produce(t, topic, records, func(n int) []byte { return document(n, body) }, kgo.ManualFlushing(), kgo.WithHooks(sizes),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(400<<20), kgo.BrokerMaxWriteBytes(500<<20))
	if n := <-sizes; n != records {
		t.Fatalf("the first batch has %d records, want all %d", n, records)
	}
	newLoad(t, b, 1, 1, documentColumns).run().wantRows(records, documentIntact)
}

// Twelve records have 30 MB each.
func TestHugeRecords(t *testing.T) {
	topic := suite.Topic(t, 3, map[string]string{"max.message.bytes": "40000000"})
	b := produce(t, topic, 12, randomDocuments(30_000_000), kgo.ProducerBatchMaxBytes(40_000_000), kgo.MaxBufferedRecords(1))
	newLoad(t, b, 1, 1, documentColumns).run().wantRows(b.records, documentIntact)

	t.Setenv("GOMEMLIMIT", "460MiB")
	l := newLoad(t, b, 1, 1, documentColumns)
	l.streams[0].Source.Kafka.Group += "-again"
	l.run().wantRows(b.records, documentIntact)
	if l.peak >= 450<<20 {
		t.Errorf("with GOMEMLIMIT=460MiB, the peak RSS is %d MiB, want less than 450", l.peak>>20)
	}
}

// Columns are inferred, and each of 200,000 records has a new key.
func TestNewKeyPerRecord(t *testing.T) {
	b := produce(t, suite.Topic(t, 1, nil), 200_000, func(n int) []byte { return fmt.Appendf(nil, `{"n":%d,"key_%[1]d":%[1]d}`, n) })
	newLoad(t, b, 1, 1, map[string]any{"format": "json", "others": "infer"}).run().
		wantRows(b.records, `n = seq and coalesce((_extra ->> ('key_' || seq))::bigint, *columns('^key_')) = seq`)
}

// Each of 500 records of about 1 KB is a list of 1,000 wide structs, 999 of them null.
func TestSparseStructLists(t *testing.T) {
	const elements = 1000
	b := produce(t, suite.Topic(t, 1, nil), 500, func(n int) []byte {
		v := append(binary.AppendVarint(nil, elements), make([]byte, n)...) // a null is a zero byte
		v = appendWide(binary.AppendVarint(v, 1), n)
		return append(v, make([]byte, elements-n)...) // the other nulls and the end of the list
	})
	decode := avroColumns(t, `{"name":"items","type":{"type":"array","items":["null",{"type":"record","name":"Item","fields":[`+wideSchema+`]}]}}`)
	newLoad(t, b, 1, 1, decode).run().
		wantRows(b.records, "len(items) = 1000 and list_count(items) = 1 and items[seq + 1] = {"+eachField("f%[1]d: seq + %[1]d", ", ")+"}")
}

// Objects and arrays that are nested 10,000 deep are rejected, and the records between them are written.
func TestDeepNesting(t *testing.T) {
	const depth = 10_000
	deep := map[int]string{
		1: strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth),
		3: `{"b":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + "}",
	}
	b := produce(t, suite.Topic(t, 1, nil), 200, func(n int) []byte {
		if v, ok := deep[n%4]; ok {
			return []byte(v)
		}
		return document(n, "flat")
	})
	l := newLoad(t, b, 1, 1, map[string]any{"format": "json", "others": "infer"}).run()
	l.wantRows(b.records/2, documentIntact)
	rejected := harness.Quarantine(t, l.quarantine(), l.streams[0].Name)
	if len(rejected) != b.records/2 {
		t.Fatalf("the quarantine has %d records, want %d", len(rejected), b.records/2)
	}
	for i, r := range rejected {
		if r.Offset != int64(2*i+1) || r.Reason != "decode" {
			t.Errorf("rejected %v, want offset %d with the reason decode", r, 2*i+1)
		}
	}
}
