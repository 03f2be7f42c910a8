package postgres

import "bytes"

// replaceNUL replaces U+0000 by U+FFFD in the cell that begins at b[start] and ends b.
func replaceNUL(b []byte, start int, f format) []byte {
	switch cell := b[start+4:]; {
	case f == formatJSONB:
		for {
			i := bytes.IndexByte(cell, '\\')
			if i < 0 || i+1 == len(cell) {
				return b
			}
			if bytes.HasPrefix(cell[i:], []byte(`\u0000`)) {
				copy(cell[i:], `\ufffd`)
			}
			cell = cell[i+2:] // the escaped character may be a backslash
		}
	case (f == formatText || f.textual()) && bytes.IndexByte(cell, 0) >= 0:
		return appendBytes(b[:start], bytes.ReplaceAll(cell, []byte{0}, []byte("\ufffd")))
	}
	return b
}
