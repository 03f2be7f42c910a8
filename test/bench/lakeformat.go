//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// lakeFormat configures and reads the tables of one format in a bucket.
type lakeFormat struct {
	name string
	sink func(table string) string
	read func(ctx context.Context, table string) (tableState, error)
}

func icebergFormat(catalog string) lakeFormat {
	return lakeFormat{
		name: "Iceberg",
		sink: func(table string) string {
			return fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.%s, roll: {age: %v}}", catalog, table, catchUpRollAge)
		},
		read: func(ctx context.Context, table string) (tableState, error) { return readIceberg(ctx, catalog, table) },
	}
}

func (r *bucketRun) deltaFormat() lakeFormat {
	return lakeFormat{
		name: "Delta",
		sink: func(table string) string {
			return fmt.Sprintf("delta: {to: %q, roll: {age: %v}}", r.url(table+"/lake"), catchUpRollAge)
		},
		read: func(ctx context.Context, table string) (tableState, error) { return r.readDelta(ctx, table+"/lake/") },
	}
}

// deltaAction is a line in the log of a Delta table.
type deltaAction struct {
	Add, Remove *struct {
		Path, Stats string
		DataChange  bool
	}
}

// readDelta replays the log of the table below a prefix, without the proxy.
func (r *bucketRun) readDelta(ctx context.Context, prefix string) (state tableState, _ error) {
	rowsOfFile := map[string]int{}
	err := r.eachKey(ctx, prefix+"_delta_log/", func(key string) error {
		if !strings.HasSuffix(key, ".json") {
			return nil
		}
		got, err := r.server.Client().GetObject(ctx, &s3.GetObjectInput{Bucket: &r.bucket, Key: &key})
		if err != nil {
			return err
		}
		defer got.Body.Close()
		changed, err := applyDeltaCommit(json.NewDecoder(got.Body), rowsOfFile)
		if changed {
			state.snapshots++
		}
		return err
	})
	for _, rows := range rowsOfFile {
		state.rows += rows
	}
	return state, err
}

// applyDeltaCommit updates the rows of each file. It reports whether the commit has added data, unlike a compaction.
func applyDeltaCommit(actions *json.Decoder, rowsOfFile map[string]int) (changed bool, _ error) {
	for actions.More() {
		var a deltaAction
		if err := actions.Decode(&a); err != nil {
			return false, err
		}
		if a.Remove != nil {
			delete(rowsOfFile, a.Remove.Path)
		}
		if a.Add == nil {
			continue
		}
		var stats struct{ NumRecords int }
		if err := json.Unmarshal([]byte(a.Add.Stats), &stats); err != nil {
			return false, err
		}
		rowsOfFile[a.Add.Path] = stats.NumRecords
		changed = changed || a.Add.DataChange
	}
	return changed, nil
}

// copyObjects copies the objects below a prefix to another one, without the proxy.
func (r *bucketRun) copyObjects(ctx context.Context, from, to string) error {
	client := r.server.Client()
	return r.eachKey(ctx, from, func(key string) error {
		source, target := r.bucket+"/"+key, to+strings.TrimPrefix(key, from)
		_, err := client.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &r.bucket, CopySource: new(url.PathEscape(source)), Key: &target})
		return err
	})
}

// eachKey calls f with the keys below a prefix, in order.
func (r *bucketRun) eachKey(ctx context.Context, prefix string, f func(key string) error) error {
	for pages := s3.NewListObjectsV2Paginator(r.server.Client(), &s3.ListObjectsV2Input{Bucket: &r.bucket, Prefix: &prefix}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, o := range page.Contents {
			if err := f(*o.Key); err != nil {
				return err
			}
		}
	}
	return nil
}
