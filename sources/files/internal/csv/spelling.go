package csv

import (
	"slices"
	"strings"
)

// Knowing returns the options for a table that has further columns. With IgnoreCase, headers take their spelling,
// unless an earlier call has given the same name in another case.
func (o Options) Knowing(names []string) Options {
	if !o.IgnoreCase {
		return o
	}
	earlier := byLowerCase(o.known)
	o.known = slices.Clip(o.known)
	for _, name := range names {
		if earlier[strings.ToLower(name)] == nil {
			o.known = append(o.known, name)
		}
	}
	return o
}

// Respell returns a header with the spelling of the known columns. A name stays as it is if it is known itself,
// or if the header also has it in another case.
func (o Options) Respell(header []string) []string {
	if len(o.known) == 0 {
		return header
	}
	known := byLowerCase(o.known)
	given := byLowerCase(header)
	out := slices.Clone(header)
	for i, name := range header {
		lower := strings.ToLower(name)
		if len(given[lower]) == 1 && known[lower] != nil && !slices.Contains(known[lower], name) {
			out[i] = known[lower][0]
		}
	}
	return out
}

func byLowerCase(names []string) map[string][]string {
	groups := map[string][]string{}
	for _, name := range names {
		lower := strings.ToLower(name)
		groups[lower] = append(groups[lower], name)
	}
	return groups
}

// Names returns the names of the columns.
func (l *Layout) Names() (names []string) {
	for _, c := range l.columns {
		names = append(names, c.name)
	}
	return names
}

// respell gives the columns the names of Options.Respell.
func (l *Layout) respell(o Options) {
	for i, name := range o.Respell(l.Names()) {
		if c := &l.columns[i]; c.name != name {
			c.name = name
			c.label = labelOf(name)
			l.Respelled = append(l.Respelled, name)
		}
	}
}

// labelOf returns what precedes a column's value in a JSON object.
func labelOf(name string) []byte { return append(appendString(nil, []byte(name)), ':') }
