// Package scalar has the functions of SQL on single texts, bytes, addresses and floats, with the results of
// PostgreSQL. Text and bytes are both strings. No error quotes a value.
package scalar

import "unsafe"

// MaxValue is the most bytes that a computed value may have.
const MaxValue = 16 << 20

// Memory provides the memory of results.
type Memory interface {
	// Buffer returns an empty slice with room for size bytes. It fails for more than MaxValue.
	Buffer(size int64) ([]byte, error)
}

// View returns b as a string without copying it. b must not change while the string is used.
func View(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// Bytes is the reverse of View. The result must not be modified.
func Bytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// build makes a value of at most size bytes.
func build(m Memory, size int, write func([]byte) []byte) (string, error) {
	b, err := m.Buffer(int64(size))
	if err != nil {
		return "", err
	}
	return View(write(b)), nil
}

func copied(m Memory, s string) (string, error) {
	return build(m, len(s), func(b []byte) []byte { return append(b, s...) })
}
