//go:build e2e

package charttest

import (
	"strings"
	"testing"
)

func TestLowestPodResumesUnlessOverridden(t *testing.T) {
	for want, values := range map[string]map[string]any{
		"resume_with: lowest":   nil,
		"resume_with: majority": {"cluster": map[string]any{"config": map[string]any{"resume_with": "majority"}}},
	} {
		if got := threeNodes(t, values).config.Data["node.yaml"]; !strings.Contains(got, want) {
			t.Errorf("node.yaml lacks %q:\n%s", want, got)
		}
	}
}
