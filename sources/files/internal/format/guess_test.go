package format

import (
	"strings"
	"testing"
)

func FuzzGuessesAcceptAnyContent(f *testing.F) {
	for _, content := range []string{`{"Records":[{"a":1}]}`, "a\tb\n1\t\xe9\n", "\xff\xfe{\x00", "\x1f\x8b", "\n"} {
		f.Add(content)
	}
	f.Fuzz(func(t *testing.T, content string) {
		file := File{Data: strings.NewReader(content), Size: int64(len(content)), Buffer: 512, Format: NDJSON}
		Recognize(file)
		HasCodePage(file)
		if path := Wrapped(file, Options{}); path != "" && !IsCompressed([]byte(content)) && !strings.Contains(content, "[") {
			t.Errorf("found the array %q", path)
		}
	})
}
