package rest

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
)

// Names that APIs commonly use for paging, in lower case and without punctuation.
var (
	envelopeNames = strings.Fields("meta metadata responsemetadata page pages paging pagination pageinfo links")
	moreNames     = strings.Fields("more hasmore hasnext hasnextpage")
	nextNames     = strings.Fields("next nextcursor nexttoken nextpage nextpagetoken nextpageurl nexturl nextlink odatanextlink nextoffset continuationtoken")
	totalNames    = strings.Fields("total totalcount totalitems totalelements totalresults totalrecords count odatacount")

	punctuation = strings.NewReplacer("_", "", "-", "", ".", "", "@", "")
)

// checkEnd fails if a response ends the list for the configured paging, but shows that the API has more.
// With the wrong kind of pages, the first page looks like a complete list. Later pages are not checked,
// because reaching them proves the configuration, except that any offset gets an empty page if the API
// takes it as a page number.
func (c *Config) checkEnd(p position, pg page, header http.Header, body []byte, paths paths) error {
	byOffset := c.Pages == "offset"
	onlyPage := (c.Pages == "link" || c.Pages == "cursor") && p.Page == "" && pg.next == "" && len(pg.items) > 0
	if c.TrustPaging || pg.more != nil || !onlyPage && !(byOffset && len(pg.items) == 0) {
		return nil
	}
	offset, _ := strconv.Atoi(p.Page)
	read := offset + len(pg.items)
	unusedNext := onlyPage && new(jsonpath.Finder).Find(body, paths.next) == nil

	var hint string
	if link, _ := nextLink(header.Values("Link")); link != "" && unusedNext {
		hint = "has a Link header with a next page"
	}
	eachEnvelopeField(body, "", paths.records, func(path, name string, value jsontext.Value) {
		text := jsonpath.Text(value)
		total, _ := strconv.Atoi(text)
		switch {
		case hint != "":
		case onlyPage && slices.Contains(moreNames, name) && value.Kind() == 't':
			hint = fmt.Sprintf("has true at %q", path)
		case unusedNext && slices.Contains(nextNames, name) && (text != "" && text != "0" || value.Kind() == '{' && strings.Contains(string(value), ":")):
			hint = fmt.Sprintf("has a next page at %q", path)
		case p.Since == "" && slices.Contains(totalNames, name) && total > read:
			hint = fmt.Sprintf("has a total of %d at %q", total, path)
		}
	})
	if hint == "" {
		return nil
	}
	return fmt.Errorf("%s, but pages: %s finds no page after record %d; check the options pages, next and param, or set trust_paging if nothing is missing",
		hint, c.Pages, read)
}

// eachEnvelopeField calls f with the fields of an object, and those of nested objects that commonly describe
// paging or that contain the records. name is in lower case and without punctuation.
func eachEnvelopeField(object []byte, prefix string, records jsonpath.Path, f func(path, name string, value jsontext.Value)) {
	const maxDepth = 4
	d := new(jsonpath.Finder).Decoder(object)
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return
	}
	for d.PeekKind() == '"' {
		quoted, _ := d.ReadValue() // an error is repeated by the next read
		field := jsonpath.Text(quoted)
		value, err := d.ReadValue()
		if err != nil {
			return
		}
		name := punctuation.Replace(strings.ToLower(field))
		f(prefix+field, name, value)
		if len(records) > 1 && field == records[0] {
			eachEnvelopeField(value, prefix+field+".", records[1:], f)
		} else if slices.Contains(envelopeNames, name) && strings.Count(prefix, ".") < maxDepth {
			eachEnvelopeField(value, prefix+field+".", nil, f)
		}
	}
}
