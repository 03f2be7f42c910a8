//go:build e2e

package charttest

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func parseValues(t *testing.T, text string) (values map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

func TestSharedQuarantineIsBesideRaw(t *testing.T) {
	for values, want := range map[string]string{
		`{}`:                      "s3://bucket/raw/_quarantine?region=eu-central-1",
		`sharedQuarantine: false`: "",
		`sharedQuarantine: null`:  "",
		`streams: {orders: {raw: {to: "s3://${BUCKET}/"}, quarantine: {budget: 1MiB}}}`: "s3://${BUCKET}/_quarantine",
		`streams: {orders: {raw: {to: "s3://b?endpoint=http://s3/"}}}`:                  "s3://b/_quarantine?endpoint=http://s3/",
		`streams: {orders: {raw: null, state: {to: "gs://b/state"}}}`:                   "gs://b/state/_quarantine",
		`streams: {orders: {raw: {to: "${RAW}"}, quarantine: {to: "s3://other"}}}`:      "s3://other",
	} {
		var file struct {
			Streams []struct{ Quarantine struct{ To string } }
		}
		err := yaml.Unmarshal([]byte(threeNodes(t, parseValues(t, values)).config.Data["stream-orders.yaml"]), &file)
		if err != nil || file.Streams[0].Quarantine.To != want {
			t.Errorf("%s: got %v, want %q (%v)", values, file, want, err)
		}
	}
}

func TestListenersGetAServiceWithoutARestart(t *testing.T) {
	without := threeNodes(t, nil)
	o := threeNodes(t, parseValues(t, `{service: {type: LoadBalancer, annotations: {a: b}}, streams: {
		a: {source: {http: {listen: "0.0.0.0:8080"}}}, b: {source: {flight: {listen: ":8815"}}}, c: {source: {http: {listen: "127.0.0.1:9000"}}}}}`))
	var ports []int32
	for _, p := range o.ingest.Spec.Ports {
		ports = append(ports, p.Port)
	}
	if s := o.ingest.Spec; !slices.Equal(ports, []int32{8080, 8815}) || s.PublishNotReadyAddresses || s.Type != "LoadBalancer" || o.ingest.Annotations["a"] != "b" {
		t.Errorf("the Service is %+v", o.ingest)
	}
	selects(t, "Service", &meta.LabelSelector{MatchLabels: o.ingest.Spec.Selector}, o.nodes.Spec.Template, true)
	if without.ingest != nil || !reflect.DeepEqual(o.nodes.Spec.Template, without.nodes.Spec.Template) {
		t.Errorf("a listener restarts the pods, or there is a Service without one: %+v", without.ingest)
	}
}

func TestPodsTakeExtraValues(t *testing.T) {
	o := threeNodes(t, parseValues(t, `{extraVolumes: [{name: lookups, emptyDir: {}}], extraVolumeMounts: [{name: lookups, mountPath: /lookups}],
		initContainers: [{name: fetch, image: curl}], podSecurityContext: {runAsNonRoot: true}, securityContext: {readOnlyRootFilesystem: false}}`))
	checkPod(t, o, o.nodes.Spec.Template, []string{"data"})
	pod := o.nodes.Spec.Template.Spec
	if pod.Volumes[0].Name != "lookups" || pod.InitContainers[0].Name != "fetch" || pod.SecurityContext.RunAsUser != nil || *pod.Containers[0].SecurityContext.ReadOnlyRootFilesystem {
		t.Errorf("the pod is %+v", pod)
	}
}

func TestRestoreRunsAsTheVolumesNode(t *testing.T) {
	for from, want := range map[string]string{"disk": "--from-disk --lost twgd-0,twgd-2", "backup": "--lost twgd-0,twgd-2"} {
		o := threeNodes(t, parseValues(t, `{replicas: 0, restore: {node: twgd-1, lost: [twgd-0, twgd-2], from: `+from+`}}`))
		pod := o.restore.Spec.Template.Spec
		claim := pod.Volumes[len(pod.Volumes)-1].PersistentVolumeClaim.ClaimName
		if args := strings.Join(pod.Containers[0].Args, " "); args != "restore -c /etc/twgd/conf.d "+want || pod.Hostname != "twgd-1" || claim != "data-twgd-1" {
			t.Errorf("%s runs %q on %s", pod.Hostname, args, claim)
		}
		selects(t, "Service", &meta.LabelSelector{MatchLabels: o.service.Spec.Selector}, o.restore.Spec.Template, false)
	}
}

func TestUnusableRestoreAndQuarantineAreRefused(t *testing.T) {
	for values, want := range map[string]string{
		`restore: {node: twgd-0}`:                  "set replicas to 0",
		`{replicas: 0, restore: {node: other-0}}`:  "such as twgd-0",
		`streams: {orders: {raw: {to: "${RAW}"}}}`: "set streams.orders.quarantine.to",
	} {
		if _, err := render(t, "three-nodes.yaml", parseValues(t, values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", values, err, want)
		}
	}
}
