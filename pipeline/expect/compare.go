package expect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// Compare returns in which ways an outcome differs from what is expected, one line each.
func (r *Record) Compare(got Outcome) (faults []string) {
	say := func(format string, args ...any) { faults = append(faults, fmt.Sprintf(format, args...)) }
	if r.Duplicate != got.Duplicate {
		say("%s", map[bool]string{true: "unexpected duplicate; to expect it, add duplicate: true", false: "expected a duplicate, but no earlier record matches"}[got.Duplicate])
	}
	switch {
	case len(r.Tables) > 0 && !r.expectsOfStream():
	case got.Rejected != "" && r.Rejected != "" && strings.HasPrefix(got.Rejected, r.Rejected), got.Blocked != "" && r.Blocked != "" && strings.Contains(got.Blocked, r.Blocked):
	case got.Rejected != "":
		say("record rejected: %s", got.Rejected)
	case got.Blocked != "":
		say("the sink is blocked: %s", got.Blocked)
	case r.Rejected != "" || r.Blocked != "":
		say("record was accepted; %s", got.becomes())
	case got.Row == nil && r.Row != nil:
		say("no row written; %s", got.becomes())
	case got.Row != nil && r.Row == nil:
		say("no expectation set; %s", got.becomes())
	case got.Row != nil:
		faults = append(faults, differences(r.Row, got.Row)...)
	}
	return append(faults, r.compareTables(got)...)
}

// becomes says what became of a record, in the words of the file.
func (o *Outcome) becomes() string {
	switch {
	case o.Row != nil:
		return "got row: " + string(o.Row)
	case o.Duplicate:
		return "dropped as a duplicate"
	}
	return "the stream has no decode.value, so its sinks write undecoded values"
}

// differences compares two rows column by column.
func differences(want, got []byte) (out []string) {
	w, isRow := parse(want).(map[string]any)
	g, _ := parse(got).(map[string]any)
	if !isRow && parse(want) != nil {
		return []string{"row must be a mapping of columns; got row: " + string(got)}
	}
	names := maps.Clone(w)
	if names == nil {
		names = map[string]any{}
	}
	maps.Copy(names, g)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if !equal(w[name], g[name]) {
			out = append(out, fmt.Sprintf("%s is %s, expected %s", name, text(g[name]), text(w[name])))
		}
	}
	return out
}

func parse(data []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return string(data) // a column of JSON holds what was sent, which may not be valid
	}
	return v
}

func text(v any) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // what was parsed can be written
	return strings.TrimSuffix(b.String(), "\n")
}

// equal compares values of JSON. Numbers are equal if their amounts are, and a member that is null
// is as good as none.
func equal(a, b any) bool {
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		return ok && sameNumber(a.String(), b.String())
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equal)
	case map[string]any:
		b, ok := b.(map[string]any)
		for name := range a {
			ok = ok && equal(a[name], b[name])
		}
		for name := range b {
			ok = ok && equal(a[name], b[name])
		}
		return ok
	}
	return a == b
}

// sameNumber compares two numbers exactly. Their floats come first: if these are equal and finite, no
// exponent is so large that the exact numbers would take much memory.
func sameNumber(a, b string) bool {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if a == b || errX != nil || errY != nil || x != y || x == 0 {
		return a == b || errX == nil && errY == nil && x == y
	}
	m, _ := new(big.Rat).SetString(a)
	n, _ := new(big.Rat).SetString(b)
	return m.Cmp(n) == 0
}
