//go:build e2e

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	commandRecords = 2880 // so few that the commands only wait
	smallFiles     = 8    // of each partition

	// latencyScale multiplies the store's latency and divides the waits, so that the CPU time of the server counts less.
	latencyScale = 2

	serialFile = 430 * time.Millisecond // the eleven requests for a file, one at a time
)

// distantStream is a stream whose raw store and Parquet files are in a bucket behind the slow proxy.
type distantStream struct {
	*bench
	proxy *servers.S3Faults
	env   []string
	dir   string
}

// distantCommand is measured on a distantStream. prepare, which may be nil, runs without latency.
type distantCommand struct {
	name    string
	prepare func(context.Context, distantStream) error
	args    string
	want    string // in the output
}

const erasedKey = "0000002a"

var (
	distantRebuild = distantCommand{name: "sink rebuild", args: "sink rebuild bench/lake", want: fmt.Sprint(commandRecords, " rows rebuilt")}

	distantCommands = []distantCommand{
		{name: "audit", args: "audit"},
		{name: "forget, dry run", args: "forget --key " + erasedKey, want: "1 record"},
		distantRebuild,
		{name: "apply", args: "apply --yes --others-stopped", want: fmt.Sprint(commandRecords, " rows"), prepare: func(_ context.Context, s distantStream) error {
			text, err := os.ReadFile(s.config())
			return cmp.Or(err, os.WriteFile(s.config(), []byte(strings.NewReplacer(oneEdit...).Replace(string(text))), 0o600))
		}},
		{name: "run --once that erases", args: "run --once", want: "records erased", prepare: func(ctx context.Context, s distantStream) error {
			return s.command(ctx, "forget --yes --no-wait --key "+erasedKey, "")
		}},
	}
)

// measureCommands measures how long commands wait for a distant bucket, with six times the partitions and with many
// small files.
func measureCommands(ctx context.Context, b *bench) error {
	s3, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer s3.Close()
	few, err := b.trafficOfCommands(ctx, s3, b.partitions, 1, distantCommands)
	if err != nil {
		return err
	}
	many, err := b.trafficOfCommands(ctx, s3, 6*b.partitions, 1, distantCommands)
	if err != nil {
		return err
	}
	for _, c := range distantCommands {
		b.reportTraffic(fmt.Sprintf("%s, %d partitions", c.name, b.partitions), few[c.name])
		b.reportTraffic(fmt.Sprintf("%s, %d partitions", c.name, 6*b.partitions), many[c.name])
		b.report.add(c.name+": wait at six times the partitions", "ratio", ratios(waits(many[c.name]), waits(few[c.name])), aim{AtMost: 1.5})
	}
	small, err := b.trafficOfCommands(ctx, s3, 6*b.partitions, smallFiles, []distantCommand{distantRebuild})
	if err != nil {
		return err
	}
	files, with, without := 6*b.partitions*smallFiles, waits(small[distantRebuild.name]), waits(many[distantRebuild.name])
	perFile := each(func(run int) float64 { return (with[run] - without[run]) / float64(files-6*b.partitions) }, b.runs)
	b.reportTraffic(fmt.Sprintf("sink rebuild, %d files", files), small[distantRebuild.name])
	b.report.add("sink rebuild: wait for each further file", "s", perFile)
	b.report.add("sink rebuild: 0.43 s / that wait", "ratio", each(func(run int) float64 { return serialFile.Seconds() / perFile[run] }, b.runs), aim{AtLeast: 20})
	return nil
}

// waits returns the seconds with at least one request in flight.
func waits(runs []servers.S3Counts) []float64 {
	return each(func(run int) float64 { return runs[run].Busy.Seconds() / latencyScale }, len(runs))
}

func (b *bench) reportTraffic(name string, runs []servers.S3Counts) {
	b.report.add(name+": wait", "s", waits(runs))
	b.report.add(name+": sent", "requests", each(func(run int) float64 { return float64(runs[run].Requests) }, len(runs)))
	b.report.add(name+": in flight", "requests", each(func(run int) float64 { return runs[run].InFlight() }, len(runs)))
}

// trafficOfCommands loads a stream for each run, with some files for each partition, and returns the requests of the commands by name.
func (b *bench) trafficOfCommands(ctx context.Context, s3 *servers.S3Server, partitions, files int, commands []distantCommand) (map[string][]servers.S3Counts, error) {
	proxy, err := servers.NewS3Faults(s3)
	if err != nil {
		return nil, err
	}
	defer proxy.Close()
	s, all := distantStream{bench: b, proxy: proxy}, map[string][]servers.S3Counts{}
	for name, value := range s3.Env() {
		s.env = append(s.env, name+"="+value)
	}
	for range b.runs {
		if err := b.inScratch(func(dir string) error {
			s.dir = dir
			err := s.load(ctx, s3, partitions, files)
			for i := 0; i < len(commands) && err == nil; i++ {
				var counts servers.S3Counts
				counts, err = s.measure(ctx, commands[i])
				all[commands[i].name] = append(all[commands[i].name], counts)
			}
			return err
		}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s distantStream) config() string { return filepath.Join(s.dir, "twgd.yaml") }

// load writes the configuration, and loads a new topic into a new bucket. Each run adds a file to each partition.
func (s distantStream) load(ctx context.Context, s3 *servers.S3Server, partitions, runs int) error {
	bucket, err := s3.NewBucket(ctx)
	if err != nil {
		return err
	}
	in, err := s.produceFlatInput(ctx, 0, partitions)
	if err != nil {
		return err
	}
	sink := fmt.Sprintf("{name: lake, parquet: {to: %q, rows: typed}}", s.proxy.URL(bucket, "lake"))
	text := fmt.Sprintf("node: {id: bench, data_dir: %s/data, http: \"127.0.0.1:0\"}\nstreams:\n%s    decode: %s\n",
		s.dir, s.stream(in.topic, s.proxy.URL(bucket, "raw"), sink), in.decode)
	if err := os.WriteFile(s.config(), []byte(text), 0o600); err != nil {
		return err
	}
	all, _ := newFlatOrders(commandRecords, partitions, time.Now())
	for run := range runs {
		some := make(workload, partitions)
		for p, records := range all {
			some[p] = records[len(records)*run/runs : len(records)*(run+1)/runs]
		}
		if err := some.produce(ctx, s.kafka.Brokers(), in.topic); err != nil {
			return err
		}
		if err := s.command(ctx, "run --once", ""); err != nil {
			return err
		}
	}
	return nil
}

func (s distantStream) measure(ctx context.Context, c distantCommand) (servers.S3Counts, error) {
	if c.prepare != nil {
		if err := c.prepare(ctx, s); err != nil {
			return servers.S3Counts{}, err
		}
	}
	s.proxy.SetLatency(latencyScale)
	defer s.proxy.SetLatency(0)
	s.proxy.ResetTraffic()
	err := s.command(ctx, c.args, c.want)
	return s.proxy.Traffic().All, err
}

// command runs twgd, which must succeed and print a text.
func (s distantStream) command(ctx context.Context, args, want string) error {
	n, err := execute(filepath.Join(s.dir, "command.log"), s.env, s.twgd, append(strings.Fields(args), "-c", s.config())...)
	if err != nil {
		return err
	}
	select {
	case <-n.ended:
	case <-ctx.Done():
	}
	if err := n.kill(); err != nil || !n.cmd.ProcessState.Success() || !strings.Contains(n.printed(), want) {
		return errors.Join(fmt.Errorf("twgd %s has failed, or not printed %q", args, want), err, ctx.Err(), n.logTail())
	}
	return nil
}
