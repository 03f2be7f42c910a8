//go:build e2e

package main

import (
	"strings"
	"time"

	"github.com/google/pprof/profile"
)

// step is a part of twgd's work, and the functions that do it: the beginnings of their names, as
// profiles have them, without the path of this module.
type step struct {
	name      string
	functions []string
}

// rest is what no step claims: the scheduler, the network poller, and the packages that it names.
const rest = "queue, controller, scheduler, rest"

// steps are told apart by stacks. The innermost function that is known says which step a sample
// belongs to; what it calls for help (compression, files, memory) is its own time. Of several
// entries that fit one function the longest counts.
var steps = []step{
	{"fetch", []string{"sources/kafka.", "github.com/twmb/franz-go/pkg/kgo.", "github.com/twmb/franz-go/pkg/kmsg."}},
	{"decompress", []string{"sources/kafka.(*inflater).", "sources/kafka.inflate", "sources/kafka.(*openBatch).refill"}},
	{"decode", []string{"sources/kafka.(*decoder).", "sources/kafka.(*reader).", "sources/kafka.(*Source).decode", "sources/kafka.parseBatch", "sources/kafka.verify"}},
	{"Avro encode", []string{"sinks/raw.append", "internal/format/avrofile.Append"}},
	{"raw's compression", []string{"internal/format/avrofile.(*Header).PackBlock"}},
	{"write and sync raw", []string{"sinks/raw.", "internal/format/avrofile.(*Header).AppendBlock"}},
	{"read back: decompress", []string{"internal/format/avrofile.zstdCodec.Decompress", "internal/format/avrofile.snappyCodec.Decompress"}},
	{"read back: parse, CRC, read", []string{"sinks/raw.(*segment).", "sinks/raw.(*files).read", "sinks/raw.(*Store).read", "sinks/raw.(*Store).Read", "sinks/raw.(*commit).",
		"sinks/raw.parse", "sinks/raw.readCommit", "sinks/raw.(*logReader).", "sinks/raw.(*history).", "internal/format/avrofile.(*Header).", "internal/format/avrofile.(*Decoder)."}},
	{"id", []string{"internal/record.(*Hasher)."}},
	{"decode values", []string{"pipeline/codec/avro.", "pipeline/codec/json.", "pipeline/schema."}}, // columns are used by sinks as well
	{"derive tables", []string{"pipeline/tables.", "pipeline/tables/internal/sql."}},
	{"gather and encode Parquet", []string{"sinks/parquet.", "sinks/internal/filesink.", "sinks/internal/parquetfile."}},
	{"Parquet's compression", []string{"sinks/internal/parquetfile.(*Layout).compress", "sinks/internal/parquetfile.(*zstdEncoder).", "sinks/internal/zstdcell.", "github.com/apache/arrow-go/v18/parquet/compress."}},
	{"write and sync Parquet", []string{"sinks/internal/parquetfile.(*Spool).", "sinks/internal/filesink.(*load).publish", "sinks/fileranges."}},
	{"encode rows and COPY", []string{"sinks/postgres.", "github.com/jackc/pgx/v5/pgconn."}},
	{"duplicates: compare contents", []string{"pipeline/dedup."}},
	{"duplicates: claims and their table", []string{"dedupset."}},
	{"duplicates: the cluster's log", []string{"cluster.", "cluster/quorum.", "cluster/rpc.", "fsm.", "github.com/hashicorp/raft.", "go.etcd.io/bbolt."}},
	{"HTTP, TLS and checksums", []string{"net/http.", "crypto/tls.", "github.com/aws/smithy-go/middleware."}},
	{"garbage collection", []string{"runtime.gcBgMarkWorker", "runtime.gcAssistAlloc", "runtime.gcDrain", "runtime.gcStart", "runtime.gcMark", "runtime.bgsweep", "runtime.bgscavenge"}},
	{rest, []string{"pipeline.", "pipeline/lane.", "pipeline/recovery."}},
}

// module is the path that names of the program's own functions begin with.
const module = "github.com/stream-arrow/twgd/"

// stepOf is the step that a function belongs to by its name; empty where none knows it.
func stepOf(function string) (name string) {
	function, longest := strings.TrimPrefix(function, module), 0
	for _, s := range steps {
		for _, f := range s.functions {
			if len(f) > longest && strings.HasPrefix(function, f) {
				name, longest = s.name, len(f)
			}
		}
	}
	return name
}

// stepTimes splits what a pass has used, by its profile, in seconds.
func stepTimes(p *profile.Profile, used time.Duration) map[string]float64 {
	out, total := map[string]float64{}, 0.0
	known := map[string]string{} // by function, since stacks repeat
	for _, s := range p.Sample {
		cpu := float64(s.Value[len(s.Value)-1])
		out[stepOfStack(s, known)] += cpu
		total += cpu
	}
	for name := range out {
		out[name] *= used.Seconds() / total
	}
	return out
}

func stepOfStack(s *profile.Sample, known map[string]string) string {
	for _, l := range s.Location {
		for _, line := range l.Line { // functions that were inlined come first
			name, ok := known[line.Function.Name]
			if !ok {
				name = stepOf(line.Function.Name)
				known[line.Function.Name] = name
			}
			if name != "" {
				return name
			}
		}
	}
	return rest
}
