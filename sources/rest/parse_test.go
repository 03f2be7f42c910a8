package rest

import (
	"bytes"
	"encoding/json"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

var links = map[string]string{
	``:                                     "",
	`<a>; rel="prev", <b>; rel="next"`:     "b",
	`<a,b;c>;REL=Next`:                     "a,b;c",
	`<a>; rel="last next"`:                 "a",
	`<a>; rel=nextish, <b>; rev=next`:      "",
	`<a>; flag; rel = next ; type=x`:       "a",
	`<a>; title="\", <b>; rel=next", <c>;`: "",
	`a; rel=next`:                          "error",
	`<a; rel=next`:                         "error",
	`<a>; rel="next`:                       "error",
	`<a> rel=next`:                         "error",
}

func TestNextLink(t *testing.T) {
	for header, want := range links {
		got, err := nextLink([]string{"<first>; rel=first", header})
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", header, got, want)
		}
	}
}

func FuzzNextLink(f *testing.F) {
	for header := range links {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if link, _ := nextLink([]string{header}); !strings.Contains(header, link) || strings.Contains(link, ">") {
			t.Fatalf("got %q", link)
		}
	})
}

func TestStoredLinkKeepsItsPageSize(t *testing.T) {
	before, _ := url.Parse("https://example.com/a?size=10&key=old")
	after, _ := url.Parse("https://example.com/a?size=500&key=new")
	link, _ := before.Parse("?page=7&size=10&key=old")
	if got, err := unmaskLink(maskLink(link, before, nil), after); err != nil || got.RequestURI() != "/a?page=7&size=10&key=new" {
		t.Fatal(got, err)
	}
}

func FuzzMaskLink(f *testing.F) {
	for _, link := range []string{"?key=a%20b&page=2", "/v1/{}/x%2Fy?key={}&key=c", "//example.com", "list?a=%zz&&"} {
		f.Add(link)
	}
	configured, _ := url.Parse("https://example.com/v1/list?key=a+b")
	f.Fuzz(func(t *testing.T, text string) {
		link, err := configured.Parse(text)
		if err != nil || link.Opaque != "" {
			return
		}
		got, err := unmaskLink(maskLink(link, configured, nil), configured)
		if err != nil || got.Host != configured.Host || got.Path != link.Path || !reflect.DeepEqual(got.Query(), link.Query()) {
			t.Fatalf("%v became %v, %v", link, got, err)
		}
	})
}

// FuzzPage compares records with those of encoding/json, and reads each page twice, with a restart between.
func FuzzPage(f *testing.F) {
	f.Add([]byte(`[{"id":1,"at":"1999-01-01T00:00:00.5Z"}, {"at":"1999-01-01 00:00:01"},{"at":3}, null,"x"]`), true)
	f.Add([]byte(`[{"at":"12.5"},{"at":1e400},{"at":"NaN"}]`), true)
	f.Add([]byte(`{"ok":true,"errors":[{"a":null}],"meta":{"nextURL":{"a":1},"total_pages":2}}`), false)
	f.Add([]byte(`[1,1,{"id":"\ud800"}] `), false)
	f.Fuzz(func(t *testing.T, body []byte, watermark bool) {
		c := Config{Pages: "link", ID: "id"}
		if watermark {
			c.Watermark.Field = "at"
		}
		pg, err := c.parsePage(body, c.paths(nil), nil)
		var want []json.RawMessage
		wantErr := json.Unmarshal(bytes.TrimPrefix(body, []byte("\ufeff")), &want)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("got %v, encoding/json has %v", err, wantErr)
		}
		_ = c.checkEnd(position{}, pg, nil)
		pg.asked, pg.answered = time.Unix(1e9, 0), time.Unix(1e9, 0)
		first, err := c.advance(position{}, pg)
		if err != nil || wantErr != nil {
			return
		}
		if !slices.EqualFunc(first.fresh, want, func(a item, b json.RawMessage) bool { return bytes.Equal(a.value, b) }) {
			t.Fatalf("got %v, want %q", first.fresh, want)
		}
		l := ledger{store: new(sourcetest.Services)}
		cursor, err := l.save(t.Context(), first.next)
		if err != nil || len(cursor) > driver.MaxCursor {
			t.Fatal(cursor, err)
		}
		stored, err := l.load(t.Context(), cursor)
		if again, _ := c.advance(stored, pg); err != nil || len(again.fresh) > 0 {
			t.Fatalf("read %v again, %v", again.fresh, err)
		}
	})
}

func TestCursorFormat(t *testing.T) {
	const stored = `{"v":1,"list":"ab","pages":"offset","spills":3,"at":{"page":"7","previous":9,"seen":"AAAAAAAAAAFAAAAAAAAAAA==","since":"2","high":"5"}}`
	l := ledger{list: "ab", pages: "offset"}
	got, err := l.load(t.Context(), stored)
	if want := (position{Page: "7", Previous: 9, Seen: memories{{1, 2}}, Since: "2", High: "5"}); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if _, err := l.load(t.Context(), `{"v":3,"list":"ab","at":{}}`); err == nil {
		t.Fatal("version 3 was accepted")
	}
}
