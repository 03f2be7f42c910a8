//go:build e2e

package pipeline_test

import "testing"

func TestScanningWithTwelveNodes_Long(t *testing.T) {
	t.Run("AllNodesScanUnderAnOlderReporter", func(t *testing.T) { onFleets(t, 12, allNodesScanUnderAnOlderReporter) })
	t.Run("AllNodesScanWithoutAQuorum", func(t *testing.T) { onFleets(t, 12, allNodesScanWithoutAQuorum) })
	t.Run("OthersFillTheBacklogThatTheReporterFinds", func(t *testing.T) { onFleets(t, 12, othersFillTheBacklogThatTheReporterFinds) })
	t.Run("OthersFillThePartitionsOfAVanishedNode", func(t *testing.T) { onFleets(t, 12, othersFillThePartitionsOfAVanishedNode) })
}
