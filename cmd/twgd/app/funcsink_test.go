package app_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/app"
	"github.com/stream-arrow/twgd/sinks"
)

func TestFuncSinkReceivesEveryRecordDespiteAnError(t *testing.T) {
	dir := t.TempDir()
	var typed, encoded []string
	failed := false
	p := app.Standard()
	p.AddSink("columns", "Collects rows.", func() sinks.Config {
		return sinks.Func(func(_ context.Context, b *sinks.Batch) error {
			if !failed {
				failed = true
				return errors.New("busy")
			}
			for i := range b.Records {
				typed = append(typed, string(b.Values.Row(i).AppendJSON(nil)))
			}
			return nil
		})
	})
	p.AddSink("values", "Collects values.", func() sinks.Config {
		return sinks.Func(func(_ context.Context, b *sinks.Batch) error {
			for _, r := range b.Records {
				encoded = append(encoded, string(r.Value))
			}
			return nil
		})
	})
	config := fmt.Appendf(nil, `
node: {data_dir: "%[1]s/node"}
streams:
  - name: orders
    source: {files: {from: "file://%[1]s/in.jsonl"}}
    raw: {to: "file://%[1]s/raw"}
    decode: {value: {columns: {id: bigint}}}
    sinks: [{name: a, columns: {}}, {name: b, values: {rows: bytes}}]
`, dir)
	if err := os.WriteFile(filepath.Join(dir, "in.jsonl"), []byte("{\"id\":\"1\"}\n{\"id\": 2}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for pass := range 2 { // the second pass has nothing to deliver
		if _, err := p.Once(ctx, config, app.Options{}); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(typed, []string{`{"id":1}`, `{"id":2}`}) || !slices.Equal(encoded, []string{`{"id":"1"}`, `{"id": 2}`}) {
			t.Fatalf("after pass %d, the functions have received %q and %q", pass, typed, encoded)
		}
	}
}
