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

// icebergBucket is a catalog whose tables are in a bucket with latency.
type icebergBucket struct {
	*bucketRun
	catalog   string   // its URL
	trust     []string // options with which a JVM trusts the bucket's certificate
	warehouse string   // the name of the catalog's bucket
}

// withIcebergInBucket calls f with a new bucket and a new catalog.
func (b *bench) withIcebergInBucket(ctx context.Context, f func(icebergBucket) error) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	return b.inBucket(ctx, server, func(r *bucketRun) error {
		trust, err := r.certificates.JavaOptions(ctx)
		if err != nil {
			return err
		}
		catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: r.server, Endpoint: r.proxy.Endpoint(), JVM: trust})
		if err != nil {
			return err
		}
		warehouse, _, _ := strings.Cut(strings.TrimPrefix(catalog.Warehouse, "s3://"), "/")
		err = f(icebergBucket{bucketRun: r, catalog: catalog.URL, trust: trust, warehouse: warehouse})
		return errors.Join(err, catalog.Close())
	})
}

// rawOf returns the URL of raw for the node in a folder.
func (l icebergBucket) rawOf(dir string) string { return l.url(filepath.Base(dir)) }

// compare compares a table with the produced records.
func (l icebergBucket) compare(ctx context.Context, table string, want digest) error {
	warehouse := *l.bucketRun
	warehouse.bucket = l.warehouse
	_, err := warehouse.download(ctx, "warehouse/bench/"+table+"/data/")
	return errors.Join(err, want.check(ctx, l.dir))
}

// measureFlinkInBucket runs a flinkRace with the tables, the catalog's files and raw in a bucket with latency.
func measureFlinkInBucket(ctx context.Context, b *bench) error {
	baseline, err := b.speedBaseline(ctx)
	if err != nil {
		return err
	}
	return b.withIcebergInBucket(ctx, func(l icebergBucket) error {
		race := flinkRace{bench: b, target: "Iceberg in a bucket", catalog: l.catalog, fileIO: "org.apache.iceberg.aws.s3.S3FileIO", jvm: l.trust,
			raw: l.rawOf, check: func(table string, want digest) error { return l.compare(ctx, table, want) }}
		// Commits come every 5 s, so a pass must be long.
		return race.run(ctx,
			flinkHeat{shape: smallOrders, records: 5 * b.records, warmUps: 1, lead: 1.76, memory: aim{AtMost: 450}, baseline: baseline, pace: aim{AtLeast: 1.5}},
			flinkHeat{shape: largeOrders, records: b.records / 2, warmUps: 1, lead: 1, memory: aim{AtMost: 450}})
	})
}
