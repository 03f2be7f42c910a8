package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestMigrateLeavesCurrentDataAlone_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1")
	stop := l.start(file)
	l.covered(1)
	l.wants(exit.Done, []string{"before a real run", "twgd stop -c " + file, "data is current"}, "migrate", "-c", file, "--dry-run")
	l.produce("2")
	l.covered(2)
	l.wants(exit.Refused, []string{"is running", "twgd stop"}, "migrate", "-c", file)
	stop()
	l.wants(exit.Done, []string{"nothing to do: the stored data is current"}, "migrate", "-c", file)
	l.wants(exit.Usage, []string{`no stream "typo"`}, "migrate", "-c", file, "--stream", "typo")
	if got := decode[migrationResult](l, exit.Done, "migrate", "-c", file, "--dry-run"); !got.DryRun || got.Steps == nil || len(got.Steps) > 0 {
		t.Errorf("%+v", got)
	}
}

func TestMigrateSaysWhenItFindsNoData(t *testing.T) {
	m := newMover(t, toSharedRaw, toSharedLake)
	check := func() {
		if out := m.wants(exit.Done, []string{"no stored data found at file://" + m.dir + "/nfs/raw/orders"}, "migrate", "-c", m.new); strings.Contains(out, "is current") {
			t.Error(out)
		}
	}
	check()
	m.write("nfs/raw/unrelated", "")
	check()
}

func TestValidateBlamesTheDataAndNotTheConnection_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1")
	stop := l.start(file)
	l.covered(1)
	stop()
	l.edited(file, `/raw"`, `/raw", shared: true`)
	l.wants(exit.Failed, []string{"twgd migrate -c", "a node would refuse the stored data"}, "validate", "-c", file, "--connect")
}
