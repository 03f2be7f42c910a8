package zones

import (
	"strings"
	"testing"
	"time"
)

func TestEveryZoneLoads(t *testing.T) {
	if len(Names()) < 500 {
		t.Errorf("there are %d zones", len(Names()))
	}
	for _, name := range Names() {
		if z := Find(strings.ToUpper(name)); z == nil || z.String() != name {
			t.Errorf("%s is %v", name, z)
		}
	}
}

func TestFind(t *testing.T) {
	for _, name := range []string{"", "Local", "CET", "Europe", "Europe/", "../Europe/Berlin", "posix/Europe/Berlin"} {
		if z := Find(name); z != nil {
			t.Errorf("%q is %v", name, z)
		}
	}
	if _, offset := time.Date(2050, 7, 1, 0, 0, 0, 0, Find("Europe/Berlin")).Zone(); offset != 2*3600 {
		t.Errorf("the offset after the last listed transition is %d", offset)
	}
}
