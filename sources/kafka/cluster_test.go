package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/stream-arrow/twgd/sources"
)

func TestOverriddenClusterIsReadOnlyOnceAdmitted(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 5)
		var admitted atomic.Bool
		r := w.open(func(o *Options) {
			o.ClusterID = "old"
			o.AdmitCluster = func(_ context.Context, c sources.Cluster) error {
				if admitted.Load() {
					return nil
				}
				return errors.New(c.ID + " is not " + c.Override)
			}
		})
		if r.Until("the refusal", func() bool { return r.Away() == "fake is not old" }); r.Total() > 0 {
			w.Errorf("read %d records", r.Total())
		}
		admitted.Store(true)
		r.Until("the records", func() bool { return r.Total() == 5 && len(r.Held) == 0 })
	}, kfake.SeedTopics(1, "orders"))
}
