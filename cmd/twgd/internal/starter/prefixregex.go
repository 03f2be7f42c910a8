package starter

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// selectTopics sets the regular expression. An empty topic is selected if its name has the form of a table's.
func (p *topicPrefix) selectTopics(empty, unwanted []string) {
	// Tables are named SERVER.DATABASE.TABLE, unless a transform renames them. Debezium's own topics have fewer dots.
	dots := 2
	for _, topic := range p.tables {
		dots = min(dots, strings.Count(topic, "."))
	}
	dots = max(0, dots-strings.Count(p.text, "."))
	start := "^" + regexp.QuoteMeta(p.text)
	p.regex = start + strings.Repeat(`[^.]*\.`, dots)
	resemblesTable := regexp.MustCompile(p.regex).MatchString
	if !slices.ContainsFunc(unwanted, resemblesTable) {
		return
	}
	unwanted = append(unwanted, slices.DeleteFunc(empty, resemblesTable)...)
	if dots > 0 { // Debezium creates this topic with the first transaction after the snapshot
		server, _, _ := strings.Cut(p.tables[0], ".")
		unwanted = append(unwanted, server+".transaction")
	}
	for i, topic := range unwanted {
		unwanted[i] = strings.TrimPrefix(topic, p.text)
	}
	p.regex = start + anyBut(unwanted)
}

// anyBut returns an expression that matches at the start of every text except these, which are ASCII. RE2 has no
// negation, so each branch matches a text at the first character in which it differs from all of them.
func anyBut(texts []string) string {
	rests := map[string][]string{} // by first character
	for _, text := range texts {
		if text != "" {
			rests[text[:1]] = append(rests[text[:1]], text[1:])
		}
	}
	if len(rests) == 0 {
		return "."
	}
	firsts := slices.Sorted(maps.Keys(rests)) // a hyphen sorts first, where it is no range
	branches := []string{"[^" + strings.Join(firsts, "") + "]"}
	if !slices.Contains(texts, "") {
		branches = append(branches, "$")
	}
	for _, first := range firsts {
		branches = append(branches, regexp.QuoteMeta(first)+anyBut(rests[first]))
	}
	return "(" + strings.Join(branches, "|") + ")"
}
