//go:build e2e

package iceberg

import (
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/sinks/internal/latesttest"
)

func TestLatestFollowsModel_Long(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { laggingPartitions(t, seed, 2+int(seed/2%2), 50) })
	}
}

func TestLatestValuesDoNotDependOnLoads_Long(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), follows(latesttest.RecordsWithoutRows, latesttest.Size{Seed: seed, Keys: 6, Steps: 40, Load: 2 + int(seed%5)*3}))
	}
}

func TestLatestMergesDeleteFilesAndUpgrades_Long(t *testing.T) {
	l, f := newReplica(t)
	l.config.Compact = false
	s := l.sink()
	for id := range int64(60) {
		f.add(update(id+1, "first"))
	}
	l.write(s, changes(f.events...)...)
	for id := range int64(40) {
		l.write(s, changes(f.add(update(id+1, "="))...)...)
	}
	l.has(applied(f.events)...)
	manifests, summary := must(l.tree().Manifests(t.Context(), l.meta().Current())), l.meta().Current().Summary
	if n := len(l.deleteFiles()); n > 16 || len(manifests) > 32 || summary["total-delete-files"] != fmt.Sprint(n) || summary["total-position-deletes"] != "40" {
		t.Errorf("%d delete files and %d manifests, with the summary %v", n, len(manifests), summary)
	}
	l.upgrade()
	l.write(s, changes(f.add(update(50, "x"))...)...)
	l.has(applied(f.events)...)
	if left := l.deleteFiles(); len(left) != 1 || !left[0].IsVector() || left[0].Rows != 41 {
		t.Errorf("after the upgrade, the deletes are %+v", left)
	}
	l.tidy()
}
