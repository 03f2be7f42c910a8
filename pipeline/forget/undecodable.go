package forget

import (
	"context"
	"fmt"
	"html"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// This file decides which undecodable records a request reports. None is erased, because a match in its bytes may be
// in another person's record.

// mostSuspects limits the records of a partition that a result names one by one.
const mostSuspects = 20

var (
	jsonEscape = regexp.MustCompile(`\\+(u[0-9a-fA-F]{4}|[/bfnrt])`)
	encoded    = regexp.MustCompile(`^"?[A-Za-z0-9+/=_-]{16,}"?\s*$`) // base64 or hex
)

// searchBytes looks for any of some values in a record that cannot be decoded. The result is unknown if the record
// may have one in another encoding.
func searchBytes(r *record.Record, values []string) verdict {
	text := string(r.Value)
	forms := []string{string(r.Key), text, unescape(text)}
	v := differs
	if len(values) == 0 || !isText(text) || encoded.MatchString(text) {
		v = unknown
	}
	for _, value := range values {
		if !isText(value) || strings.ContainsFunc(value, hasSeveralForms) {
			v = unknown
		}
		for _, form := range forms {
			if hasWord(form, value) || endsWithin(form, value) {
				return equals
			}
		}
	}
	return v
}

// hasSeveralForms reports whether formats escape a character in ways that unescape does not undo.
func hasSeveralForms(r rune) bool { return r < ' ' || r == '"' || r == '\\' || r > 0xffff }

func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) })
}

// unescape undoes the escapes of JSON and XML.
func unescape(text string) string {
	return html.UnescapeString(jsonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		escape = strings.TrimLeft(escape, `\`)
		if plain, err := strconv.Unquote(`"\` + escape + `"`); err == nil {
			return plain
		}
		return escape
	}))
}

// hasWord reports whether text has a value that is not just a part of a longer word or number.
func hasWord(text, value string) bool {
	inWord := func(r rune, _ int) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	for from := 0; from < len(text); from++ {
		i := strings.Index(text[from:], value)
		if i < 0 {
			break
		}
		from += i
		if !isText(text) || !inWord(utf8.DecodeLastRuneInString(text[:from])) && !inWord(utf8.DecodeRuneInString(text[from+len(value):])) {
			return true
		}
	}
	return false
}

// endsWithin reports whether text is cut off after the beginning of a value.
func endsWithin(text, value string) bool {
	const shortest = 4
	for n := shortest; n < len(value); n++ {
		if strings.HasSuffix(text, value[:n]) {
			return true
		}
	}
	return false
}

// values returns what a matching record would have in its bytes.
func (m *matcher) values() (values []string) {
	for _, c := range m.conditions {
		values = append(values, c.Value)
	}
	if len(values) > 0 {
		return values
	}
	for key := range m.filter.Keys {
		values = append(values, key)
	}
	return values
}

// undecodables collects the undecodable records of one partition that may match.
type undecodables struct{ suspect, opaque spanList }

func (u *undecodables) add(offset int64, v verdict) {
	switch v {
	case equals:
		u.suspect.add(offset)
	case unknown:
		u.opaque.add(offset)
	}
}

func (w *Worker) repairs() rejects.Repairs {
	return rejects.Repairs{Bucket: w.opt.Bucket, Stream: w.opt.Stream}
}

// reportUndecodable omits the records that an operator has reviewed and dismissed, unless they have a value of the request.
func (w *Worker) reportUndecodable(ctx context.Context, p record.Partition, u *undecodables, t *Totals) error {
	opaque := u.opaque.set()
	for i := 0; i < len(w.opt.Sinks) && opaque.Len() > 0; i++ {
		_, dismissed, err := w.repairs().Closed(ctx, w.opt.Sinks[i].Name, p)
		if err != nil && !isCorrupt(err) {
			return err
		}
		opaque = opaque.Difference(dismissed)
	}
	named := 0
	for _, span := range u.suspect.set().Spans() {
		for ; !span.Empty() && named < mostSuspects; span.From++ {
			t.skip(Unsearched{Partition: p.String(), Offsets: only(span.From), Cause: Undecodable, Count: 1, Object: fmt.Sprintf("%s@%d", p.Path(), span.From)})
			named++
		}
		opaque.Add(span)
	}
	if opaque.Len() > 0 {
		t.skip(Unsearched{Partition: p.String(), Offsets: hull(opaque), Cause: Undecodable, Count: opaque.Len()})
	}
	return nil
}
