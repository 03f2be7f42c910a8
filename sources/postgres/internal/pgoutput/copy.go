package pgoutput

import (
	"bytes"
	"errors"
)

var errCopyRow = errors.New("malformed row from COPY")

// AppendCopied appends the values of one line that COPY TO has written in its text format. It removes
// the escapes in place.
func AppendCopied(row []Value, line []byte, columns int) ([]Value, error) {
	line, more := bytes.CutSuffix(line, []byte("\n"))
	if columns == 0 && more && len(line) == 0 {
		return row, nil
	}
	for ; columns > 0 && more; columns-- {
		var text []byte
		if text, line, more = bytes.Cut(line, []byte("\t")); string(text) == `\N` {
			row = append(row, Value{Kind: Null})
		} else {
			row = append(row, Value{Text, unescape(text)})
		}
	}
	if columns > 0 || more {
		return row, errCopyRow
	}
	return row, nil
}

var escapes = [256]byte{'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// unescape need not handle octal and hexadecimal escapes, which only COPY FROM knows.
func unescape(text []byte) []byte {
	first := bytes.IndexByte(text, '\\')
	if first < 0 {
		return text
	}
	out := text[:first]
	for i := first; i < len(text); i++ {
		c := text[i]
		if c == '\\' && i+1 < len(text) {
			if i++; escapes[text[i]] != 0 {
				c = escapes[text[i]]
			} else {
				c = text[i]
			}
		}
		out = append(out, c)
	}
	return out
}
