package change

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Problem is a reason why some rows are not rewritten. Decisions use its other fields, and never its text.
type Problem struct {
	Kind    ProblemKind
	Subject string // the path of the partition, or the statement of a ManualAlteration
	Count   int64  // of the rows or files, or Uncounted
	Text    string // with the remedy
}

// ProblemKind classifies problems. A plan can announce all kinds but the first.
type ProblemKind int

// The kinds of problems.
const (
	Unforeseen       ProblemKind = iota
	Expired                      // raw no longer has the records
	OthersFiles                  // another program has written the files
	ManualAlteration             // only the table's owner can alter a column
)

// Uncounted is a number of rows that is known only after a repair.
const Uncounted = math.MaxInt64

// MostListed limits the problems that are shown.
const MostListed = 20

// Problems are those of one sink.
type Problems []Problem

// Texts describes the first MostListed problems. It never returns nil.
func (all Problems) Texts() []string {
	texts := []string{}
	for _, p := range all[:min(len(all), MostListed)] {
		texts = append(texts, p.Text)
	}
	if len(all) > MostListed {
		texts = append(texts, "further problems are not listed")
	}
	return texts
}

func (all Problems) String() string { return strings.Join(all.Texts(), "; ") }

// Accepted returns the announced problems that do not make a step fail. Nothing can be done about rows that raw no
// longer has, but another program's file may be the very damage that a repair is for.
func (all Problems) Accepted(partial bool) Problems {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.Kind == OthersFiles && !partial })
}

// Without returns the problems that exceed the announced ones.
func (all Problems) Without(announced Problems) Problems {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool {
		return p.Kind != Unforeseen && slices.ContainsFunc(announced, func(known Problem) bool {
			return p.Kind == known.Kind && p.Subject == known.Subject && p.Count <= known.Count
		})
	})
}

// RequestError says why an operator's request was refused.
type RequestError struct {
	Unsafe bool // it would lose data; otherwise the request names something that does not exist
	Text   string
}

func (e *RequestError) Error() string { return e.Text }

// Refuse returns the RequestError of an unsafe request.
func Refuse(format string, args ...any) error {
	return &RequestError{Unsafe: true, Text: fmt.Sprintf(format, args...)}
}
