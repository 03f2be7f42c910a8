package pipeline_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sources"
)

// observedOptions keeps what its source was given.
type observedOptions struct {
	scriptOptions
	deps *sources.Deps
}

func (o observedOptions) New(d sources.Deps) (sources.Source, error) {
	*o.deps = d
	return o.scriptOptions.New(d)
}

func TestSourceLingersForAPartOfTheReloadedFlushAge(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		var deps sources.Deps
		cfg := pipeline.Config{Name: "s", Raw: s.raw, Budget: 1 << 20}
		cfg.Quarantine = pipeline.QuarantineConfig{To: s.raw.To + "/quarantine", Budget: 1 << 20}
		cfg.Raw.Flush.Age = config.Duration(5 * time.Second)
		cfg.Source.Options = observedOptions{scriptOptions{script: pipetest.NewScript()}, &deps}
		reloaded := cfg
		reloaded.Raw.Flush.Age = config.Duration(100 * time.Millisecond)
		stream := pipeline.New(&cfg, pipeline.Options{Node: "a", Instance: "1", Grace: time.Second, Ingest: true,
			Metrics: pipeline.NewMetrics(prometheus.NewRegistry()), Log: slog.New(slog.DiscardHandler)})
		ctx, stop := context.WithCancel(s.Context())
		ended := make(chan error)
		go func() { ended <- stream.Run(ctx) }()
		s.must(stream.AwaitStart(ctx))
		synctest.Wait()
		before := deps.Linger()
		stream.Tune(&reloaded)
		if after := deps.Linger(); before != 250*time.Millisecond || after != 25*time.Millisecond {
			s.Errorf("the source may pause for %v, and for %v after the reload", before, after)
		}
		stop()
		s.must(<-ended)
	})
}
