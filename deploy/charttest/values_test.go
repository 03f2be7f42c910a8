//go:build e2e

package charttest

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

// clustered returns values for a cluster of size 1 with one more key.
func clustered(key string, value any) map[string]any {
	return map[string]any{"cluster": map[string]any{"size": 1, "secretName": "twgd-cluster"}, key: value}
}

func withRaw(raw map[string]any) map[string]any {
	return map[string]any{"streams": map[string]any{"orders": map[string]any{"raw": raw}}}
}

func threeNodes(t *testing.T, values map[string]any) objects {
	t.Helper()
	o, err := render(t, "three-nodes.yaml", values)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func joinList(t *testing.T, o objects) []string {
	t.Helper()
	var config struct{ Cluster struct{ Join []string } }
	if err := yaml.Unmarshal([]byte(o.config.Data["node.yaml"]), &config); err != nil {
		t.Fatal(err)
	}
	return config.Cluster.Join
}

func TestJoinNamesEachPod(t *testing.T) {
	three := threeNodes(t, nil)
	if got, want := joinList(t, three), []string{"twgd-0.twgd:7481", "twgd-1.twgd:7481", "twgd-2.twgd:7481", "twgd:7481"}; !slices.Equal(got, want) {
		t.Errorf("join is %v, want %v", got, want)
	}
	for replicas, entries := range map[int]int{0: 1, 1: 2, 5: 6, 500: 17} {
		o := threeNodes(t, map[string]any{"replicas": replicas})
		if got := joinList(t, o); len(got) != entries {
			t.Errorf("%d replicas: join is %v", replicas, got)
		}
		if !reflect.DeepEqual(o.nodes.Spec.Template, three.nodes.Spec.Template) {
			t.Errorf("scaling to %d replicas restarts the pods", replicas)
		}
	}
	custom := threeNodes(t, map[string]any{"cluster": map[string]any{"config": map[string]any{"join": []any{"other:7481"}}}})
	if got := joinList(t, custom); !slices.Equal(got, []string{"other:7481"}) || reflect.DeepEqual(custom.nodes.Spec.Template, three.nodes.Spec.Template) {
		t.Errorf("a custom join list is %v, and must restart the pods", got)
	}
}

func TestSecretsGetValidVolumeNames(t *testing.T) {
	long := strings.Repeat("a", 252)
	secrets := []any{"twgd-http", "twgd-kafka", "db.credentials", "db-credentials", "db-credentials", long + "x", long + "y", "123"}
	o := threeNodes(t, map[string]any{"secrets": secrets})
	pod := o.nodes.Spec.Template
	checkPod(t, o, pod, []string{"data"})
	secretOf := map[string]string{}
	for _, v := range pod.Spec.Volumes {
		if problems := validation.IsDNS1123Label(v.Name); len(problems) > 0 {
			t.Errorf("volume %s: %v", v.Name, problems)
		}
		if v.Secret != nil {
			secretOf[v.Name] = v.Secret.SecretName
		}
	}
	mounted := map[string]string{}
	for _, m := range pod.Spec.Containers[0].VolumeMounts {
		mounted[m.MountPath] = secretOf[m.Name]
	}
	for _, name := range secrets {
		if got := mounted["/etc/twgd/secrets/"+name.(string)]; got != name {
			t.Errorf("the folder of Secret %s contains Secret %q", name, got)
		}
	}
}

func TestGracePeriodCoversShutdown(t *testing.T) {
	for _, c := range []struct {
		shutdownGrace string
		period, want  int64
	}{{"", 40, 40}, {"", 5, 35}, {"2m30s", 40, 160}, {"1h", 40, 3610}, {"2m", 600, 600}, {"${GRACE}", 90, 90}} {
		values := map[string]any{"terminationGracePeriodSeconds": c.period}
		if c.shutdownGrace != "" {
			values["node"] = map[string]any{"shutdown_grace": c.shutdownGrace}
		}
		if got := *threeNodes(t, values).nodes.Spec.Template.Spec.TerminationGracePeriodSeconds; got != c.want {
			t.Errorf("%+v: %d seconds", c, got)
		}
	}
}

func TestSharedDirectoryIsAccepted(t *testing.T) {
	o := threeNodes(t, withRaw(map[string]any{"to": "file:///mnt/raw", "shared": true}))
	if stream := o.config.Data["stream-orders.yaml"]; !strings.Contains(stream, "file:///mnt/raw") {
		t.Errorf("the stream is %s", stream)
	}
}

func TestVersionIsWrittenOnlyIfItIsSet(t *testing.T) {
	for version, want := range map[int]string{1: "", 2: "version: 2"} {
		o := threeNodes(t, map[string]any{"version": version})
		if got := strings.TrimSpace(o.config.Data["version.yaml"]); got != want {
			t.Errorf("version %d gives the file %q, want %q", version, got, want)
		}
	}
}

func TestExamplesProtectTheStatusPage(t *testing.T) {
	hooks := map[string]any{"source": map[string]any{"http": map[string]any{"listen": "0.0.0.0:8080"}}, "raw": map[string]any{"to": "s3://bucket/raw"}}
	for _, size := range sizes {
		o, err := render(t, size.example, map[string]any{"streams": map[string]any{"hooks": hooks}})
		if err != nil || o.network == nil || !strings.Contains(o.config.Data["node.yaml"], "http_password: ${file:") {
			t.Fatalf("%s lacks a password or a NetworkPolicy (%v)", size.example, err)
		}
		rules := o.network.Spec.Ingress
		selects(t, "NetworkPolicy", &o.network.Spec.PodSelector, o.nodes.Spec.Template, true)
		selects(t, "the rule for peers", rules[0].From[0].PodSelector, o.nodes.Spec.Template, true)
		if len(rules[1].Ports) != 1 || rules[1].Ports[0].Port.IntVal != 8080 {
			t.Errorf("%s opens %v to everyone", size.example, rules[1].Ports)
		}
		if size.recovery {
			selects(t, "the rule for peers", rules[0].From[0].PodSelector, o.recovery.Spec.Template, true)
			if len(rules) != 3 || o.monitor.Spec.PodMetricsEndpoints[0].BasicAuth == nil {
				t.Errorf("%s locks Prometheus out", size.example)
			}
		}
	}
	o, err := render(t, "", clustered("replicas", 1))
	if err != nil || o.network != nil || !strings.Contains(o.notes, "networkPolicy.enabled") {
		t.Errorf("earlier values get the policy %v and the notes %q (%v)", o.network, o.notes, err)
	}
}
