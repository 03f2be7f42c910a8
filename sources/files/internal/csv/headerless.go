package csv

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// missingValues are how programs write a number that is absent.
var missingValues = []string{"NaN", "nan", "NA", "N/A", "n/a", "#N/A", "NULL", "null", `\N`, "Inf", "inf", "-Inf", "-inf", "Infinity", "-Infinity"}

var (
	uuid       = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	mail       = regexp.MustCompile(`^[^@\s]+@[^@\s]+\.\pL+$`)
	dateOrTime = regexp.MustCompile(`^(\d{1,4}[-/.]\d{1,2}[-/.]\d{1,4}|\d{1,2}:\d\d)`)
)

// dataIn returns the number of a field of the supposed header that looks like the values below it, or 0.
// A word such as NA or Q1 counts only if no other cell is clearly a name.
func dataIn(header row, data []row, nulls []string) int {
	doubtful, names := 0, row{cells: slices.Clone(header.cells)}
	for i, cell := range header.cells {
		form, certain := formOf(cell)
		switch {
		case len(data) == 0 && dateOrTime.MatchString(cell):
			return i + 1
		case slices.Contains(missingValues, cell) || slices.Contains(nulls, cell):
			if mostly(data, i, func(v string) bool { return v == cell || isNumber(v, '.') || isNumber(v, ',') }) {
				doubtful, names.cells[i] = i+1, ""
			}
		case form != "" && mostly(data, i, func(v string) bool { other, _ := formOf(v); return other == form }):
			if certain {
				return i + 1
			}
			doubtful = i + 1
		}
	}
	if doubtful == 0 || standsOut(names, data) {
		return 0
	}
	return doubtful
}

// mostly reports whether more than half of the values in a column pass a test.
func mostly(data []row, column int, test func(string) bool) bool {
	balance := 0
	for _, r := range data {
		switch {
		case column >= len(r.cells) || r.cells[column] == "":
		case test(r.cells[column]):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}

// formOf returns what values of one kind have in common, or an empty string for ordinary text.
// certain is false if the value could also be a name.
func formOf(v string) (form string, certain bool) {
	switch {
	case boolean([]byte(v)) != "":
		return "boolean", true
	case dateOrTime.MatchString(v):
		return "date or time", true
	case uuid.MatchString(v):
		return "UUID", true
	case mail.MatchString(v):
		return "address", true
	}
	form = collapse(v, unicode.IsDigit, '9')
	switch numbers := strings.Count(form, "9"); {
	case numbers == 0:
		return "", false
	case !strings.ContainsFunc(form, unicode.IsLetter): // such as 007, $5 or 12%
		return form, true
	case numbers > 1: // such as Jan 5 2026
		return collapse(form, unicode.IsLetter, 'a'), false
	}
	return form, false
}

// collapse replaces each run of characters of a class with one mark.
func collapse(v string, class func(rune) bool, mark rune) string {
	inside := false
	return strings.Map(func(r rune) rune {
		was := inside
		if inside = class(r); !inside {
			return r
		} else if was {
			return -1
		}
		return mark
	}, v)
}
