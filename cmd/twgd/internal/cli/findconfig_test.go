package cli

import (
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestCommandsFindTheConfiguration(t *testing.T) {
	l := newLab(t)
	l.start(l.config("twgd", "", ""))
	t.Chdir(l.dir)
	l.wants(exit.Done, []string{"twgd.yaml"}, "validate")
	l.wants(exit.Done, []string{"stream orders"}, "status")
	l.wants(exit.Usage, []string{"other.yaml"}, "status", "-c", "other.yaml")
	l.wants(exit.Usage, []string{"no configuration file"}, "stop", "-c", "") // as from a script's unset variable
}
