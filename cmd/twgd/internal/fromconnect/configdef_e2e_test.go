//go:build e2e

package fromconnect

import (
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestEverySettingOfTheRealConnectorsHasAClass(t *testing.T) {
	// A setting that each connector must have shows that its list was read.
	for class, expected := range map[string]string{servers.IcebergSinkClass: "iceberg.tables", servers.DebeziumJDBCSinkClass: "insert.mode"} {
		settings, err := servers.ConnectorSettings(t.Context(), class)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(settings, expected) {
			t.Fatalf("the settings of %s lack %s: %q", class, expected, settings)
		}
		for _, setting := range settings {
			if _, known := Classify(class, setting); !known {
				t.Errorf("%s: %s has no class", class, setting)
			}
		}
		if _, known := Classify(class, "no.such.setting"); known {
			t.Errorf("%s: any name has a class", class)
		}
		t.Logf("%s has %d settings", class, len(settings))
	}
}
