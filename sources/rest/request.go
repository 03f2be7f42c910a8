package rest

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/sources/internal/webclient"
)

// Placeholders in the options url and body.
const (
	watermarkSlot = "{watermark}"
	pageSlot      = "{page}"
)

// pageMember matches a member of a JSON object whose value is the bare pageSlot, with one of its commas.
var pageMember = regexp.MustCompile(`,\s*"[^"\\]*"\s*:\s*\{page\}|"[^"\\]*"\s*:\s*\{page\}\s*,?`)

func (c *Config) hasSlot(slot string) bool {
	address, _, _ := strings.Cut(c.URL, "#")
	return strings.Contains(address, slot) || strings.Contains(c.Body, slot)
}

// counted reports whether twgd computes the next page's offset or number.
func (c *Config) counted() bool { return c.Pages == "offset" || c.Pages == "number" }

func (c *Config) pageParam() string {
	if c.Pages == "number" {
		return cmp.Or(c.Param, "page")
	}
	return cmp.Or(c.Param, c.Pages)
}

// pageValue returns the token, offset or number to send at a position. It is empty if there is none.
func (c *Config) pageValue(p position) string {
	return cmp.Or(p.Page, c.FirstPage, map[string]string{"offset": "0", "number": "1"}[c.Pages])
}

// request returns the request for the page at a position.
func (o *origin) request(p position) (_ *http.Request, err error) {
	since, page := o.Watermark.sent(p.Since), o.pageValue(p)
	r := &http.Request{Method: http.MethodGet, Header: http.Header{"Accept": {"application/json"}}}
	if r.URL, err = o.target(p, since, page); err != nil || o.Body == "" {
		return r, err
	}
	body := fillBody(o.Body, since, page, o.counted())
	r.Method, r.ContentLength = http.MethodPost, int64(len(body))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Header.Set("Content-Type", "application/json")
	return r, nil
}

func (o *origin) target(p position, since, page string) (*url.URL, error) {
	if o.Pages == "link" && p.Page != "" {
		return unmaskLink(p.Page, o.client.URL)
	}
	u := fillURL(o.client.URL, since, page)
	if since != "" && o.Watermark.Param != "" {
		u = webclient.WithParam(u, o.Watermark.Param, since)
	}
	if p.Sync != "" && o.Delta.Param != "" {
		u = webclient.WithParam(u, o.Delta.Param, p.Sync)
	}
	if page != "" && !o.hasSlot(pageSlot) {
		u = webclient.WithParam(u, o.pageParam(), page)
	}
	return u, nil
}

// fillURL replaces the placeholders in a URL's path and query. The rest stays as written.
func fillURL(template *url.URL, since, page string) *url.URL {
	u := *template
	u.RawQuery = strings.NewReplacer(watermarkSlot, url.QueryEscape(since), pageSlot, url.QueryEscape(page)).Replace(u.RawQuery)
	if strings.Contains(u.Path, watermarkSlot) || strings.Contains(u.Path, pageSlot) {
		segment := func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
		u.RawPath = strings.NewReplacer(url.PathEscape(watermarkSlot), segment(since), url.PathEscape(pageSlot), segment(page)).Replace(u.EscapedPath())
		u.Path, _ = url.PathUnescape(u.RawPath) // all its parts are escaped
	}
	return &u
}

// fillBody replaces the placeholders in a JSON text. Inside a string, a value is escaped. Elsewhere it
// becomes a string, or a number if it is a numeric watermark or a counted page. Without a page, a member
// that has only that placeholder is left out.
func fillBody(template, since, page string, counted bool) (body []byte) {
	if page == "" {
		template = pageMember.ReplaceAllString(template, "")
	}
	var quoted bool
	put := func(value string, numeric bool) {
		text, _ := jsontext.AppendQuote(nil, value) // invalid UTF-8 becomes U+FFFD
		if number := jsontext.Value(value); quoted {
			text = text[1 : len(text)-1]
		} else if numeric && number.Kind() == '0' && number.IsValid() {
			text = number
		}
		body = append(body, text...)
	}
	for rest, n := template, 0; rest != ""; rest = rest[n:] {
		switch {
		case strings.HasPrefix(rest, watermarkSlot):
			put(since, true)
			n = len(watermarkSlot)
		case strings.HasPrefix(rest, pageSlot):
			put(page, counted)
			n = len(pageSlot)
		default:
			if n = 1; rest[0] == '\\' {
				n = min(2, len(rest))
			}
			body, quoted = append(body, rest[:n]...), quoted != (rest[0] == '"')
		}
	}
	return body
}
