//go:build race

package kafka

import (
	"runtime"
	"testing"
)

// TestMain runs the tests on one processor. All timers of a synctest bubble share one context of the
// race detector, which crashes if two of them fire at once (go.dev/issue/78156). The detector compares
// the order of events, so it does not need them to be simultaneous.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	m.Run()
}
