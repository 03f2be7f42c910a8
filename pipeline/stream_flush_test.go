package pipeline_test

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
)

func TestShutdownWaitsForTheQuarantineIfTheGracePeriodAllows(t *testing.T) {
	f := func(grace, outage, limit time.Duration, stored bool) {
		dir := t.TempDir()
		onSites(t, "bucket", func(s *site) {
			script := pipetest.NewScript()
			cfg := &pipeline.Config{Name: "s", Raw: s.raw, Budget: 1 << 20, Recovery: pipeline.RecoveryConfig{Window: 1000},
				Quarantine: pipeline.QuarantineConfig{To: config.Location("file://" + dir), Budget: 1 << 20},
				Sinks:      []pipeline.SinkConfig{{Name: "t", Deadline: config.Duration(time.Minute), Queue: 1 << 20, MaxRecord: 1}}}
			cfg.Source.Options, cfg.Sinks[0].Options = scriptOptions{script: script}, tableOptions{table: s.table}
			stream := pipeline.New(cfg, pipeline.Options{Node: "n", Instance: "1", Grace: grace, Ingest: true,
				Metrics: pipeline.NewMetrics(prometheus.NewRegistry()), Log: slog.New(slog.NewTextHandler(s.Output(), nil))})
			ctx, stop := context.WithCancel(s.Context())
			defer stop()
			ended := make(chan error)
			go func() { ended <- stream.Run(ctx) }()
			s.must(stream.AwaitStart(ctx))
			synctest.Wait()
			s.must(os.WriteFile(dir+"/s", nil, 0o644)) // the quarantine fails
			epoch, _, err := script.Assign(ctx, orders, 0)
			s.must(err)
			script.Poll(orders, epoch, 0, 1)
			time.Sleep(5 * time.Second)

			defer time.AfterFunc(outage, func() { os.Remove(dir + "/s") }).Stop()
			began := time.Now()
			stop()
			s.must(<-ended)
			files, _ := os.ReadDir(dir + "/s")
			if took := time.Since(began); took > limit || (len(files) > 0) != stored {
				s.Errorf("grace %v, outage %v: stopped after %v with %v in the quarantine", grace, outage, took, files)
			}
		})
	}
	f(25*time.Second, 3*time.Second, 10*time.Second, true)
	f(time.Hour, time.Hour, 11*time.Second, false)
	f(3*time.Second, time.Hour, 3*time.Second, false)
}
