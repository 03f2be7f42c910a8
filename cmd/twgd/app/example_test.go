package app_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/stream-arrow/twgd/cmd/twgd/app"
)

// This program loads a file of JSON lines into Parquet files.
func Example() {
	dir, err := os.MkdirTemp("", "twgd")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	orders := `{"id": 1, "item": "tea"}` + "\n" + `{"id": 2, "item": "rice"}` + "\n"
	if err := os.WriteFile(filepath.Join(dir, "orders.ndjson"), []byte(orders), 0o644); err != nil {
		log.Fatal(err)
	}

	yaml := fmt.Appendf(nil, `
node: {id: shop, data_dir: "%[1]s/node"}
streams:
  - name: orders
    source: {files: {from: "file://%[1]s/orders.ndjson"}}
    raw: {to: "file://%[1]s/raw", flush: {age: 10ms}}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/lake"}}]
`, dir)
	loads, err := app.Standard().Once(context.Background(), yaml, app.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	for _, load := range loads {
		fmt.Printf("%s: %d records, %d rows in %s\n", load.Stream, load.Records, load.Sinks[0].Rows, load.Sinks[0].Name)
	}
	// Output: orders: 2 records, 2 rows in lake
}
