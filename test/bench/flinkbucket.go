//go:build e2e

package main

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/stream-arrow/twgd/test/servers"
)

// flinkInBucket is a section that only -only selects, because Flink takes minutes to install.
const flinkInBucket = "flinkbucket"

// measureFlinkInBucket runs a flinkRace with the tables, the catalog's files and raw in a bucket with latency.
func measureFlinkInBucket(ctx context.Context, b *bench) error {
	records := 4 * b.records // commits come every 5 s, so a pass must be long
	return b.withOrdersAndBucket(ctx, records, func(r *lakeRun) (err error) {
		trust, err := r.certificates.JavaOptions(ctx)
		if err != nil {
			return err
		}
		catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: r.server, Endpoint: r.proxy.Endpoint(), JVM: trust})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, catalog.Close()) }()
		warehouse := *r.bucketRun
		warehouse.bucket, _, _ = strings.Cut(strings.TrimPrefix(catalog.Warehouse, "s3://"), "/")
		race := flinkRace{bench: b, flow: flow{name: "JSON + Iceberg in a bucket", topic: r.topic, n: records},
			catalog: catalog.URL, fileIO: "org.apache.iceberg.aws.s3.S3FileIO", jvm: trust,
			raw: func(dir string) string { return r.url(filepath.Base(dir)) },
			check: func(table string) error {
				_, err := warehouse.download(ctx, "warehouse/bench/"+table+"/data/")
				return errors.Join(err, r.want.check(ctx, r.dir))
			}}
		ours, theirs, err := race.run(ctx)
		if err != nil {
			return err
		}
		r.report.add("twgd", "records/s", ours.costs().perSecond(records))
		r.report.add(flinkName, "records/s", theirs.costs().perSecond(records))
		r.report.add("records/s of twgd / of "+flinkName, "ratio", ratios(ours.costs().perSecond(records), theirs.costs().perSecond(records)), aim{AtLeast: 1.1})
		r.report.addRivals("JSON to Iceberg in a bucket", flinkName, ours.costs().perCPUSecond(records), theirs.costs().perCPUSecond(records), 1.8)
		r.report.add("twgd", "cores", ours.each(func(p pass) float64 { return p.cpu.Seconds() / p.wall.Seconds() }))
		r.report.add("twgd, peak RSS", "MB", ours.each(func(p pass) float64 { return float64(p.peak) / 1e6 }), aim{AtMost: 450})
		r.report.add(flinkName+", peak RSS", "MB", theirs.each(func(p pass) float64 { return float64(p.peak) / 1e6 }))
		return nil
	})
}
