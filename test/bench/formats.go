//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureFormats compares the loads of JSON, of Avro, and of Debezium's events into a replica. All go into Iceberg tables on a disk.
func measureFormats(ctx context.Context, b *bench) (err error) {
	json, err := b.produceFlatInput(ctx, b.records, b.partitions)
	if err != nil {
		return err
	}
	avro, err := b.produceAvroInput(ctx)
	if err != nil {
		return err
	}
	events, err := b.produceInput(ctx, withChangeEnvelopes(b.records/5, b.partitions), "{key: {format: json, unwrap: connect}, value: {format: json, unwrap: debezium}}")
	if err != nil {
		return err
	}
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	appended := inCatalog(catalog.URL)
	replica := sinkUnderCommand{"Iceberg replica", func(string) string {
		return fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.t%s, rows: typed, keep: latest}", catalog.URL, rand.Text())
	}}
	loads := []struct {
		name  string
		input commandInput
		sink  sinkUnderCommand
		rates []float64
	}{
		{name: "JSON", input: json, sink: appended},
		{name: "Avro", input: avro, sink: appended},
		{name: "Debezium's events into a replica", input: events, sink: replica},
	}
	for run := range b.runs * len(loads) {
		load := &loads[run%len(loads)]
		err := b.withLoaded(ctx, load.input, load.sink, func(s loadedSink) error {
			load.rates = append(load.rates, float64(s.records)/s.load.cpu.Seconds())
			_, _, err := b.runOn(ctx, s, auditValues)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
	}
	for _, load := range loads {
		b.report.add(load.name, "records/CPU-s", load.rates)
	}
	for _, load := range loads[1:] {
		b.report.add(load.name+": records/CPU-s / those of JSON", "ratio", ratios(load.rates, loads[0].rates))
	}
	return nil
}
