//go:build e2e

package compat

import (
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stream-arrow/twgd/test/harness"
)

// Iceberg's files name each other by absolute location. The tables are therefore in a bucket, which
// has the same URL wherever the fixture is unpacked.

// saveWarehouse copies the bucket to warehouse/<bucket>, and the catalog's entries to tables.json.
func (o *origins) saveWarehouse() {
	var tables json.RawMessage
	harness.Must(o, o.catalog.Python(o.Context(), connectorsScript, nil, &tables, "table_locations"))
	writeFile(o.T, o.path("tables.json"), string(tables))
	bucket, _, _ := strings.Cut(strings.TrimPrefix(o.catalog.Warehouse, "s3://"), "/")
	client := o.s3.Client()
	for pages := s3.NewListObjectsV2Paginator(client, &s3.ListObjectsV2Input{Bucket: &bucket}); pages.HasMorePages(); {
		page, err := pages.NextPage(o.Context())
		harness.Must(o, err)
		for _, entry := range page.Contents {
			object, err := client.GetObject(o.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: entry.Key})
			harness.Must(o, err)
			content, err := io.ReadAll(object.Body)
			harness.Must(o, err)
			harness.Must(o, object.Body.Close())
			file := o.path(filepath.Join("warehouse", bucket, *entry.Key))
			harness.Must(o, os.MkdirAll(filepath.Dir(file), 0o755))
			writeFile(o.T, file, string(content))
		}
	}
}

// restoreWarehouse is the inverse of saveWarehouse.
func (o *origins) restoreWarehouse() {
	folder := o.glob("warehouse/*")[0]
	bucket, client := filepath.Base(folder), o.s3.Client()
	_, err := client.CreateBucket(o.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	harness.Must(o, err)
	harness.Must(o, fs.WalkDir(os.DirFS(folder), ".", func(key string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			_, err = client.PutObject(o.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(readFile(o.T, folder, key))})
		}
		return err
	}))
	tables := json.RawMessage(readFile(o.T, o.state, "tables.json"))
	harness.Must(o, o.catalog.Python(o.Context(), connectorsScript, tables, new(any), "register_tables"))
}
