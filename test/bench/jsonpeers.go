//go:build e2e

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

var (
	//go:embed peer_pyarrow.py
	pyarrowScript string
	//go:embed peer_clickhouse.py
	clickHouseScript string
)

// peerFileRows is the number of rows at which every program closes a file.
const peerFileRows = 250_000

// jsonPeer is a Python script that writes flat orders to Parquet until it is killed.
type jsonPeer struct {
	name   string
	script string
	env    []string
	lead   float64 // target ratio of twgd's records per CPU-second to the peer's
	passes passes
}

// jsonPeers installs and returns the selected peers.
func (b *bench) jsonPeers(ctx context.Context) (out []*jsonPeer, err error) {
	if slices.Contains(b.peers, "pyarrow") {
		out = append(out, &jsonPeer{name: "librdkafka + pyarrow", script: pyarrowScript, lead: 1.6})
	}
	if slices.Contains(b.peers, "clickhouse") {
		dir, err := servers.ClickHouse(ctx)
		if err != nil {
			return nil, err
		}
		out = append(out, &jsonPeer{name: "ClickHouse " + servers.ClickHouseVersion, script: clickHouseScript, env: []string{"PYTHONPATH=" + dir}, lead: 3})
	}
	return out, nil
}

// measureJSONPeers writes one JSON backlog to typed Parquet with twgd and each peer in turn.
func measureJSONPeers(ctx context.Context, b *bench) error {
	rivals, err := b.jsonPeers(ctx)
	if err != nil || len(rivals) == 0 {
		return err
	}
	w, want := newFlatOrders(b.records, b.partitions, time.Now())
	if err := b.fillTopic(ctx, flatOrderTopic, w); err != nil {
		return err
	}
	return b.againstScripts(ctx, b.flatOrderFlow(want), rivals)
}

func (b *bench) againstScripts(ctx context.Context, f flow, rivals []*jsonPeer) error {
	idle, err := b.idlePass(ctx, f)
	if err != nil {
		return err
	}
	var twgd, sole passes
	withoutRaw := f
	withoutRaw.sole = true
	for range b.runs {
		p, err := b.pass(ctx, f, idle)
		if err != nil {
			return fmt.Errorf("twgd: %w", err)
		}
		twgd = append(twgd, p)
		if p, err = b.pass(ctx, withoutRaw, idle); err != nil {
			return fmt.Errorf("twgd without raw: %w", err)
		}
		sole = append(sole, p)
		for _, r := range rivals {
			if err := b.inScratch(func(dir string) error { return r.run(ctx, b, f, dir) }); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
	}
	b.addJSONPasses("twgd", twgd, aim{AtMost: 300})
	b.addJSONPasses("twgd without raw", sole, aim{AtMost: 300})
	for _, r := range rivals {
		b.addJSONPasses(r.name, r.passes)
		b.report.addLead("JSON to Parquet", r.name, ratios(sum(r.passes.costs()), sum(twgd.costs())), r.lead)
		b.report.add("JSON: records/CPU-s of twgd without raw / of "+r.name, "ratio", ratios(sum(r.passes.costs()), sum(sole.costs())), aim{AtLeast: r.lead})
	}
	b.report.addSteps(ofBacklog, f.name, twgd, f.n)
	return nil
}

func (b *bench) addJSONPasses(name string, p passes, memory ...aim) {
	b.report.add("JSON: "+name, "records/CPU-s", p.costs().perCPUSecond(b.records))
	b.report.add("JSON: "+name+", peak RSS", "MB", p.each(func(p pass) float64 { return float64(p.peak) / 1e6 }), memory...)
}

// flatOrderFlow returns twgd's flow of the flat orders into Parquet.
func (b *bench) flatOrderFlow(want digest) flow {
	f := flow{name: "JSON + Parquet", topic: flatOrderTopic, n: b.records, metric: "twg_sink_rows_total", check: want.check}
	f.written = func(dir string) error { return checkParquet(dir, b.records) }
	f.sinks = func(dir string) string {
		return fmt.Sprintf(`{name: lake, parquet: {to: "file://%s/lake", rows: typed, metadata: key, roll: {rows: %d, age: 10s}}%s}`, dir, peerFileRows, b.laneQueue())
	}
	f.more = func() (string, error) { return decodeFlatOrders, nil }
	return f
}

// run measures one pass, from the end of the peer's startup until all rows are in finished files.
func (r *jsonPeer) run(ctx context.Context, b *bench, f flow, dir string) error {
	folder := filepath.Join(dir, "lake/bench/peer/all") // where checkParquet looks
	python, err := servers.Python(ctx)
	if err := errors.Join(err, os.MkdirAll(folder, 0o755)); err != nil {
		return err
	}
	b.groups++
	n, err := execute(filepath.Join(dir, "peer.log"), append([]string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}, r.env...), python,
		"-c", r.script, b.kafka.Brokers()[0], f.topic, fmt.Sprint("bench-", b.groups), folder, fmt.Sprint(peerFileRows))
	if err != nil {
		return err
	}
	if _, err := n.awaitCheck(ctx, func(context.Context) error { return f.written(dir) }); err != nil {
		return errors.Join(err, n.kill(), n.logTail())
	}
	pid, startup := n.cmd.Process.Pid, time.Duration(field(n.printed(), "startup CPU"))
	cpu := cpuOf(procFile(pid, "stat"))
	if startup == 0 || cpu <= startup {
		return errors.Join(errors.New("CPU time could not be measured"), n.kill(), n.logTail())
	}
	r.passes = append(r.passes, pass{cost: cost{cpu: cpu - startup}, peak: field(procFile(pid, "status"), "VmHWM") << 10})
	return errors.Join(n.kill(), f.check(ctx, dir))
}
