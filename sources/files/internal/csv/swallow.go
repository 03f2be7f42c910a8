package csv

import (
	"bytes"
	"fmt"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

// checkSwallowed returns an error if the lines of one record look like separate rows. That happens
// if the writer does not quote, one value begins with a quote, and a later one ends with a quote.
func (l *Layout) checkSwallowed(raw []byte, line int64) error {
	// Doubled quotes show a writer that does quote. In a single column, any text looks like rows.
	if l.multiline || bytes.Contains(raw, []byte(`""`)) || len(l.columns) == 1 && l.delimiter != '\t' {
		return nil
	}
	var first [][]byte
	others, alike := 0, 0
	for _, physical := range text.Split(raw) {
		if len(physical) == 0 {
			continue
		}
		if bytes.Count(physical, []byte{l.delimiter}) != len(l.columns)-1 {
			return nil
		}
		fields := bytes.Split(physical, []byte{l.delimiter})
		if first == nil {
			first = fields
		} else if others++; l.resembles(fields, first) {
			alike++
		}
	}
	if alike*2 <= others {
		return nil
	}
	return fmt.Errorf("the quote on line %d joins %d lines that each have the fields of a row; "+
		"set csv.quotes: false if quotes are ordinary characters, or csv.multiline: true if the field is correct", line, others+1)
}

// resembles reports whether fields could be another row like first, rather than prose or indented text.
func (l *Layout) resembles(fields, first [][]byte) bool {
	for i, f := range fields {
		own, other := bytes.TrimSpace(f), bytes.TrimSpace(first[i])
		switch {
		case i > 0 && !l.padded && l.delimiter != '\t' && bytes.HasPrefix(f, []byte(" ")):
			return false
		case len(own) == 0 || len(other) == 0:
			if i == 0 && len(other) > 0 {
				return false
			}
		case other[0] != '"' && beginsWithNumber(own) != beginsWithNumber(other):
			return false
		}
	}
	return true
}

func beginsWithNumber(v []byte) bool { return digits(bytes.TrimPrefix(v, []byte("-"))) > 0 }
