package structure

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestMonitoringNamesWhatExists holds the rules and the dashboard against docs/reference/metrics.md, and the
// alerts against the guide that says what to do.
func TestMonitoringNamesWhatExists(t *testing.T) {
	read := func(name string) string {
		t.Helper()
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	rules, metrics, guide := read("deploy/monitoring/twgd.rules.yaml"), read("docs/reference/metrics.md"), read("docs/production/alerts.md")
	for _, m := range regexp.MustCompile(`twg_\w+`).FindAllString(rules+read("deploy/monitoring/twgd.json"), -1) {
		if !strings.Contains(metrics, "| `"+strings.TrimSuffix(m, "_bucket")+"` |") {
			t.Errorf("there is no metric %s", m)
		}
	}
	for _, m := range regexp.MustCompile(`(?s)- alert: (\w+)\n.*?#(\w+)\n`).FindAllStringSubmatch(rules, -1) {
		if m[2] != strings.ToLower(m[1]) || !strings.Contains(guide, "\n## "+m[1]+"\n") {
			t.Errorf("docs/production/alerts.md has no section for %s, or the link to it is wrong", m[1])
		}
	}
}
