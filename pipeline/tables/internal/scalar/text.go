package scalar

import (
	"errors"
	"math"
	"strings"
	"unicode/utf8"
)

// skip returns the number of bytes in the first n characters of s.
func skip(s string, n int64) int {
	for i := range s {
		if n--; n < 0 {
			return i
		}
	}
	return len(s)
}

// cut returns the byte position |n| characters from the start of s, or from its end.
func cut(s string, n int64, fromEnd bool) int {
	n = min(max(n, -math.MaxInt32), math.MaxInt32)
	if n = max(n, -n); fromEnd {
		n = int64(utf8.RuneCountInString(s)) - n
	}
	return skip(s, n)
}

var errSubstring = errors.New("negative substring length not allowed")

// Substr returns some characters from a position on, counted from 1.
func Substr(_ Memory, s string, from, length int64) (string, error) {
	if length < 0 {
		return "", errSubstring
	}
	if from < 1 {
		from, length = 1, max(length+from, 1)-1
	}
	s = s[skip(s, from-1):]
	return s[:skip(s, length)], nil
}

// Replace replaces every occurrence.
func Replace(m Memory, s, from, to string) (string, error) {
	n := strings.Count(s, from)
	if from == "" || n == 0 {
		return s, nil
	}
	return build(m, len(s)+n*(len(to)-len(from)), func(b []byte) []byte {
		for range n {
			before, after, _ := strings.Cut(s, from)
			b, s = append(append(b, before...), to...), after
		}
		return append(b, s...)
	})
}

var errFieldPosition = errors.New("field position must not be zero")

// SplitPart returns part n, counted from the end if n is negative.
func SplitPart(_ Memory, s, separator string, n int64) (string, error) {
	switch {
	case n == 0:
		return "", errFieldPosition
	case separator == "" && (n == 1 || n == -1):
		return s, nil
	case separator == "":
		return "", nil
	case n < 0:
		n = max(0, n+int64(strings.Count(s, separator))+2)
	}
	for part := range strings.SplitSeq(s, separator) {
		if n--; n == 0 {
			return part, nil
		}
	}
	return "", nil
}

// Strpos returns the position of a part, counted from 1, or 0.
func Strpos(_ Memory, s, part string) (int64, error) {
	i := strings.Index(s, part)
	if i < 0 {
		return 0, nil
	}
	return int64(utf8.RuneCountInString(s[:i])) + 1, nil
}

// appendRepeated appends s until b has size bytes.
func appendRepeated(b []byte, s string, size int) []byte {
	start := len(b)
	for b = append(b, s[:min(len(s), size-start)]...); len(b) < size; {
		b = append(b, b[start:min(len(b), start+size-len(b))]...)
	}
	return b
}

// Repeat returns n copies.
func Repeat(m Memory, s string, n int64) (string, error) {
	size := len(s) * int(min(max(n, 0), MaxValue+1))
	return build(m, size, func(b []byte) []byte { return appendRepeated(b, s, size) })
}

// Left returns the first n characters, or all but the last -n.
func Left(_ Memory, s string, n int64) (string, error) { return s[:cut(s, n, n < 0)], nil }

// Right returns the last n characters, or all but the first -n.
func Right(_ Memory, s string, n int64) (string, error) { return s[cut(s, n, n >= 0):], nil }

// From returns the characters from a position on, counted from 1.
func From(_ Memory, s string, from int64) (string, error) { return s[skip(s, max(from, 1)-1):], nil }

// Pad fills or cuts s to a length.
func Pad(m Memory, s string, length int64, with string, left bool) (string, error) {
	length = min(max(length, 0), MaxValue+1)
	s = s[:skip(s, length)]
	missing, each := length-int64(utf8.RuneCountInString(s)), int64(utf8.RuneCountInString(with))
	if each == 0 {
		return s, nil
	}
	size := int(missing/each)*len(with) + skip(with, missing%each)
	return build(m, size+len(s), func(b []byte) []byte {
		if left {
			return append(appendRepeated(b, with, size), s...)
		}
		return appendRepeated(append(b, s...), with, size+len(s))
	})
}

// Overlay replaces count characters from a position on.
func Overlay(m Memory, s, placed string, from, count int64) (string, error) {
	if from < 1 {
		return "", errSubstring
	}
	end := min(from-1, MaxValue<<8) + min(count, MaxValue<<8) // without overflow
	before, after := s[:skip(s, from-1)], s[skip(s, end):]
	return build(m, len(before)+len(placed)+len(after), func(b []byte) []byte { return append(append(append(b, before...), placed...), after...) })
}
