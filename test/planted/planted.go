// Package planted compiles bugs into separate builds, to show that a test finds them.
package planted

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Overlay writes a changed copy of a source file to dir, and returns the argument for the go command's flag -overlay.
// Each edit has a text that the file contains once, and its replacement. The source tree stays unchanged.
func Overlay(dir, file string, edits [][2]string) (string, error) {
	original, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	text := string(source)
	for _, edit := range edits {
		if n := strings.Count(text, edit[0]); n != 1 {
			return "", fmt.Errorf("%s has %q %d times instead of once; update the planted bug", file, edit[0], n)
		}
		text = strings.Replace(text, edit[0], edit[1], 1)
	}
	changed, overlay := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	mapping, err := json.Marshal(map[string]map[string]string{"Replace": {original: changed}})
	return overlay, errors.Join(err, os.WriteFile(changed, []byte(text), 0o644), os.WriteFile(overlay, mapping, 0o644))
}
