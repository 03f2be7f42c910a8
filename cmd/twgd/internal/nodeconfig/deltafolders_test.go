package nodeconfig

import (
	"fmt"
	"strings"
	"testing"
)

func TestDeltaTableNeedsItsOwnFolder(t *testing.T) {
	for to, want := range map[string]string{
		"file:///data": "streams[0].raw.to is within", "s3://lake/": "streams[0].sinks[1].parquet.to is within", "file:///var/lib": "node.data_dir is within",
		"file:///data/ra": "", "s3://lake/{topic}": "", "s3://lake/files/orders2": "", "s3://{topic}/x": "streams[0].sinks[0].delta.to",
	} {
		_, err := parse(fmt.Sprintf(`
streams:
  - name: orders
    source: {files: {from: "file:///in"}}
    raw: {to: "file:///data/raw"}
    sinks: [{name: a, delta: {to: %q}}, {name: b, parquet: {to: "s3://lake/files"}}]
`, to))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", to, err, want)
		}
	}
}
