//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	scatteredUpdates = 3000 // of one commit
	warmingCommits   = 20   // are not measured, because they cause the compaction of the first load
	scatteredCommits = 48   // include three compactions of their own files
)

// narrowDigest is a query for the number of rows, of keys and of updated rows.
const narrowDigest = "select count(*), count(distinct id), count(*) filter (status = 'paid') from "

// replicaFormat is a table format in which measureScattered keeps a replica.
type replicaFormat struct {
	name string
	// open returns the options of a sink, without their closing brace, and a function that runs narrowDigest on its table.
	open func(ctx context.Context, dir string) (sink string, digest func(*[3]int) error)
}

// measureScattered compares the cost of updating random keys in a large replica with that in one a tenth of its size.
func measureScattered(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	formats := []replicaFormat{
		{"Delta", func(ctx context.Context, dir string) (string, func(*[3]int) error) {
			return fmt.Sprintf(`delta: {to: "file://%s/lake"`, dir), func(got *[3]int) error {
				script := fmt.Sprintf(`print(json.dumps(duck().execute(%q, [sys.argv[1]]).fetchone()))`, narrowDigest+"delta_scan(?)")
				return servers.DeltaReaders(ctx, script, nil, got, dir+"/lake")
			}
		}},
		{"Iceberg", func(ctx context.Context, _ string) (string, func(*[3]int) error) {
			table := "bench.t" + rand.Text()
			return fmt.Sprintf(`iceberg: {catalog: {uri: %q}, table: %s`, catalog.URL, table), func(got *[3]int) error {
				return catalog.Python(ctx, fmt.Sprintf(`print(json.dumps(duck().execute(%q).fetchone()))`, narrowDigest+"lake."+table), nil, got)
			}
		}},
	}
	smallest := 2 * (warmingCommits + scatteredCommits) * scatteredUpdates // so that no key is updated twice
	small := max(b.keys/20, smallest)
	for _, format := range formats {
		var perCommit [2][]float64
		for i, rows := range []int{small, 10 * small} {
			name := fmt.Sprintf("%s, %d rows", format.name, rows)
			err := b.inScratch(func(dir string) (err error) {
				perCommit[i], err = b.updateScattered(ctx, name, format, dir, rows)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		b.report.add(format.name+": CPU time of a commit, with ten times the rows", "ratio", ratios(perCommit[1], perCommit[0]), aim{AtMost: 2})
	}
	return nil
}

// updateScattered loads a replica, and returns the mean CPU time of the commits that follow, with their maintenance, in ms.
func (b *bench) updateScattered(ctx context.Context, name string, format replicaFormat, dir string, rows int) ([]float64, error) {
	feed, err := newNarrowFeed(rows)
	if err != nil {
		return nil, err
	}
	defer feed.close()
	sink, digest := format.open(ctx, dir)
	stream := func(roll int) string {
		return fmt.Sprintf(`
  - name: bench
    source: {kafka: {brokers: [%q], partitions: {narrow: [0]}}}
    raw: {to: "file://%s/raw", flush: {age: 20ms}}
    decode: {value: {format: json, columns: {id: bigint, qty: bigint, status: text}}}
    sinks: [{name: lake, %s, keep: latest, key: [id], key_from: value, deletes: ignore, metadata: key, roll: {rows: %d}}}]
`, feed.broker.ListenAddrs()[0], dir, sink, roll)
	}
	b.say("%s: loading", name)
	if err := feed.insert(ctx); err != nil {
		return nil, err
	}
	if _, err := b.runOnce(ctx, dir, stream(rows)); err != nil {
		return nil, err
	}
	n, err := startNode(ctx, b.twgd, dir, stream(scatteredUpdates), nil)
	if err != nil {
		return nil, err
	}
	defer n.kill()
	perCommit, err := b.commitScattered(ctx, name, n, feed, dir)
	if err != nil {
		return nil, err
	}
	u, err := n.stop()
	if err != nil {
		return nil, err
	}
	b.say("%s: %.0f ms for a commit", name, perCommit[0])
	b.report.add(name+": CPU time of a commit", "ms", perCommit)
	b.report.add(name+": peak memory", "MiB", []float64{float64(u.peak) / (1 << 20)})
	var got [3]int
	if err := digest(&got); err != nil {
		return nil, err
	}
	if want := [3]int{rows, rows, feed.updated}; got != want {
		return nil, fmt.Errorf("the table has %v rows, keys and updates, want %v", got, want)
	}
	return perCommit, nil
}

// commitScattered has a running node make one commit after the other.
func (b *bench) commitScattered(ctx context.Context, name string, n *node, feed *narrowFeed, dir string) (perCommit []float64, err error) {
	commit := func(count int) error {
		for range count {
			if err := feed.update(ctx); err != nil {
				return err
			}
			if err := n.awaitQuiet(ctx, 50*time.Millisecond); err != nil { // polling the metrics would add to its CPU time
				return err
			}
			if _, _, err := n.await(ctx, "twg_sink_records_total", float64(feed.updated)); err != nil {
				return err
			}
		}
		return n.awaitQuiet(ctx, time.Second)
	}
	if err := commit(warmingCommits); err != nil {
		return nil, err
	}
	profiling, err := beginProfile(dir)
	if err != nil {
		return nil, err
	}
	before := activityOf(n.cmd.Process.Pid)
	err = commit(scatteredCommits)
	spent := activityOf(n.cmd.Process.Pid).cpu - before.cpu
	profile, profileErr := profiling.end()
	if err := errors.Join(err, profileErr); err != nil {
		return nil, err
	}
	return []float64{float64(spent) / float64(time.Millisecond) / scatteredCommits}, b.keepProfile("scattered, "+name, profile)
}

// awaitQuiet waits for a period in which the node uses at most a tenth of a core.
func (n *node) awaitQuiet(ctx context.Context, period time.Duration) error {
	for {
		before := cpuOf(procFile(n.cmd.Process.Pid, "stat"))
		if err := n.sleep(ctx, period); err != nil {
			return err
		}
		if cpuOf(procFile(n.cmd.Process.Pid, "stat"))-before <= period/10 {
			return nil
		}
	}
}

// narrowFeed produces the changes of a table with three columns to a broker in memory.
type narrowFeed struct {
	broker        *kfake.Cluster
	producer      *kgo.Client
	rows, updated int
}

func newNarrowFeed(rows int) (f *narrowFeed, err error) {
	f = &narrowFeed{rows: rows}
	if f.broker, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "narrow")); err != nil {
		return nil, err
	}
	if f.producer, err = kgo.NewClient(kgo.SeedBrokers(f.broker.ListenAddrs()...), kgo.DefaultProduceTopic("narrow")); err != nil {
		f.broker.Close()
	}
	return f, err
}

func (f *narrowFeed) close() {
	f.producer.Close()
	f.broker.Close()
}

// send produces a row with a status for each of count keys.
func (f *narrowFeed) send(ctx context.Context, count int, status string, key func(int) int) error {
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = kgo.SliceRecord(fmt.Appendf(nil, `{"id":%d,"qty":%d,"status":%q}`, key(i), key(i)%97, status))
	}
	return f.producer.ProduceSync(ctx, records...).FirstErr()
}

// insert produces all rows.
func (f *narrowFeed) insert(ctx context.Context) error {
	const batch = 100_000
	for first := 0; first < f.rows; first += batch {
		if err := f.send(ctx, min(batch, f.rows-first), "new", func(i int) int { return first + i }); err != nil {
			return err
		}
	}
	return nil
}

// update produces the changes of one commit. Their keys are spread over the table, and have not been updated before.
func (f *narrowFeed) update(ctx context.Context) error {
	const stride = 2654435761 // a prime
	first := f.updated
	f.updated += scatteredUpdates
	return f.send(ctx, scatteredUpdates, "paid", func(i int) int { return (first + i) * stride % f.rows })
}
