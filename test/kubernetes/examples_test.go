//go:build e2e

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

// The examples name servers and Secrets that do not exist, so their pods are admitted but never
// scheduled. The cluster lacks the custom resources of KEDA and the Prometheus operator.
const unscheduled = " --no-hooks --set nodeSelector.pool=none,storage.className=none,podMonitor.enabled=false,recovery.keda.enabled=false"

func TestExamplesUpgradeAndRollBack(t *testing.T) {
	for _, release := range []string{"0.1.0", "0.3.0", lastRelease} {
		for example, pods := range map[string]int{"one-node": 1, "three-nodes": 3, "five-nodes": 6} {
			name := example + "-" + strings.ReplaceAll(release, ".", "-")
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				n := newNamespace(t, name)
				n.run("kubectl create serviceaccount twgd")
				released := "testdata/twgd-" + release + ".tgz"
				deploy := func(chart, examplesOf string) {
					n.run(fmt.Sprintf("tar -xzOf %s twgd/examples/%s.yaml | helm upgrade --install twgd %s -f - %s", examplesOf, example, chart, unscheduled))
				}
				deploy(released, released)
				n.run("helm upgrade twgd " + chart + " --reuse-values --no-hooks")
				deploy(chart, released)
				n.run("helm rollback twgd 1; helm uninstall twgd")
				n.awaitCount("pods", 0)

				deploy(chart, chart)
				n.awaitCount("pods", pods)
				n.run("helm uninstall twgd")
			})
		}
	}
}
