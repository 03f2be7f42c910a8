package rest

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
)

// maxRecords bounds a page, and the records that a position remembers.
const maxRecords = 100_000

// page is a parsed response.
type page struct {
	items []item
	next  string // the token or link of the next page; empty if there is none
	more  *bool  // nil unless the option more or done is set

	hasNext   bool   // the response has the field that the option next names, even if it is null
	delta     string // the token or link for the next poll; empty if there is none
	nullDelta bool   // the response has null in its place
	signs     signs
	size      int // of the response, in bytes

	shape    shape
	null     bool // the response has null instead of the array
	doubtful bool // see doubtEnd
	numbered bool // the next page is found by an offset or a page number
	shift    shift

	// The API's clock was at least asked when the request began, and at most answered when it ended.
	asked, answered time.Time
}

// item is one record of a page.
type item struct {
	value     []byte // a part of the response
	hash      uint64 // of its identity
	watermark string // as written; empty if it has none
}

// parsePage reads the body of a response to a request with a query. Its errors quote nothing of it.
func (c *Config) parsePage(body []byte, paths paths, query url.Values) (p page, err error) {
	var f jsonpath.Finder
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf"))
	d := f.Decoder(body)
	if err := d.SkipValue(); err != nil {
		offset := int64(len(body))
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			offset = syntax.ByteOffset
		}
		return p, fmt.Errorf("is malformed or incomplete JSON at byte %d of %d; check that url names a JSON API", offset, len(body))
	}
	if len(bytes.TrimLeft(body[d.InputOffset():], " \t\r\n")) > 0 {
		return p, fmt.Errorf("has data after the JSON value that ends at byte %d; a page must be one JSON value", d.InputOffset())
	}
	envelope := appendEnvelope(nil, body, "", paths.records)
	array := f.Find(body, paths.records)
	empty := array.Kind() != '[' || bytes.TrimLeft(array[1:], " \t\r\n")[0] == ']'
	p.shape, p.null = shapeOf(envelope), array.Kind() == 'n'
	if err := checkSuccess(envelope, empty); err != nil && (empty || !c.IgnoreErrors) {
		return p, err
	}
	p.signs, p.delta = readSigns(envelope, query), jsonpath.Text(f.Find(body, paths.delta))
	p.nullDelta = f.Find(body, paths.delta).Kind() == 'n'
	if c.flagged() {
		option, path := "more", paths.more
		if c.Done != "" {
			option, path = "done", paths.done
		}
		kind := f.Find(body, path).Kind()
		if kind != 't' && kind != 'f' {
			return p, fmt.Errorf("has no boolean at %q; check the option %s", c.More+c.Done, option)
		}
		p.more = new((kind == 't') == (option == "more"))
	}
	switch next := f.Find(body, paths.next); next.Kind() {
	case '{', '[', 't':
		return p, fmt.Errorf("has neither a string nor a number at %q; check the option next", c.Next)
	default:
		p.next, p.hasNext = jsonpath.Text(next), next != nil
	}
	switch {
	case array.Kind() == '[':
		p.items, err = parseItems(array, paths)
	case array.Kind() == 'n', array == nil && c.OmitsEmpty:
	case array == nil:
		err = fmt.Errorf("has no field %q; check the option records, or set omits_empty if empty pages lack that field", c.Records)
	default:
		err = fmt.Errorf("has no array at %q; set records to the path of the array of records", cmp.Or(c.Records, "."))
	}
	if paths.lastRecord == nil || err != nil {
		return p, err
	}
	p.hasNext = array.Kind() == '[' // the records are what leads on
	if n := len(p.items); n > 0 {
		if p.next = jsonpath.Text(f.Find(p.items[n-1].value, paths.lastRecord)); p.next == "" {
			err = fmt.Errorf("has neither a string nor a number at %q in its last record; check the option last_record", c.LastRecord)
		}
	}
	return p, err
}

func parseItems(array []byte, paths paths) (items []item, err error) {
	var outer, inner jsonpath.Finder
	d := outer.Decoder(array)
	for _, err = d.ReadToken(); err == nil && d.PeekKind() != ']'; {
		if len(items) == maxRecords {
			return nil, fmt.Errorf("has more than %d records; ask for smaller pages in url", maxRecords)
		}
		var value []byte
		value, err = d.ReadValue()
		end := int(d.InputOffset())
		it := item{value: array[end-len(value) : end : end]}
		it.watermark = jsonpath.Text(inner.Find(it.value, paths.watermark))
		identity := it.value
		if id := inner.Find(it.value, paths.id); id != nil && id.Kind() != 'n' {
			identity = fmt.Appendf(nil, "%s\x00%s", []byte(id), it.watermark)
		}
		sum := sha256.Sum256(identity)
		it.hash = binary.BigEndian.Uint64(sum[:])
		items = append(items, it)
	}
	return items, err
}

// nextLink returns the target of the relation "next" in Link headers (RFC 8288), or an empty text.
func nextLink(headers []string) (string, error) {
	malformed := errors.New("has a malformed Link header")
	rest := strings.Join(headers, ",")
	for {
		if rest = strings.TrimLeft(rest, ", \t"); rest == "" {
			return "", nil
		}
		target, params, closed := strings.Cut(rest[1:], ">")
		if rest[0] != '<' || !closed {
			return "", malformed
		}
		for rest = strings.TrimLeft(params, " \t"); strings.HasPrefix(rest, ";"); rest = strings.TrimLeft(rest, " \t") {
			var name, value string
			if name, value, rest, closed = cutParam(rest[1:]); !closed {
				return "", malformed
			}
			for relation := range strings.FieldsSeq(value) {
				if strings.EqualFold(name, "rel") && strings.EqualFold(relation, "next") {
					return strings.TrimSpace(target), nil
				}
			}
		}
	}
}

// cutParam splits a text after its first parameter: a name, name=token or name="quoted".
func cutParam(text string) (name, value, rest string, ok bool) {
	end := strings.IndexAny(text, "=;,")
	if end < 0 {
		return text, "", "", true
	}
	if name, rest = strings.TrimSpace(text[:end]), text[end:]; rest[0] != '=' {
		return name, "", rest, true
	}
	if rest = strings.TrimLeft(rest[1:], " \t"); !strings.HasPrefix(rest, `"`) {
		if end = strings.IndexAny(rest, ";,"); end < 0 {
			end = len(rest)
		}
		return name, strings.Trim(rest[:end], "' \t"), rest[end:], true
	}
	for i := 1; i < len(rest); i++ {
		if rest[i] == '\\' {
			i++
		} else if rest[i] == '"' {
			return name, rest[1:i], rest[i+1:], true
		}
	}
	return "", "", "", false
}
