package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/config"
)

// FuzzLoad: for any input, nothing panics, every problem has a position inside the file, and no
// message shows the content of another file.
func FuzzLoad(f *testing.F) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add(testFormat().Example())
	format := testFormat()
	format.AllowMem = true
	format.ReadFile = func(string) ([]byte, error) { return []byte(canary), nil }
	f.Fuzz(func(t *testing.T, data []byte) {
		if strings.Contains(string(data), canary) || len(data) > 1<<14 {
			t.Skip()
		}
		cfg, err := loadText(format, data, "f.yaml")
		if err == nil {
			if shown := cfg.Loaded().Show(); strings.Contains(string(shown), canary) {
				t.Errorf("a secret is shown:\n%s", shown)
			}
			return
		}
		if strings.Contains(err.Error(), canary) {
			t.Errorf("a secret is printed: %v", err)
		}
		var ps config.Problems
		if !errors.As(err, &ps) || len(ps) == 0 {
			t.Fatalf("no problems: %v", err)
		}
		inside(t, string(data), ps)
	})
}

// inside checks a position. YAML also ends lines at a carriage return and at three Unicode
// separators.
func inside(t *testing.T, data string, ps config.Problems) {
	lines := strings.FieldsFunc(strings.NewReplacer("\r\n", "x\n", "\r", "x\n", "\n", "x\n", "\u0085", "x\n", "\u2028", "x\n", "\u2029", "x\n").Replace(data)+"x",
		func(r rune) bool { return r == '\n' })
	for _, p := range ps {
		if p.Line < 1 || p.Line > len(lines) || p.Column < 1 || p.Column > 1+utf8.RuneCountInString(lines[p.Line-1]) {
			t.Errorf("%v lies outside of the file", p)
		}
		if p.File != "f.yaml" || p.Text == "" {
			t.Errorf("%#v says too little", p)
		}
	}
}
