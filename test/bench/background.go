//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureBackground measures what the background audit costs a busy stream, a long history and an idle cluster.
func measureBackground(ctx context.Context, b *bench) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	short, err := b.auditsAfter(ctx, b.records/10)
	if err != nil {
		return err
	}
	long, err := b.auditsAfter(ctx, b.records)
	if err != nil {
		return err
	}
	b.report.add("CPU of an audit at ten times the history", "ratio", ratios(long, short), aim{AtMost: 1.2})
	return b.auditIdleCluster(ctx)
}

// auditsAfter returns the CPU seconds of audits of some new records that follow a verified history.
func (b *bench) auditsAfter(ctx context.Context, history int) (seconds []float64, err error) {
	in, err := b.produceFlatInput(ctx, history, b.partitions)
	if err != nil {
		return nil, err
	}
	err = b.inScratch(func(dir string) error {
		sink := fmt.Sprintf(`{name: lake, parquet: {to: "file://%s/lake", rows: typed, roll: {rows: 5000}}}`, dir)
		stream := "\n" + b.stream(in.topic, "file://"+dir+"/raw", sink) + "    decode: " + in.decode + "\n"
		if _, err := b.runOnce(ctx, dir, stream); err != nil {
			return err
		}
		if history == b.records {
			const every = 100 * time.Second // the shortest whose budget is the same share as by default
			c, share, err := b.auditInNode(ctx, dir, stream, every, 0)
			if err != nil {
				return err
			}
			b.report.add("audit of a backlog: verified share", "ratio", []float64{share})
			b.report.add("audit of a backlog: CPU time / its interval", "cores", []float64{c.cpu.Seconds() / every.Seconds()}, aim{AtMost: 0.1})
		}
		if _, _, err := b.runOn(ctx, loadedSink{dir: dir, records: in.records}, auditValues); err != nil {
			return err
		}
		const each = 5000 // new records of a partition
		for run := range b.runs {
			more, _ := newFlatOrders(history+(run+1)*each*b.partitions, b.partitions, time.Now())
			for p, all := range more {
				more[p] = all[len(all)-each:]
			}
			if err := more.produce(ctx, b.kafka.Brokers(), in.topic); err != nil {
				return err
			}
			if _, err := b.runOnce(ctx, dir, stream); err != nil {
				return err
			}
			c, share, err := b.auditInNode(ctx, dir, stream, 4*time.Second, 0)
			if err != nil || share < 1 {
				return errors.Join(fmt.Errorf("the verified share is %v", share), err)
			}
			seconds = append(seconds, c.cpu.Seconds())
		}
		return nil
	})
	return seconds, err
}

// auditInNode starts a node, and returns the cost of its first audit and the verified share. A timeShare of 0 is the default.
func (b *bench) auditInNode(ctx context.Context, dir, stream string, every time.Duration, timeShare float64) (c cost, share float64, err error) {
	options := fmt.Sprintf("every: %v", every)
	if timeShare > 0 { // the baseline may not know the key
		options += fmt.Sprintf(", time_share: %v", timeShare)
	}
	n, err := launch(b.twgd, dir, "id: bench", fmt.Sprintf("streams:%s    audit: {%s}\n", stream, options), nil)
	if err != nil {
		return c, 0, err
	}
	defer n.stop()
	var before time.Duration
	for n.sleep(ctx, 10*time.Millisecond) == nil {
		var stored struct {
			Attempted, Ended time.Time
			Sinks            map[string]struct {
				State string
				At    time.Time
				Share float64
			}
		}
		used := cpuOf(procFile(n.cmd.Process.Pid, "stat"))
		body, _ := os.ReadFile(filepath.Join(dir, "raw/bench/_audit/verdicts.json"))
		if json.Unmarshal(body, &stored) != nil || stored.Attempted.Before(n.began) {
			before = used
		} else if v := stored.Sinks["lake"]; v.At.Equal(stored.Attempted) {
			if v.State != "verified" {
				return c, 0, fmt.Errorf("the audit has not passed: %s", body)
			}
			return cost{cpu: used - before, wall: stored.Ended.Sub(stored.Attempted)}, v.Share, nil
		}
	}
	return c, 0, errors.Join(ctx.Err(), n.logTail())
}

// auditIdleCluster counts the store requests of three nodes between audits, and adds those of one audit an hour.
func (b *bench) auditIdleCluster(ctx context.Context) error {
	s3, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer s3.Close()
	proxy, err := servers.NewS3Faults(s3)
	if err != nil {
		return err
	}
	defer proxy.Close()
	bucket, bucketErr := s3.NewBucket(ctx)
	places, placesErr := b.places(3)
	in, err := b.produceFlatInput(ctx, 100*b.partitions, b.partitions)
	if err := errors.Join(err, bucketErr, placesErr); err != nil {
		return err
	}
	var env []string
	for name, value := range s3.Env() {
		env = append(env, name+"="+value)
	}
	sink := fmt.Sprintf("{name: lake, parquet: {to: %q, roll: {age: 5s}}, deadline: 1h}", proxy.URL(bucket, "lake"))
	config := "streams:\n" + b.stream(in.topic, proxy.URL(bucket, "raw"), sink) + "    audit: {every: 80s}\n"
	var n *node
	for _, p := range places {
		if n, err = p.launchWith(b, places, config, env); err != nil {
			return err
		}
		defer n.kill()
	}
	// The verdicts are written when an audit begins, and when it ends.
	afterAudit := func(audits int, wait time.Duration) float64 {
		for err == nil && proxy.Count(servers.S3Match{Method: "PUT", Key: "verdicts.json"}) < 2*audits {
			err = n.sleep(ctx, 100*time.Millisecond)
		}
		if err == nil {
			err = n.sleep(ctx, wait)
		}
		return float64(proxy.Count(servers.S3Match{}))
	}
	first, quiet, second := afterAudit(1, 5*time.Second), afterAudit(1, time.Minute), afterAudit(2, 5*time.Second)
	if err != nil {
		return errors.Join(err, n.logTail())
	}
	b.report.add("idle cluster: store requests of an audit", "requests", []float64{second - quiet})
	b.report.add("idle cluster: store requests with an hourly audit", "/min", []float64{quiet - first + (second-quiet)/60}, aim{AtMost: 30})
	return nil
}
