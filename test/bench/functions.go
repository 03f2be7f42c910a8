//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureFunctions writes orders to Parquet through one query, without and with a WebAssembly function on each row.
func measureFunctions(ctx context.Context, b *bench) error {
	dir, err := os.MkdirTemp("", "twgd-functions-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	module := filepath.Join(dir, "mask.wasm")
	if err := servers.Clang(ctx, "-std=c23", "--target=wasm32", "-O2", "-nostdlib", "-Wl,--no-entry", "-o", module, "docs/examples/functions/mask.c"); err != nil {
		return err
	}
	_, typed, _, err := b.typedFlows(ctx, "bench_functions", "key")
	if err != nil {
		return err
	}
	var rivals []*rival
	for i, function := range []string{"", "mask"} {
		f := withTable(typed, []string{"no function", "WebAssembly"}[i], "select *, "+function+"(status || '@example.com') as email from bench", typed.n)
		tables := f.more
		f.more = func() (string, error) {
			text, err := tables()
			return text + fmt.Sprintf("    functions: [{name: mask, wasm: %q, takes: [text], returns: text}]\n", module), err
		}
		idle, err := b.idlePass(ctx, f)
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		rivals = append(rivals, &rival{name: f.name, pass: func() (pass, error) { return b.pass(ctx, f, idle) }})
	}
	for i := range b.runs * len(rivals) {
		if err := rivals[i%len(rivals)].run(ctx, b); err != nil {
			return fmt.Errorf("%s: %w", rivals[i%len(rivals)].name, err)
		}
	}
	for _, r := range rivals {
		b.report.add(r.name, "records/CPU-s", r.passes.costs().perCPUSecond(typed.n))
	}
	b.report.add("CPU with a WebAssembly function / without", "ratio", ratios(sum(rivals[1].passes.costs()), sum(rivals[0].passes.costs())))
	return nil
}
