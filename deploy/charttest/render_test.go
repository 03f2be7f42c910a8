//go:build e2e

// Package charttest renders the Helm chart for its examples, decodes it into the types of
// Kubernetes, and holds its parts against each other and against the program.
package charttest

import (
	"path/filepath"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// scaledObject has the fields of KEDA's type that the chart uses.
type scaledObject struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name   string            `json:"name"`
		Labels map[string]string `json:"labels"`
	} `json:"metadata"`
	Spec struct {
		ScaleTargetRef struct {
			Name string `json:"name"`
			Kind string `json:"kind"`
		} `json:"scaleTargetRef"`
		Advanced struct {
			HPA struct {
				Behavior autoscaling.HorizontalPodAutoscalerBehavior `json:"behavior"`
			} `json:"horizontalPodAutoscalerConfig"`
		} `json:"advanced"`
		MinReplicaCount *int32 `json:"minReplicaCount"`
		MaxReplicaCount *int32 `json:"maxReplicaCount"`
		Triggers        []struct {
			Type     string            `json:"type"`
			Metadata map[string]string `json:"metadata"`
		} `json:"triggers"`
	} `json:"spec"`
}

// objects are what the chart makes. Those that a size does not need are nil.
type objects struct {
	config   *core.ConfigMap
	service  *core.Service
	ingest   *core.Service
	restore  *batch.Job
	nodes    *apps.StatefulSet
	budget   *policy.PodDisruptionBudget
	recovery *apps.Deployment
	scaling  *scaledObject
	monitor  *monitoring.PodMonitor
	alerts   *monitoring.PrometheusRule
	network  *networking.NetworkPolicy
	notes    string

	hook       *batch.Job
	hookConfig *core.ConfigMap
}

// render renders the chart with a file of the folder examples, if it is named, and further values.
func render(t *testing.T, example string, more map[string]any) (objects, error) {
	t.Helper()
	chart, err := loader.Load("../chart")
	if err != nil {
		t.Fatal(err)
	}
	values := common.Values{}
	if example != "" {
		if values, err = common.ReadValuesFile(filepath.Join("../chart/examples", example)); err != nil {
			t.Fatal(err)
		}
	}
	all, err := util.ToRenderValues(chart, loader.MergeMaps(values, more), common.ReleaseOptions{Name: "twgd", Namespace: "data", Revision: 1, IsInstall: true}, nil)
	if err != nil {
		return objects{}, err
	}
	files, err := engine.Engine{Strict: true}.RenderWithContext(t.Context(), chart, all)
	if err != nil {
		return objects{}, err
	}
	var o objects
	for name, text := range files {
		if strings.HasSuffix(name, "NOTES.txt") {
			o.notes = text
			continue
		}
		for document := range strings.SplitSeq(text, "\n---\n") {
			o.decode(t, name, document+"\n")
		}
	}
	return o, nil
}

// decode decodes a document into the type of its kind, and refuses unknown and repeated fields.
func (o *objects) decode(t *testing.T, name, document string) {
	t.Helper()
	var kind struct{ APIVersion, Kind string }
	if err := yaml.Unmarshal([]byte(document), &kind); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, document)
	}
	var err error
	switch kind.APIVersion + " " + kind.Kind {
	case " ":
	case "v1 ConfigMap":
		if strings.HasSuffix(name, "validate.yaml") {
			err = into(&o.hookConfig, document)
		} else {
			err = into(&o.config, document)
		}
	case "v1 Service":
		if strings.HasSuffix(name, "ingest.yaml") {
			err = into(&o.ingest, document)
		} else {
			err = into(&o.service, document)
		}
	case "batch/v1 Job":
		if strings.HasSuffix(name, "validate.yaml") {
			err = into(&o.hook, document)
		} else {
			err = into(&o.restore, document)
		}
	case "apps/v1 StatefulSet":
		err = into(&o.nodes, document)
	case "policy/v1 PodDisruptionBudget":
		err = into(&o.budget, document)
	case "networking.k8s.io/v1 NetworkPolicy":
		err = into(&o.network, document)
	case "apps/v1 Deployment":
		err = into(&o.recovery, document)
	case "keda.sh/v1alpha1 ScaledObject":
		err = into(&o.scaling, document)
	case "monitoring.coreos.com/v1 PodMonitor":
		err = into(&o.monitor, document)
	case "monitoring.coreos.com/v1 PrometheusRule":
		err = into(&o.alerts, document)
	default:
		t.Fatalf("%s: %+v is not checked here", name, kind)
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, document)
	}
}

func into[T any](to **T, document string) error {
	*to = new(T)
	return yaml.UnmarshalStrict([]byte(document), *to)
}
