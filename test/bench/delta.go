//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/stream-arrow/twgd/test/servers"
)

// deltaSpark is a section that only -only selects, because it installs Spark.
const deltaSpark = "deltaspark"

// measureDelta compares the Delta sink with the Parquet sink, and late commits with early ones.
func measureDelta(ctx context.Context, b *bench) error {
	if _, err := b.againstParquet(ctx, "Delta", b.deltaFlow()); err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		sent, err := b.tableCommits(ctx, dir, fmt.Sprintf(`delta: {to: "file://%s/lake", roll: {rows: 1}}`, dir))
		if err != nil {
			return err
		}
		return checkDelta(ctx, dir, sent)
	})
}

func (b *bench) deltaFlow() flow {
	n := b.work.count()
	return flow{
		name: "raw + Delta", topic: fullTopic, n: n, metric: "twg_sink_rows_total",
		sinks: func(dir string) string {
			return fmt.Sprintf("{name: lake, delta: {to: \"file://%s/lake\", roll: {age: 2s}}%s}", dir, b.laneQueue())
		},
		check: func(ctx context.Context, dir string) error { return checkDelta(ctx, dir, n) },
	}
}

// checkDelta has deltalake count the rows of the table in the folder lake.
func checkDelta(ctx context.Context, dir string, want int) error {
	var rows int
	const script = `import deltalake
print(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute("select count(*) as n from t").read_all()["n"].to_pylist()[0])`
	if err := servers.DeltaPython(ctx, script, nil, &rows, dir+"/lake"); err != nil {
		return err
	}
	return wantRows(rows, want)
}

// sparkStreaming copies a topic to one Delta table after the other, and stores the JVM's CPU seconds for each.
// The first copy only warms up.
const sparkStreaming = `
import json
brokers, topic, folder, runs = sys.argv[1:]
spark.conf.set("spark.sql.parquet.compression.codec", "zstd")
def cpu():
    fields = open(f"/proc/{spark.sparkContext._gateway.proc.pid}/stat").read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
seconds = []
for run in range(int(runs) + 1):
    before = cpu()
    (spark.readStream.format("kafka").options(subscribe=topic, startingOffsets="earliest", includeHeaders="true").option("kafka.bootstrap.servers", brokers).load()
        .writeStream.format("delta").option("checkpointLocation", f"{folder}/{run}/state").trigger(availableNow=True).start(f"{folder}/{run}/lake").awaitTermination())
    seconds.append(cpu() - before)
json.dump(seconds[1:], open(folder + "/seconds", "w"))
`

// measureDeltaSpark compares the Delta sink with Spark Structured Streaming.
func measureDeltaSpark(ctx context.Context, b *bench) error {
	own, err := b.againstParquet(ctx, "Delta", b.deltaFlow())
	if err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		if err := servers.DeltaSparkStreaming(ctx, sparkStreaming, strings.Join(b.kafka.Brokers(), ","), fullTopic, dir, fmt.Sprint(b.runs)); err != nil {
			return err
		}
		var seconds []float64
		data, err := os.ReadFile(dir + "/seconds")
		if err := errors.Join(err, json.Unmarshal(data, &seconds), checkDelta(ctx, fmt.Sprint(dir, "/", b.runs), b.work.count())); err != nil {
			return err
		}
		spark := each(func(i int) float64 { return float64(b.work.count()) / seconds[i] }, len(seconds))
		b.report.add("Spark Structured Streaming", "records/CPU-s", spark)
		b.report.addLead("Kafka to Delta", "Spark Structured Streaming", ratios(own, spark), 3)
		return nil
	})
}
