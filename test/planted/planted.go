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

// Edits has, for each source file, texts that it contains once, each with its replacement.
type Edits map[string][][2]string

// Overlay writes changed copies of the files below root to dir, and returns the argument for the go command's flag
// -overlay. The source tree stays unchanged.
func Overlay(dir, root string, edits Edits) (string, error) {
	copies := map[string]string{}
	for file, changes := range edits {
		original, err := filepath.Abs(filepath.Join(root, file))
		if err != nil {
			return "", err
		}
		copies[original] = filepath.Join(dir, fmt.Sprintf("changed%d.go", len(copies)))
		if err := copyChanged(original, copies[original], changes); err != nil {
			return "", err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	mapping, err := json.Marshal(map[string]map[string]string{"Replace": copies})
	return overlay, errors.Join(err, os.WriteFile(overlay, mapping, 0o644))
}

func copyChanged(from, to string, changes [][2]string) error {
	source, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	text := string(source)
	for _, c := range changes {
		if n := strings.Count(text, c[0]); n != 1 {
			return fmt.Errorf("%s has %q %d times instead of once; update the planted bug", from, c[0], n)
		}
		text = strings.Replace(text, c[0], c[1], 1)
	}
	return os.WriteFile(to, []byte(text), 0o644)
}
