package config

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Inside is a problem at a place inside a string value, such as a query.
type Inside struct {
	Path, Value  string
	Line, Column int // in Value; both count from 1, columns in characters
	Text         string
}

// ProblemInside is like Problem, but points into the value.
func (d *File) ProblemInside(in Inside) {
	if !d.bad[in.Path] {
		d.bad[in.Path] = true
		d.problems = append(d.problems, d.inside(in))
	}
}

// Problem returns a problem that was found after loading, with its position in the files.
func (l *Loaded) Problem(in Inside) Problem {
	d := *l.file
	d.problems = Problems{d.inside(in)}
	return d.finish(d.source)[0]
}

// inside finds the place in the file. If the value is not written there as it is, because of an alias, a
// variable or an escape, the problem is at the start of the value and its text has the place.
func (d *File) inside(in Inside) Problem {
	start := d.place(in.Path)
	if at, ok := follow(d.source.lines, start, in); ok && d.Given(in.Path) {
		return Problem{Line: at.line, Column: at.column, Path: in.Path, Text: in.Text}
	}
	return Problem{Line: start.line, Column: start.column, Path: in.Path, Text: fmt.Sprintf("line %d, column %d of the value: %s", in.Line, in.Column, in.Text)}
}

// follow matches the visible characters of a value with those of the scalar at start, which YAML indents
// and folds. A place after the last visible character maps to the position after that character.
func follow(lines [][]byte, start position, in Inside) (at position, ok bool) {
	if start.line < 1 || start.line > len(lines) {
		return at, false
	}
	s := scanner{rest: strings.TrimPrefix(string(bytes.Join(lines[start.line-1:], nil)), "\ufeff"), at: position{start.line, 1}}
	for s.rest != "" && s.at.line == start.line && s.at.column < start.column {
		s.next()
	}
	s.open()
	place, end := position{1, 1}, s.at
	for _, r := range in.Value {
		if !unicode.IsSpace(r) {
			if at, ok = s.match(r); !ok || place.line > in.Line || place.line == in.Line && place.column >= in.Column {
				return at, ok
			}
			end = s.at
		}
		if place.column++; r == '\n' {
			place = position{place.line + 1, 1}
		}
	}
	return end, true
}

// scanner reads the source of a scalar.
type scanner struct {
	rest  string
	at    position
	quote byte // 0 unless the scalar is quoted
}

func (s *scanner) next() rune {
	r, size := utf8.DecodeRuneInString(s.rest)
	s.rest = s.rest[size:]
	if s.at.column++; r == '\n' || r == '\r' && !strings.HasPrefix(s.rest, "\n") || r == '\u0085' || r == '\u2028' || r == '\u2029' {
		s.at = position{s.at.line + 1, 1}
	}
	return r
}

// open skips the opening quote, or the header line of a block.
func (s *scanner) open() {
	switch {
	case s.rest == "":
	case s.rest[0] == '"' || s.rest[0] == '\'':
		s.quote = byte(s.next())
	case s.rest[0] == '|' || s.rest[0] == '>':
		for header := s.at.line; s.rest != "" && s.at.line == header; {
			s.next()
		}
	}
}

// match reads the next visible character, and reports whether it is want.
func (s *scanner) match(want rune) (at position, ok bool) {
	for s.rest != "" {
		at = s.at
		r := s.next()
		switch {
		case s.quote == '\'' && r == '\'':
			r = s.next()
		case s.quote == '"' && r == '\\':
			if r = s.next(); strings.ContainsRune("nrt", r) {
				continue
			}
		}
		if !unicode.IsSpace(r) {
			return at, r == want
		}
	}
	return at, false
}
