package pattern

import (
	"errors"
	"fmt"
	"regexp"
	resyntax "regexp/syntax"
	"strings"
)

// Limits of a pattern.
const (
	maxGroups  = 20
	MaxMatches = 100_000 // in one text
)

// ErrMatches means that a text has more than MaxMatches.
var ErrMatches = errors.New("the pattern matches more than 100,000 times")

// Options change how a pattern is read.
type Options struct {
	IgnoreCase bool
	// Original keeps the meaning of RE2, as the first version of the dialect does.
	Original bool
	// Reserve is told how much memory the pattern is about to take.
	Reserve func(bytes int64)
}

// Estimates of the memory for an instruction with its matchers, and for each byte that the ranges of classes add.
const (
	instructionSize = 256
	classSize       = 2
)

// Pattern is a compiled regular expression. It is not safe for concurrent use.
type Pattern struct {
	groups int
	re     *regexp.Regexp // nil if the pattern has word boundaries
	words  *machine       // nil unless it has
}

var lazyQuantifier = regexp.MustCompile(`[^\\][*+?}]\?`)

// escapeAdvice has replacements for PostgreSQL's escapes.
var escapeAdvice = map[string]string{`\Z`: `; write \z`, `\u`: `; write \x{00e9}`}

// Compile compiles a pattern. As in PostgreSQL, a dot matches a newline and the longest match wins.
func Compile(source string, o Options) (*Pattern, error) {
	flags, rewritten, hasBoundaries := "(?s)", source, false
	if o.IgnoreCase {
		flags = "(?si)"
	}
	if !o.Original {
		rewritten, hasBoundaries = rewriteEscapes(source)
	}
	tree, err := resyntax.Parse(flags+rewritten, resyntax.Perl)
	if mistake, ok := errors.AsType[*resyntax.Error](err); ok {
		return nil, fmt.Errorf("invalid pattern: %s; patterns have RE2 syntax, without backreferences or lookaround%s", mistake.Code, escapeAdvice[mistake.Expr])
	}
	p := &Pattern{groups: numberGroups(tree, 0, hasBoundaries)}
	if p.groups > maxGroups {
		return nil, fmt.Errorf("a pattern may have %d groups; write the others as (?:...)", maxGroups)
	}
	o.Reserve(instructionSize * instructions(tree))
	translated := rewritten
	if !o.Original {
		translated = Translate(rewritten, o.IgnoreCase || strings.HasPrefix(source, "(?i)"))
	}
	if !o.IgnoreCase && !ignoresCaseInline.MatchString(source) {
		translated = freezeProperties(translated)
	}
	o.Reserve(classSize * int64(len(translated)-len(rewritten)))
	longest := !lazyQuantifier.MatchString(source)
	if hasBoundaries {
		o.Reserve(slotSize * int64(p.groups+1) * instructions(tree))
		p.words, err = newMachine(flags+translated, longest)
	} else if p.re, err = regexp.Compile(flags + translated); err == nil && longest {
		p.re.Longest()
	}
	if err != nil {
		return nil, errors.New("the pattern is too large; use fewer character classes")
	}
	return p, nil
}

// Groups returns the number of groups.
func (p *Pattern) Groups() int { return p.groups }

// Match reports whether s has a match.
func (p *Pattern) Match(s string) bool {
	if p.words != nil {
		return p.words.find(s, 0) != nil
	}
	return p.re.MatchString(s)
}

// First returns the start and the end of the first match and of each of its groups, or nil.
func (p *Pattern) First(s string) []int {
	if p.words != nil {
		return p.words.find(s, 0)
	}
	return p.re.FindStringSubmatchIndex(s)
}

// All returns a function that finds the matches as PostgreSQL does. Unlike package regexp, that includes an
// empty match directly after another match. An empty match may lack its groups, which have no text. It stops after
// more than MaxMatches.
func (p *Pattern) All() (func(string) [][]int, error) {
	if p.words != nil {
		return p.words.all, nil
	}
	return all(p.re)
}

// Split returns the parts between the matches. An empty match does not count at either end, or after another match.
func (p *Pattern) Split(s string) (parts []string, err error) {
	if p.words == nil {
		if parts = p.re.Split(s, MaxMatches+2); len(parts) > MaxMatches+1 {
			return nil, ErrMatches
		}
		return parts, nil
	}
	matches, at := p.words.all(s), 0
	if len(matches) > MaxMatches {
		return nil, ErrMatches
	}
	for _, m := range matches {
		if m[0] < len(s) && m[1] > at {
			parts, at = append(parts, s[at:m[0]]), m[1]
		}
	}
	return append(parts, s[at:]), nil
}

// Like returns a function that matches a pattern of like. plain reports that it only searches for pieces of text.
func Like(like string) (match func(string) bool, plain bool, err error) {
	var re strings.Builder
	parts, escaped, single := []string{""}, false, false // the text between the % signs
	for _, r := range like {
		switch {
		case !escaped && r == '\\':
			escaped = true
		case !escaped && r == '%':
			re.WriteString(".*")
			parts = append(parts, "")
		case !escaped && r == '_':
			re.WriteString(".")
			single = true
		default:
			re.WriteString(regexp.QuoteMeta(string(r)))
			parts[len(parts)-1], escaped = parts[len(parts)-1]+string(r), false
		}
	}
	switch {
	case escaped:
		return nil, false, errors.New("a pattern must not end with a backslash")
	case single:
		return regexp.MustCompile(`(?s)^` + re.String() + `$`).MatchString, false, nil
	}
	return func(s string) bool { return matchParts(s, parts) }, true, nil
}
