package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm/settings"
)

func TestAfterAGrowthTheAlarmNamesTheNodeWithTheOldFile(t *testing.T) {
	bubble(t, func(l *lab) {
		first := l.run("n1", func(o *Options) {
			o.Size = 1
			o.Join = nil
		})
		l.until(time.Minute, "a cluster of one", func() bool { return l.all("n1") })
		if err := first.n.Tune(l.ctx, settings.Size, "3"); err != nil {
			t.Fatal(err)
		}
		l.run("n2")
		l.run("n3")
		l.until(time.Minute, "three voters", func() bool { return l.all("n1 n2 n3") })

		const alarm = "cluster.size is 3 in the cluster, but 1 in the config file of n1: to keep 3, correct that file and restart n1; only twgd tune changes the size of a cluster"
		for name, want := range map[string]string{"n1": alarm, "n2": "n1 reports: " + alarm} {
			if got := l.procs[name].n.Status().Alarms; !slices.Equal(got, []string{want}) {
				t.Errorf("%s has the alarms %q, want %q", name, got, want)
			}
		}

		first.term()
		l.run("n1")
		l.until(time.Minute, "no alarm", func() bool {
			return l.all("n1 n2 n3") && !slices.ContainsFunc(names3, func(name string) bool { return len(l.procs[name].n.Status().Alarms) > 0 })
		})
	})
}
