package text

import (
	"bytes"
	"strings"
)

// Syntax says where a carriage return can be data rather than the end of a line.
type Syntax int

// Kinds of syntax.
const (
	Fields       Syntax = iota // delimited text in which quotes are ordinary characters
	QuotedFields               // delimited text
	JSON                       // one value per line
)

const delimiters = ",;\t|"

// endsLinesWithCR reports whether a carriage return without a line feed ends lines in a text that
// begins with head, which is in UTF-8.
func endsLinesWithCR(head []byte, syntax Syntax) bool {
	switch first := bytes.IndexByte(head, '\r'); {
	case first < 0:
		return false
	case bytes.IndexByte(head, '\n') < 0:
		return first+1 < len(head) // at the very end, it may be half of a CRLF
	case syntax == JSON:
		return separatesValues(head)
	}
	return separatesRows(bytes.TrimPrefix(head, []byte(BOM)), syntax == QuotedFields)
}

// separatesValues reports whether a carriage return is between two JSON values of one line, rather
// than white space inside a value.
func separatesValues(head []byte) bool {
	last, afterCR := byte('\n'), false
	for _, c := range head {
		switch {
		case c == '\r':
			afterCR = true
		case c == ' ' || c == '\t':
		case afterCR && strings.IndexByte("{[,:\n", last) < 0 && strings.IndexByte("}],:\n", c) < 0:
			return true
		default:
			last, afterCR = c, false
		}
	}
	return false
}

// separatesRows reports whether carriage returns outside quotes end the first row, or at least as
// many rows as line feeds do. Fewer are stray characters in values.
func separatesRows(head []byte, quotes bool) bool {
	var crs, lfs, beforeDelimiter int
	first, last := false, byte('\n')
	for i := 0; i < len(head); i++ {
		c := head[i]
		switch {
		case c == ' ':
			continue
		case c == '"' && quotes && strings.IndexByte(delimiters+"\r\n\"", last) >= 0:
			i += 1 + bytes.IndexByte(head[i+1:], '"') // stays at a quote that is not closed
		case c == '\n' && last != '\n':
			lfs++
		case c == '\r':
			rest := bytes.TrimLeft(head[i:], "\r")
			if i = len(head) - len(rest) - 1; len(rest) == 0 || rest[0] == '\n' || last == '\n' {
				continue
			}
			crs, first = crs+1, first || lfs == 0
			if strings.IndexByte(delimiters, rest[0]) >= 0 {
				beforeDelimiter++
			}
		}
		last = c
	}
	pasted := beforeDelimiter == crs && lfs > 1 // columns were added to lines that ended with CRLF
	return crs > 0 && !pasted && (first || crs >= lfs)
}

// lineEnd returns the end of the first line terminator in b, or -1. Unless b is final, a carriage
// return at its end is left undecided.
func (e Encoding) lineEnd(b []byte, final bool) int {
	n := len(e.lf)
	if e.cr == nil {
		if i := e.index(b, e.lf); i >= 0 {
			return i + n
		}
		return -1
	}
	for i := 0; i+n <= len(b); i += n {
		switch unit, rest := b[i:i+n], b[i+n:]; {
		case bytes.Equal(unit, e.lf):
			return i + n
		case !bytes.Equal(unit, e.cr):
		case bytes.HasPrefix(rest, e.lf):
			return i + 2*n
		case final || len(rest) >= n:
			return i + n
		}
	}
	return -1
}
