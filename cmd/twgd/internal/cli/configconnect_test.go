package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/fromconnect"
)

func TestConvertedConnectorsLoad(t *testing.T) {
	inputs, _ := filepath.Glob("../fromconnect/testdata/*.[jp]*")
	if len(inputs) == 0 {
		t.Fatal("no samples")
	}
	for _, input := range inputs {
		r, err := standard.convertConnector(nil, input, "", fromconnect.Options{})
		if err != nil {
			t.Errorf("%s: %v", input, err)
		}
		for _, n := range r.Notes {
			if m := regexp.MustCompile(`set the environment variable (\w+) to`).FindStringSubmatch(n.Text); m != nil && !strings.Contains(r.Config, "${"+m[1]+"}") {
				t.Errorf("%s: %s is announced, but not used", input, m[1])
			}
		}
	}
}

func TestConfigFromConnect(t *testing.T) {
	l := newLab(t)
	file := filepath.Join(t.TempDir(), "sink.properties")
	if err := os.WriteFile(file, []byte("name=orders\nconnector.class=JdbcSink\ntopics=orders\nconnection.url=jdbc:postgresql://db/shop\nerrors.tolerance=none\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.wants(exit.Done, []string{"#   errors.tolerance: twgd quarantines", "['kafka:9092']", "to: s3://bucket/raw", "settings without an equivalent: 1;"},
		"config", "from-connect", file, "--brokers", "kafka:9092", "--raw", "s3://bucket/raw")
	l.wants(exit.Done, []string{`"kind": "unsupported"`}, "config", "from-connect", file, "-o", "json")
	l.wants(exit.Usage, []string{"twgd cannot use some values", "raw.to"}, "config", "from-connect", file, "--raw", "ftp://host/raw")
	l.wants(exit.Usage, []string{"no bootstrap.servers found"}, "config", "from-connect", file, "--worker", file)
	l.wants(exit.Usage, []string{"no such file"}, "config", "from-connect", file+".missing")
}
