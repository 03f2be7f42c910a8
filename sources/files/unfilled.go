package files

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
	"github.com/stream-arrow/twgd/sources/internal/keyfield"
)

// unfilled finds the declared columns that a file has only in another letter case. It is safe for concurrent use.
type unfilled struct {
	declared map[string]string
	byLower  map[string]string // the declared names

	mu      sync.Mutex
	columns map[string]bool
	example string // the first such file and field, with the remedy
}

func newUnfilled(declared map[string]string) *unfilled {
	u := &unfilled{declared: declared, byLower: map[string]string{}, columns: map[string]bool{}}
	for name := range declared {
		u.byLower[strings.ToLower(name)] = name
	}
	return u
}

// inspect examines the columns of a part, or for JSON the fields of its first records.
func (u *unfilled) inspect(p *openPart, first []sources.Record) {
	if len(u.declared) == 0 || len(first) == 0 {
		return
	}
	remedy := "rename the field"
	if format.Header(p.decoder) != nil {
		remedy = "set csv.ignore_case: true, or rename the field if the header has it in two spellings"
	}
	if fields := format.Columns(p.decoder); fields != nil {
		u.compare(p.file.Name, fields, remedy)
		return
	}
	for _, r := range first[:min(len(first), noticeRows)] {
		u.compare(p.file.Name, keyfield.Names(r.Value), remedy)
	}
}

func (u *unfilled) compare(file string, fields []string, remedy string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, field := range fields {
		column := u.byLower[strings.ToLower(field)]
		if column != "" && u.declared[field] == "" && !slices.Contains(fields, column) {
			u.columns[column] = true
			u.example = cmp.Or(u.example, fmt.Sprintf("%q in %s; %s, and load the file again", field, file, remedy))
		}
	}
}

// warning returns sources.Tally.Unfilled.
func (u *unfilled) warning() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.columns) == 0 {
		return ""
	}
	return fmt.Sprintf("declared columns stayed null (%.200s), because fields have another letter case, such as %s",
		strings.Join(slices.Sorted(maps.Keys(u.columns)), ", "), u.example)
}
