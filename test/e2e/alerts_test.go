//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const monitoring = "../../deploy/monitoring/"

func TestAlertRules(t *testing.T) {
	t.Parallel()
	promtool, err := servers.Promtool(t.Context())
	harness.Must(t, err)
	for _, args := range [][]string{{"check", "rules", monitoring + "twgd.rules.yaml"}, {"test", "rules", monitoring + "twgd.rules_test.yaml"}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}

// TestAlertsWhileAllIsAway_Long: Prometheus has the alerts for a source and a sink that were down from the
// start, and every expression of the dashboard is valid.
func TestAlertsWhileAllIsAway_Long(t *testing.T) {
	t.Parallel()
	faults, err := servers.NewTCPFaults(suite.Postgres.Addr())
	harness.Must(t, err)
	defer faults.Close()
	dsn, err := servers.Via(suite.Database(t), faults.Addr())
	harness.Must(t, err)
	harness.Must(t, faults.Set(servers.TCPRefuse))
	topic := suite.Topic(t, 1, nil)
	taken, away := suite.Stream(topic, "file://"+harness.Dir(t)), suite.Stream(topic, "file://"+harness.Dir(t))
	taken.Sinks = []harness.Sink{harness.ToPostgres("db", dsn)}
	taken.Audit = map[string]any{"every": "2s"}
	away.Name, away.Source.Kafka.Brokers, away.Source.Kafka.Group = "away", []string{faults.Addr()}, "away"
	node := suite.Node(t, "a", taken, away).Start()
	suite.Producer(t, topic).Send(harness.Plain(0, 100, 10)...)

	// What takes minutes otherwise happens at once.
	rules, err := os.ReadFile(monitoring + "twgd.rules.yaml")
	harness.Must(t, err)
	text := regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAllString(string(rules), "")
	text = strings.Replace(text, "twg_sink_state != 0) > 1800", "twg_sink_state != 0) > 1", 1)
	file := filepath.Join(t.TempDir(), "rules.yaml")
	harness.Must(t, os.WriteFile(file, []byte(text), 0o644))
	prometheus, err := servers.Prometheus(t.Context(), fmt.Appendf(nil, `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: twgd, static_configs: [{targets: [%q]}]}]
`, file, strings.TrimPrefix(node.Address(), "http://")))
	harness.Must(t, err)
	defer prometheus.Close()

	wants := []string{"TwgdSinkAway s", "TwgdSinkBehind s", "TwgdSourceAway away"}
	within(t, func() string {
		samples, err := prometheus.Query(t.Context(), `ALERTS{alertstate="firing"}`)
		harness.Must(t, err)
		var got []string
		for _, s := range samples {
			got = append(got, s.Labels["alertname"]+" "+s.Labels["stream"])
		}
		if slices.Sort(got); slices.Equal(got, wants) {
			return ""
		}
		return fmt.Sprintf("the alerts are %q, want %q", got, wants)
	})

	dashboard, err := os.ReadFile(monitoring + "twgd.json")
	harness.Must(t, err)
	var d struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	harness.Must(t, json.Unmarshal(dashboard, &d))
	within(t, func() string {
		var empty []string
		for _, p := range d.Panels {
			for _, q := range p.Targets {
				samples, err := prometheus.Query(t.Context(), strings.NewReplacer("$__rate_interval", "20s", "$job", ".*", "$stream", ".*").Replace(q.Expr))
				if err != nil {
					t.Fatalf("%s: %v", q.Expr, err)
				}
				if len(samples) == 0 && !strings.Contains(q.Expr, "twg_cluster") {
					empty = append(empty, q.Expr)
				}
			}
		}
		if len(empty) <= 5 { // lost records, rejects, duplicates and recovery, of which there are none
			return ""
		}
		return "the dashboard draws nothing for\n" + strings.Join(empty, "\n")
	})
}

// within asks again until there is no fault, for a minute.
func within(t *testing.T, fault func() string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		if last := fault(); last == "" {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(last)
		}
	}
}
