//go:build e2e && kubernetes

package charttest

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	currentChart = "../chart"

	// The server lacks the custom resources of KEDA and the Prometheus operator, and no kubelet runs the hook.
	builtInKinds = " --no-hooks --set podMonitor.enabled=false,recovery.keda.enabled=false"
)

// releasedCharts are the packaged charts of the first and the last release.
var releasedCharts = map[string]string{"first": "testdata/twgd-0.1.0.tgz", "last": "testdata/twgd-0.3.0.tgz"}

func TestKubernetes(t *testing.T) {
	server := startControlPlane(t)
	run := func(name string, test func(namespace)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(server.namespace(t, name))
		})
	}
	for _, size := range sizes {
		for name, chart := range releasedCharts {
			run("upgrade-"+name+"-"+strings.TrimSuffix(size.example, ".yaml"), func(n namespace) {
				upgradeFromRelease(n, chart, size.example, int(size.replicas))
			})
		}
	}
	run("install", installAndUninstall)
	run("scale", scale)
	run("resize", resize)
}

// deploy installs or upgrades the release with the current chart and one of its examples.
func deploy(example, flags string) string {
	return deployValues(currentChart, filepath.Join(currentChart, "examples", example)) + " " + flags
}

func deployValues(chart, file string) string {
	return fmt.Sprintf("helm upgrade --install twgd %s -f %s%s", chart, file, builtInKinds)
}

// nodes waits until the StatefulSet owns that many pods. It returns their UIDs by name, and the
// revision of the pod template, which changes exactly if the pods must restart.
func (n namespace) nodes(want int) (pods map[string]types.UID, revision string) {
	n.Helper()
	n.await(fmt.Sprint(want, " pods"), func() bool {
		set := get[apps.StatefulSet](n, "statefulset twgd")
		pods, revision = map[string]types.UID{}, set.Status.UpdateRevision
		for _, pod := range get[core.PodList](n, "pods").Items {
			if meta.IsControlledBy(&pod, &set) {
				pods[pod.Name] = pod.UID
			}
		}
		return len(pods) == want && set.Status.ObservedGeneration == set.Generation
	})
	return pods, revision
}

// unchanged records the pods, and returns a check that they were neither replaced nor outdated.
func (n namespace) unchanged(want int) func(after string) {
	pods, revision := n.nodes(want)
	return func(after string) {
		n.Helper()
		if got, rev := n.nodes(want); !maps.Equal(got, pods) || rev != revision {
			n.Errorf("after %s: pods %v at revision %s, want %v at %s", after, got, rev, pods, revision)
		}
	}
}

// checkJoin compares cluster.join with the DNS names that Kubernetes would give the pods.
func (n namespace) checkJoin() {
	n.Helper()
	want := []string{get[core.Service](n, "service twgd").Name + ":7481"}
	for _, pod := range get[core.PodList](n, "pods -l app.kubernetes.io/component=node").Items {
		want = append(want, pod.Spec.Hostname+"."+pod.Spec.Subdomain+":7481")
	}
	config := get[core.ConfigMap](n, "configmap twgd")
	got := joinList(n.T, objects{config: &config})
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		n.Errorf("join is %v, want %v", got, want)
	}
}

// upgradeFromRelease keeps the released chart's own example, as its users keep their values. The
// current examples select a newer configuration version.
func upgradeFromRelease(n namespace, releasedChart, example string, replicas int) {
	dir := n.TempDir()
	if out, err := exec.Command("tar", "-xzf", releasedChart, "-C", dir).CombinedOutput(); err != nil {
		n.Fatalf("unpacking the released chart: %v\n%s", err, out)
	}
	values := filepath.Join(dir, "twgd", "examples", example)
	n.run(deployValues(releasedChart, values))
	check := n.unchanged(replicas)
	n.run("helm upgrade twgd " + currentChart + " --reuse-values --no-hooks")
	check("an upgrade that reuses the values")
	n.run(deployValues(currentChart, values))
	check("the upgrade")
	if replicas > 1 {
		n.checkJoin()
	}
	n.run("helm rollback twgd 1")
	check("the rollback")
}

func installAndUninstall(n namespace) {
	n.run(deploy("five-nodes.yaml", "--set 'secrets={db.credentials,db-credentials,"+strings.Repeat("long.", 40)+"name}',preStop=true"))
	n.nodes(5)
	n.checkJoin()
	pods := func() int { return len(get[core.PodList](n, "pods").Items) }
	n.await("the recovery pod", func() bool { return pods() == 6 })
	n.run("helm uninstall twgd")
	n.await("the pods to be deleted", func() bool { return pods() == 0 })
	if claims := get[core.PersistentVolumeClaimList](n, "pvc").Items; len(claims) != 5 {
		n.Errorf("%d of 5 volumes are left after uninstalling", len(claims))
	}
}

func scale(n namespace) {
	n.run(deploy("three-nodes.yaml", ""))
	first, revision := n.nodes(3)
	for _, replicas := range []int{5, 1, 3} {
		n.run(deploy("three-nodes.yaml", fmt.Sprint("--set replicas=", replicas)))
		if pods, rev := n.nodes(replicas); rev != revision || pods["twgd-0"] != first["twgd-0"] {
			n.Errorf("scaling to %d replicas restarts the pods", replicas)
		}
		n.checkJoin()
	}
	n.run(deploy("three-nodes.yaml", "--set node.shutdown_grace=2m"))
	if _, rev := n.nodes(3); rev == revision {
		n.Error("a change of the node section does not restart the pods")
	}
}

// resize follows the steps that a refused upgrade prints.
func resize(n namespace) {
	n.run(`echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "expandable"},
		"provisioner": "example.com/none", "allowVolumeExpansion": true}' | kubectl create -f -`)
	withSize := func(size string) string {
		return deploy("three-nodes.yaml", "--set storage.className=expandable,storage.size="+size)
	}
	refused := func(command, want string) string {
		_, err := n.try(command)
		if err == nil || !strings.Contains(err.Error(), want) {
			n.Fatalf("got %v, want %q", err, want)
		}
		return err.Error()
	}
	n.run(withSize("1.5Gi"))
	check := n.unchanged(3)
	n.run(withSize("1.5Gi")) // the server has stored it as 1536Mi
	// Only bound claims can grow, and no storage driver runs here.
	n.run(`kubectl patch pvc data-twgd-0 data-twgd-1 data-twgd-2 --subresource status -p '{"status":{"phase":"Bound"}}'`)

	history := string(n.run("helm history twgd"))
	refused(withSize("1G"), "volumes do not shrink")
	refused(withSize("1.5Gi")+" --set storage.className=other", "storage.className cannot change")
	message := refused(withSize("20Gi"), "storage.size cannot change from 1536Mi to 20Gi")
	if got := string(n.run("helm history twgd")); got != history {
		n.Errorf("a refused upgrade changed the release:\n%s", got)
	}
	for line := range strings.Lines(message) {
		if strings.HasPrefix(line, "  kubectl ") {
			n.run(line)
		}
	}
	n.run(withSize("20Gi"))
	check("resizing")
	claims := get[core.PersistentVolumeClaimList](n, "pvc").Items
	for _, claim := range append(claims, get[apps.StatefulSet](n, "statefulset twgd").Spec.VolumeClaimTemplates...) {
		if got := claim.Spec.Resources.Requests.Storage().String(); got != "20Gi" || len(claims) != 3 {
			n.Errorf("claim %s requests %s; there are %d claims", claim.Name, got, len(claims))
		}
	}
}
