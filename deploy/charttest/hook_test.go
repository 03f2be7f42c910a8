//go:build e2e

package charttest

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// runHook runs the command of the hook's pod, with its volumes in a temporary directory.
func runHook(t *testing.T, running, next objects) (string, error) {
	t.Helper()
	root, pod := t.TempDir(), next.hook.Spec.Template.Spec
	relocate := strings.NewReplacer("/etc/twgd", root+"/etc/twgd", "/var/lib/twgd", root+"/var/lib/twgd").Replace
	configMaps := map[string]map[string]string{running.config.Name: running.config.Data, next.hookConfig.Name: next.hookConfig.Data}
	for _, m := range pod.Containers[0].VolumeMounts {
		var files map[string]string
		switch v := pod.Volumes[slices.IndexFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == m.Name })]; {
		case v.ConfigMap != nil:
			files = configMaps[v.ConfigMap.Name]
		case v.Secret != nil:
			files = map[string]string{"secret": "0123456789abcdef0123456789abcdef", "password": "password"}
		}
		for name, text := range files {
			dir := relocate(m.MountPath)
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte(relocate(text)), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	cmd := exec.Command(program)
	for _, arg := range pod.Containers[0].Args {
		cmd.Args = append(cmd.Args, relocate(arg))
	}
	cmd.Env = []string{"AWS_EC2_METADATA_DISABLED=true"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestHookFailsOnlyAnInvalidUpgrade(t *testing.T) {
	type object = map[string]any
	running := threeNodes(t, nil)
	for _, c := range []struct {
		stream  object
		refusal string
	}{
		{object{"budget": "32MiB"}, ""},
		{object{"decode": object{"value": object{"format": "json", "others": "infer"}}, "tables": []any{object{"name": "t", "sql": "select unseen from orders"}}}, ""},
		{object{"decode": object{"value": object{"formt": "json"}}}, "formt"},
		{object{"budget": "${UNSET}"}, "UNSET is not set"},
		{object{"raw": object{"to": "s3://other/raw?region=eu-central-1"}}, "cannot be changed in place"},
	} {
		next := threeNodes(t, object{"streams": object{"orders": c.stream}})
		if out, err := runHook(t, running, next); (err == nil) != (c.refusal == "") || !strings.Contains(out, c.refusal) {
			t.Errorf("%v: %v\n%s", c.stream, err, out)
		}
	}
}

func TestHookRunsLikeANodeButIsNone(t *testing.T) {
	o := threeNodes(t, map[string]any{"preStop": true})
	hook, nodes := o.hook.Spec.Template, o.nodes.Spec.Template
	shared := func(p core.PodSpec) []any {
		c := p.Containers[0]
		return []any{p.SecurityContext, p.ServiceAccountName, p.AutomountServiceAccountToken, p.EnableServiceLinks, c.Image, c.Env, c.EnvFrom, c.SecurityContext}
	}
	if !reflect.DeepEqual(shared(hook.Spec), shared(nodes.Spec)) || !maps.Equal(o.hookConfig.Data, o.config.Data) {
		t.Errorf("the hook checks something else than the nodes run: %+v", hook.Spec)
	}
	if c := hook.Spec.Containers[0]; c.LivenessProbe != nil || c.Lifecycle != nil || hook.Spec.RestartPolicy != "Never" || o.hook.Annotations["helm.sh/hook"] != "pre-upgrade" {
		t.Errorf("the hook is %+v", o.hook)
	}
	selects(t, "Service", &meta.LabelSelector{MatchLabels: o.service.Spec.Selector}, hook, false)
	selects(t, "PodDisruptionBudget", o.budget.Spec.Selector, hook, false)
	for _, values := range []map[string]any{{"validate": false}, {"image": map[string]any{"tag": "0.3.0"}}} {
		if threeNodes(t, values).hook != nil {
			t.Errorf("%v has a hook", values)
		}
	}
	if threeNodes(t, map[string]any{"validate": nil}).hook == nil {
		t.Error("the values of an earlier chart give no hook")
	}
}

func TestNodesGetDefaultsWithoutKeysThatEarlierReleasesRefuse(t *testing.T) {
	o := threeNodes(t, nil)
	env := o.nodes.Spec.Template.Spec.Containers[0].Env
	for key, value := range map[string]string{"reload": "auto", "resume_with": "lowest"} {
		if !slices.Contains(env, core.EnvVar{Name: "TWGD_" + strings.ToUpper(key), Value: value}) || strings.Contains(o.config.Data["node.yaml"], key) {
			t.Errorf("%s: %v\n%s", key, env, o.config.Data["node.yaml"])
		}
	}
}
