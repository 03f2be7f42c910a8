package pipeline

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func TestStoreThatFailedItsProbeIsNotRetried(t *testing.T) {
	for op, retried := range map[string]bool{"create": true, "probe": false} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			s := &Stream{cfg: &Config{Name: "s"}, log: slog.New(slog.DiscardHandler), opt: Options{
				Refused: func(error) {},
				Admit: func(context.Context) error {
					attempts++
					return &objstore.Error{Op: op, Kind: objstore.ErrPermission}
				},
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := s.openStores(ctx); err != nil || s.waiting.state != "blocked" || (attempts > 1) != retried {
				t.Errorf("after a refused %s: %d attempts, state %s, error %v", op, attempts, s.waiting.state, err)
			}
		})
	}
}
