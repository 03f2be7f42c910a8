package push

import (
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources"
)

func TestRefusalsAreAllCountedButRarelyLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		counts := map[string]int{}
		r := NewRefusals(sources.Deps{Log: slog.New(slog.NewTextHandler(&log, nil)),
			Counters: func(_ sources.Counter, status string, n int) { counts[status] += n }})
		for range 20 {
			r.Add("400", "client", errors.New("malformed"))
		}
		r.Add("415", "client", errors.New(strings.Repeat("x", 30_000)))
		time.Sleep(warnEvery)
		r.Add("400", "client", errors.New("malformed"))
		got := regexp.MustCompile(`status=\d+ requests=\d+`).FindAllString(log.String(), -1)
		if counts["400"] != 21 || counts["415"] != 1 || log.Len() > 2000 ||
			!slices.Equal(got, []string{"status=400 requests=1", "status=415 requests=1", "status=400 requests=20"}) {
			t.Errorf("counted %v, logged %.2000s", counts, log.String())
		}
	})
}
