package nodeconfig

import (
	"slices"
	"testing"
)

func TestAClusterAddressWithoutASecretIsAWarning(t *testing.T) {
	for keys, want := range map[string][]string{
		`size: 1, listen: "127.0.0.1:7491"`: {"cluster.listen has no effect without cluster.secret, so no other node can join; set cluster.secret, and restart the node"},
		`size: 1`:                           nil,
		`size: 1, listen: "127.0.0.1:7491", secret: a-secret-of-some-length`: nil,
	} {
		cfg, err := parse("cluster: {name: prod, " + keys + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Warnings(); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}
