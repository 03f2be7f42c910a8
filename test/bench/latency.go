//go:build e2e

package main

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// storeLatency is added to every request to S3.
const storeLatency = 50 * time.Millisecond

// measureLatency reads a backlog into raw on S3, alternately with and without added latency. Both
// passes go through the same proxy.
func measureLatency(ctx context.Context, b *bench) error {
	s3, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer s3.Close()
	rates := map[time.Duration][]float64{}
	for range b.runs {
		for _, latency := range []time.Duration{0, storeLatency} {
			err := b.inScratch(func(dir string) error {
				rate, err := b.intakeOnS3(ctx, s3, dir, latency)
				rates[latency] = append(rates[latency], rate)
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	b.report.add("raw on S3, no added latency", "records/s", rates[0])
	b.report.add("raw on S3, 50 ms per request", "records/s", rates[storeLatency])
	b.report.add("50 ms / no added latency", "ratio", ratios(rates[storeLatency], rates[0]), aim{AtLeast: 0.8})
	return nil
}

// intakeOnS3 returns the records per second that a node stores in a new bucket.
func (b *bench) intakeOnS3(ctx context.Context, s3 *servers.S3Server, dir string, latency time.Duration) (float64, error) {
	bucket, err := s3.NewBucket(ctx)
	if err != nil {
		return 0, err
	}
	proxy, err := servers.NewS3Faults(s3)
	if err != nil {
		return 0, err
	}
	defer proxy.Close()
	proxy.Add(servers.S3Fault{Times: -1, Do: servers.DelayAnswer(latency)})
	var env []string
	for k, v := range s3.Env() {
		env = append(env, k+"="+v)
	}
	// The warm-up would take up most of a pass.
	n, err := launch(b.twgd, dir, "id: bench, flow: {warm_up_from: 1}", "streams:\n"+b.stream(fullTopic, proxy.URL(bucket, "raw"), ""), env)
	if err != nil {
		return 0, err
	}
	if err := n.awaitReady(ctx); err != nil {
		return 0, err
	}
	// The end of the backlog waits for raw.flush.age, which would hide the difference.
	records := 0.85 * float64(b.work.count())
	if _, _, err = n.await(ctx, "twg_raw_records_total", records); err != nil {
		return 0, errors.Join(err, n.kill())
	}
	end := time.Now()
	begin, err := n.reading()
	_, stopErr := n.stop()
	return records / end.Sub(begin).Seconds(), errors.Join(err, stopErr)
}
