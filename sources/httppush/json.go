package httppush

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

const (
	byteOrderMark = "\xef\xbb\xbf"
	space         = " \t\r\n"
)

var errNotAnObject = errors.New("a record must be a JSON object")

// visitor receives a record's text. If invalid is not nil, it says why that is not a JSON object. An
// error ends the request.
type visitor func(text []byte, invalid error) error

// scanner validates JSON without copying it.
type scanner struct {
	buffer  bytes.Buffer
	decoder jsontext.Decoder
}

// check returns the offset and cause of the first mistake in a text that should be one value.
func (s *scanner) check(text []byte, lenient bool) (offset int, err error) {
	s.buffer = *bytes.NewBuffer(text)
	s.decoder.Reset(&s.buffer, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(lenient))
	if _, err = s.decoder.ReadValue(); err == nil {
		if rest := bytes.TrimLeft(text[s.decoder.InputOffset():], space); len(rest) > 0 {
			return len(text) - len(rest), errors.New("unexpected data after the JSON value; send several records as an array, or on separate lines as application/x-ndjson")
		}
		return 0, nil
	}
	offset = len(text)
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset, err = min(int(syntax.ByteOffset), offset), syntax.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("unexpected end of JSON")
	}
	return offset, err
}

// nearlyValid reports whether a text has only the mistakes that common encoders make: invalid UTF-8,
// unpaired surrogates, NaN and Infinity.
func (s *scanner) nearlyValid(text []byte) bool {
	for _, number := range []string{"NaN", "Infinity"} {
		if bytes.Contains(text, []byte(number)) {
			text = bytes.ReplaceAll(text, []byte(number), []byte("0"))
		}
	}
	_, err := s.check(text, true)
	return err == nil
}

// records passes the records of a body to a visitor, including invalid ones, so that one of them does not
// cost a sender its batch.
type records struct {
	scanner
	body  []byte
	visit visitor

	counted, lines, lineStart int // line breaks in body[:counted], and the offset after the last

	first  error // of the invalid records
	usable bool  // some record is at least nearly a JSON object
}

func newRecords(body []byte, visit visitor) *records {
	return &records{body: bytes.TrimPrefix(body, []byte(byteOrderMark)), visit: visit}
}

// at puts the line and column of an offset before an error. Offsets must not decrease.
func (r *records) at(offset int, err error) error {
	more := r.body[r.counted:offset]
	if last := bytes.LastIndexByte(more, '\n'); last >= 0 {
		r.lines, r.lineStart = r.lines+bytes.Count(more, []byte("\n")), r.counted+last+1
	}
	r.counted = offset
	return fmt.Errorf("line %d, column %d: %w", r.lines+1, offset-r.lineStart+1, err)
}

// add visits body[from:to], without the white space around it.
func (r *records) add(from, to int) error {
	from = to - len(bytes.TrimLeft(r.body[from:to], space))
	to = from + len(bytes.TrimRight(r.body[from:to], space))
	text := r.body[from:to:to]
	offset, invalid := r.check(text, false)
	object := bytes.HasPrefix(text, []byte("{"))
	if invalid == nil && !object {
		invalid = errNotAnObject
	}
	r.usable = r.usable || object && (invalid == nil || r.nearlyValid(text))
	if invalid != nil {
		invalid = r.at(from+offset, invalid)
		r.first = cmp.Or(r.first, invalid)
	}
	return r.visit(text, invalid)
}

// end refuses a body without any usable record. It is probably in another format, and its sender should
// be told.
func (r *records) end() error {
	if r.usable {
		return nil
	}
	return r.first
}

// eachObject visits each object of a body that has one or several in a row, or each element of an array.
func eachObject(body []byte, visit visitor) error {
	r := newRecords(body, visit)
	var err error
	if rest := bytes.TrimLeft(r.body, space); bytes.HasPrefix(rest, []byte("[")) {
		err = r.array(len(r.body) - len(rest) + 1)
	} else {
		err = r.sequence(len(r.body) - len(rest))
	}
	return cmp.Or(err, r.end())
}

// sequence visits the objects from an offset on. It fails if anything else is between or after them.
func (r *records) sequence(from int) error {
	for first := true; ; first = false {
		length := objectLength(r.body[from:])
		rest := bytes.TrimLeft(r.body[from+length:], space)
		switch {
		case first && (length == 0 || len(rest) == 0):
			return r.add(from, len(r.body))
		case length == 0:
			offset, err := r.check(rest, false)
			return r.at(from+offset, cmp.Or(err, errNotAnObject))
		}
		if err := r.add(from, from+length); err != nil || len(rest) == 0 {
			return err
		}
		from = len(r.body) - len(rest)
	}
}

// objectLength returns the length of the object that a text starts with, or 0 if there is none or it does not end.
func objectLength(text []byte) int {
	if !bytes.HasPrefix(text, []byte("{")) {
		return 0
	}
	for at := 1; ; at++ {
		if at += elementEnd(text[at:]); at == len(text) || text[at] == ']' {
			return 0
		} else if text[at] == '}' {
			return at + 1
		}
	}
}

// array visits the elements from an offset on. It fails if it cannot tell them apart.
func (r *records) array(from int) error {
	for first := true; ; first = false {
		to := from + elementEnd(r.body[from:])
		if to == len(r.body) || r.body[to] == '}' {
			break
		}
		last := r.body[to] == ']'
		blank := len(bytes.TrimLeft(r.body[from:to], space)) == 0
		if blank && !(first && last) || last && len(bytes.TrimLeft(r.body[to+1:], space)) > 0 {
			break
		}
		if blank {
			return nil
		}
		if err := r.add(from, to); err != nil || last {
			return err
		}
		from = to + 1
	}
	r.counted, r.lines, r.lineStart = 0, 0, 0
	return r.at(r.check(r.body, false))
}

// elementEnd returns the offset of the first comma or closing bracket outside strings and nested values,
// or else the length of the text.
func elementEnd(text []byte) int {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == '}' || c == ']'):
			return i
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(text)
}

// eachLine visits each line that is not blank.
func eachLine(body []byte, visit visitor) error {
	r, from := newRecords(body, visit), 0
	for line := range bytes.Lines(r.body) {
		if len(bytes.TrimLeft(line, space)) > 0 {
			if err := r.add(from, from+len(line)); err != nil {
				return err
			}
		}
		from += len(line)
	}
	return r.end()
}
