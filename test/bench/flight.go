//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow/flight"
	"google.golang.org/grpc"
)

// countingFlight is a Flight server that counts and discards rows.
type countingFlight struct {
	flight.BaseFlightServer
	rows atomic.Int64
}

func (s *countingFlight) DoPut(call flight.FlightService_DoPutServer) error {
	r, err := flight.NewRecordReader(call)
	if err != nil {
		return err
	}
	defer r.Release()
	for r.Next() {
		s.rows.Add(r.RecordBatch().NumRows())
	}
	return r.Err()
}

// measureFlight loads the same NDJSON file into the Flight sink and into typed Parquet.
func measureFlight(ctx context.Context, b *bench) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server, counter := grpc.NewServer(), &countingFlight{}
	flight.RegisterFlightServiceServer(server, counter)
	go server.Serve(listener)
	defer server.Stop()

	var input bytes.Buffer
	orders, _ := newFlatOrders(b.records, 1, time.Now())
	for _, r := range orders[0] {
		input.Write(r.Value)
		input.WriteByte('\n')
	}
	var sent, written []float64
	for range b.runs {
		toFlight, err := b.loadInto(ctx, input.Bytes(), func(string) string { return fmt.Sprintf(`flight: {to: "grpc://%s"}`, listener.Addr()) })
		if n := counter.rows.Swap(0); err != nil || n != int64(b.records) {
			return cmp.Or(err, fmt.Errorf("the Flight server received %d rows, want %d", n, b.records))
		}
		toParquet, err := b.loadInto(ctx, input.Bytes(), func(dir string) string { return fmt.Sprintf(`parquet: {to: "file://%s/lake", rows: typed}`, dir) })
		if err != nil {
			return err
		}
		sent, written = append(sent, toFlight), append(written, toParquet)
	}
	b.report.add("NDJSON file to Flight", "records/CPU-s", sent)
	b.report.add("NDJSON file to typed Parquet", "records/CPU-s", written)
	b.report.add("records/CPU-s of Flight / of Parquet", "ratio", ratios(sent, written))
	return nil
}

// loadInto returns the records per CPU-second of one load into a sink.
func (b *bench) loadInto(ctx context.Context, input []byte, sink func(dir string) string) (rate float64, err error) {
	err = b.inScratch(func(dir string) error {
		if err := cmp.Or(os.Mkdir(filepath.Join(dir, "in"), 0o755), os.WriteFile(filepath.Join(dir, "in", "orders.ndjson"), input, 0o644)); err != nil {
			return err
		}
		u, err := b.runOnce(ctx, dir, fmt.Sprintf(` [{name: bench, source: {files: {from: "file://%[1]s/in"}}, raw: {to: "file://%[1]s/raw"},
  decode: {value: {format: json, columns: %s}}, sinks: [{name: out, %s}]}]`, dir, flatOrderColumns, sink(dir)))
		rate = float64(b.records) / u.cpu.Seconds()
		return err
	})
	return rate, err
}
