//go:build e2e

package zstdcell

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestLibzstdReadsEveryPattern(t *testing.T) {
	const script = `
import base64, hashlib, json, sys, pyarrow as pa
read = lambda frame: pa.input_stream(pa.py_buffer(base64.b64decode(frame)), compression="zstd").read()
print(json.dumps([hashlib.sha256(read(frame)).hexdigest() for frame in json.load(sys.stdin)]))`
	var e Encoder
	var frames [][]byte
	var got, want []string
	eachExample(func(src []byte, p Pattern) {
		frames = append(frames, e.Append(nil, src, p))
		want = append(want, fmt.Sprintf("%x", sha256.Sum256(src)))
	})
	if err := servers.PythonJSON(t.Context(), script, frames, &got); err != nil || !slices.Equal(got, want) {
		t.Errorf("the frames decode to other bytes: %v", err)
	}
}
