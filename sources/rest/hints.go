package rest

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
)

// Words that APIs commonly use in the names of paging fields.
var (
	moreWords  = vocabulary("more next truncated")
	endWords   = vocabulary("done last end finished final")
	tokenWords = vocabulary("after cursor offset token marker bookmark continuation continue scroll")
	nextWords  = vocabulary("next nextlink nextpage nextcursor nexttoken continuation")
	deltaWords = vocabulary("delta deltalink sync synctoken")
	countWords = vocabulary("total totalcount count found")
	// unitWords are the other words of a field that counts records, unlike those of total_amount.
	unitWords = vocabulary("size num number of odata item items element elements result results record records entry entries row rows hits")
	// otherWords show that a field does not lead to the next page, as in prev_cursor, csrf_token or next_update.
	otherWords = vocabulary("prev previous before current self first csrf xsrf access refresh auth session request " +
		"utc gmt tz timezone zone retry update billing date at expires reset")
)

// signs are what a response says about the rest of its list, whatever the options are. Each text is
// the path of the first field with that meaning, or empty.
type signs struct {
	more, notLast string // a flag that is true or false, respectively, if records follow
	last          string // a flag that marks the last page
	next          string // a link or token for the next page
	token         string // a token that some APIs also send with the last page
	delta         string // a link or token for later changes
	pages, total  count
}

// count is the highest number of a kind in a response.
type count struct {
	path string
	n    int
}

// readSigns interprets the fields around the records. A value that the request has is only an echo.
func readSigns(fields []field, request url.Values) (s signs) {
	for _, f := range fields {
		kind, text := f.value.Kind(), jsonpath.Text(f.value)
		n, _ := strconv.Atoi(text)
		set := text != "" && text != "0" && text != "-1" && !slices.Contains(request[f.name], text)
		var sign *string
		switch flag := kind == 't' || kind == 'f'; {
		case f.has(otherWords):
		case flag && f.has(moreWords) && kind == 't':
			sign = &s.more
		case flag && f.has(moreWords), kind == 't' && f.has(endWords):
			sign = &s.last
		case kind == 'f' && f.has(endWords):
			sign = &s.notLast
		case set && f.has(deltaWords) && (f.has(tokenWords) || f.has(vocabulary("link url deltalink synctoken"))):
			sign = &s.delta
		case f.has(nextWords) && (set || kind == '{' && !isEmpty(f.value)):
			sign = &s.next
		case set && f.has(tokenWords):
			sign = &s.token
		case f.has(vocabulary("pages")), f.has(vocabulary("page")) && f.has(vocabulary("count total last max")) && len(f.words) == 2:
			if n > s.pages.n {
				s.pages = count{f.path, n}
			}
		case f.has(countWords) && f.hasOnly(countWords, unitWords) && n > s.total.n:
			s.total = count{f.path, n}
		}
		if sign != nil && *sign == "" {
			*sign = f.path
		}
	}
	return s
}

// checkEnd fails if a response ends the list for the configured paging, but shows that the API has more.
// With the wrong kind of pages, the first page looks like a complete list. Reaching a later page proves
// the configuration, so only its flags are checked, except that any offset gets an empty page if the API
// takes it as a page number.
func (c *Config) checkEnd(p position, pg page, header http.Header) error {
	lastPage := (c.Pages == "link" || c.Pages == "cursor") && pg.next == ""
	s, onlyPage := pg.signs, lastPage && p.Page == "" && len(pg.items) > 0
	if lastPage && p.Page != "" && s.delta != "" && c.followsEnd() && !c.TrustOrder {
		return fmt.Errorf("is a last page with a link or token for later changes at %q, so new records will not appear on it; "+
			"set delta.field to follow that, or trust_order if they do", s.delta)
	}
	if c.TrustPaging || pg.more != nil {
		return nil
	}
	offset, _ := strconv.Atoi(p.Page)
	read, unusedNext := offset+len(pg.items), onlyPage && !pg.hasNext && pg.delta == ""
	link, _ := nextLink(header.Values("Link"))

	var hint string
	switch whole := p.Since == "" && p.Sync == ""; {
	case unusedNext && link != "":
		hint = "has a Link header with a next page"
	case lastPage && len(pg.items) > 0 && s.more != "":
		hint = fmt.Sprintf("has true at %q", s.more)
	case lastPage && len(pg.items) > 0 && s.notLast != "":
		hint = fmt.Sprintf("has false at %q", s.notLast)
	case unusedNext && s.next != "":
		hint = fmt.Sprintf("has a next page at %q", s.next)
	case unusedNext && s.token != "" && s.last == "":
		hint = fmt.Sprintf("has a page token at %q", s.token)
	case onlyPage && s.pages.n > 1:
		hint = fmt.Sprintf("has %d pages at %q", s.pages.n, s.pages.path)
	case (onlyPage || c.Pages == "offset" && len(pg.items) == 0) && whole && s.total.n > read:
		hint = fmt.Sprintf("has a total of %d at %q", s.total.n, s.total.path)
	default:
		return nil
	}
	place := fmt.Sprint("record ", read)
	if lastPage && !onlyPage {
		place = "this one"
	}
	return fmt.Errorf("%s, but pages: %s finds no page after %s; check the options pages, next and param, or set trust_paging if nothing is missing",
		hint, c.Pages, place)
}

// pagingHeader matches the names of headers that describe paging, in lower case and without hyphens.
var pagingHeader = regexp.MustCompile(`^x?(?:wp|ms|pagination|paging)?(?:` +
	`(total(?:count|items|records|results|entries)?)|(totalpages|pagecount|lastpage)|` +
	`(next(?:page|link|offset|cursor)?(?:token)?|continuation(?:token)?)|(has(?:more|next|nextpage)))$`)

// addHeaders adds the signs in a response's headers. Their names take the place of paths.
func (s *signs) addHeaders(header http.Header) {
	for _, name := range slices.Sorted(maps.Keys(header)) {
		text := header.Get(name)
		kind := pagingHeader.FindStringSubmatch(strings.ToLower(strings.ReplaceAll(name, "-", "")))
		if name == "Content-Range" && !strings.HasPrefix(text, "bytes") { // such as items 0-9/25
			_, text, _ = strings.Cut(text, "/")
			kind = pagingHeader.FindStringSubmatch("total")
		}
		switch n, _ := strconv.Atoi(text); {
		case kind == nil:
		case kind[1] != "" && n > s.total.n:
			s.total = count{name, n}
		case kind[2] != "" && n > s.pages.n:
			s.pages = count{name, n}
		case kind[3] != "" && !slices.Contains([]string{"", "0", "-1", "null", "false"}, text):
			s.next = cmp.Or(s.next, name)
		case kind[4] != "" && strings.EqualFold(text, "true"):
			s.more = cmp.Or(s.more, name)
		}
	}
}
