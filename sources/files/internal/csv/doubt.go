package csv

import (
	"regexp"
	"slices"
)

// HeaderError means that the row which should be the header looks like data.
type HeaderError struct {
	error
	Line, Fields int
	Periods      bool // it is likely a header, whose names are years or dates
}

var (
	period  = regexp.MustCompile(`^((1[89]|2[01])\d\d([-/]\d\d){0,2}|\d\d?/\d\d?/\d{2,4})$`)
	quarter = regexp.MustCompile(`^\d{4}[- ]?[QM]\d\d?$`)
)

func isPeriod(cell string) bool { return period.MatchString(cell) || quarter.MatchString(cell) }

// doubt returns a HeaderError for the first of some rows.
func doubt(rows []row, cause error) error {
	e := &HeaderError{error: cause, Line: int(rows[0].line), Fields: len(rows[0].cells)}
	var periods []string
	for i, cell := range rows[0].cells {
		if !isPeriod(cell) {
			if isNumber(cell, '.') || isNumber(cell, ',') {
				return e
			}
			continue
		}
		alike := 0
		for _, r := range rows[1:] {
			if i < len(r.cells) && isPeriod(r.cells[i]) {
				alike++
			}
		}
		if 2*alike > len(rows[1:]) || slices.Contains(periods, cell) {
			return e
		}
		periods = append(periods, cell)
	}
	e.Periods = len(periods) > 0
	return e
}
