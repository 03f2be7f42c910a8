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
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	return b.inBucket(ctx, server, func(r *bucketRun) (err error) {
		trust, err := r.certificates.JavaOptions(ctx)
		if err != nil {
			return err
		}
		catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: r.server, Endpoint: r.proxy.Endpoint(), JVM: trust})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, catalog.Close()) }()
		warehouse := *r
		warehouse.bucket, _, _ = strings.Cut(strings.TrimPrefix(catalog.Warehouse, "s3://"), "/")
		race := flinkRace{bench: b, target: "Iceberg in a bucket", catalog: catalog.URL, fileIO: "org.apache.iceberg.aws.s3.S3FileIO", jvm: trust,
			raw: func(dir string) string { return r.url(filepath.Base(dir)) },
			check: func(table string, want digest) error {
				_, err := warehouse.download(ctx, "warehouse/bench/"+table+"/data/")
				return errors.Join(err, want.check(ctx, r.dir))
			}}
		// Commits come every 5 s, so a pass must be long.
		return race.run(ctx,
			flinkHeat{shape: smallOrders, records: 2 * b.records, warmUps: 2, lead: 1.76, pace: []aim{{AtLeast: 1.1}}, memory: aim{AtMost: 450}},
			flinkHeat{shape: largeOrders, records: b.records / 2, warmUps: 1, lead: 1, memory: aim{AtMost: 450}})
	})
}
