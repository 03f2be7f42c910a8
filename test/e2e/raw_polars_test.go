//go:build e2e

package e2e

import (
	"crypto/rand"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// rawByPolars is the documented recipe. It skips objects without entries, on which polars panics,
// and gets one such object by copying the header of another.
const rawByPolars = `
import fastavro, json, sys, polars as pl

whole = open(sys.argv[1], "rb").read()
files = sys.argv[1:] + [sys.argv[1] + ".empty"]
with open(files[-1], "wb") as f:
    f.write(whole[:whole.index(whole[-16:]) + 16])

def has_entries(path):
    with open(path, "rb") as f:
        return next(fastavro.reader(f), None) is not None

raw = pl.concat([pl.read_avro(f) for f in files if has_entries(f)])
records = raw.filter(pl.col("kind") == "record").unique(["__kafka_topic_id", "__kafka_partition", "__twgd_generation", "__kafka_offset"])
print(json.dumps([f"{o} {v and v[:1]}" for o, v in records.select("__kafka_offset", "__kafka_value").sort("__kafka_offset").rows()]))
`

func TestRawIsReadByPolars_Long(t *testing.T) {
	t.Parallel()
	bucket, err := objstore.Open(t.Context(), "mem://"+rand.Text(), objstore.Options{})
	harness.Must(t, err)
	defer bucket.Close()
	writeRaw(t, bucket, "snappy")
	var got []string
	harness.Must(t, servers.PythonJSON(t.Context(), rawByPolars, nil, &got, download(t, bucket, "s/logs/")...))
	if want := []string{"7 b'v'", "8 b''", "10 None", `11 b'\x00'`}; !slices.Equal(got, want) {
		t.Errorf("polars reads %q, want %q", got, want)
	}
}
