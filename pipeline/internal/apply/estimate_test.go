package apply

import (
	"testing"
	"time"
)

func TestEstimateFollowsThePaceOfThisRun(t *testing.T) {
	var e estimate
	if got := e.after(100, time.Unix(0, 0)) + e.after(75, time.Unix(10, 0)); got != "; ETA 30s" {
		t.Errorf("got %q", got)
	}
}
