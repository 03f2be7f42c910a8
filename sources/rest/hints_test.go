package rest

import (
	"fmt"
	"net/http"
	"testing"
)

func TestWrongPagingIsNotACompleteList(t *testing.T) {
	for response, want := range map[string]string{
		`{"data":[1,2],"has_more":true}`:                   `has true at "has_more", but pages: link finds no page after record 2`,
		`{"data":[1,2],"pageInfo":{"hasNextPage":true}}`:   `has true at "pageInfo.hasNextPage"`,
		`{"next":"/orders?page=2","data":[1,2]}`:           `has a next page at "next"`,
		`{"data":[1,2],"@odata.nextLink":"/orders?s=2"}`:   `has a next page at "@odata.nextLink"`,
		`{"data":[1,2],"_links":{"next":{"href":"/2"}}}`:   `has a next page at "_links.next"`,
		`{"data":[1,2],"meta":{"pagination":{"total":3}}}`: `has a total of 3 at "meta.pagination.total"`,

		`{"done":false,"nextRecordsUrl":"/query/01g-5","data":[1,2]}`: `has false at "done"`,
		`{"nextRecordsUrl":"/query/01g-5","data":[1,2]}`:              `has a next page at "nextRecordsUrl"`,
		`{"data":[1,2],"after_cursor":"MTU","end_of_stream":false}`:   `has false at "end_of_stream"`,
		`{"data":[1,2],"after_cursor":"MTU"}`:                         `has a page token at "after_cursor"`,
		`{"data":[1,2],"offset":"itrX/recY"}`:                         `has a page token at "offset"`,
		`{"data":[1,2],"page":1,"total_pages":3}`:                     `has 3 pages at "total_pages"`,
		`{"data":[1,2],"meta":{"last_page":2}}`:                       `has 2 pages at "meta.last_page"`,
		`{"data":[1,2],"isLast":false}`:                               `has false at "isLast"`,
		`{"data":[1,2],"IsTruncated":true}`:                           `has true at "IsTruncated"`,
		`{"data":[1,2],"totalSize":12}`:                               `has a total of 12 at "totalSize"`,
	} {
		bubble(t, response, "link", func(t *testing.T, a *api) {
			a.answer(body(response))
			r := a.start()
			r.ExpectHeld(want)
			r.Expect()
			r.Close()
			a.TrustPaging = true
			a.visit("1", "2")
		})
	}
	bubble(t, "a misspelled next", "cursor", func(t *testing.T, a *api) {
		a.Next = "meta.nxt"
		a.add(numbers(0, 10)...)
		a.start().ExpectHeld("has a Link header with a next page, but pages: cursor")
	})
	bubble(t, "an offset that the API takes as a page number", "offset", func(t *testing.T, a *api) {
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"data":[%s],"total":4}`, map[string]string{"0": "1,2", "1": "3,4"}[r.FormValue("offset")])
		})
		a.start().ExpectHeld(`has a total of 4 at "total", but pages: offset finds no page after record 2`)
	})
	bubble(t, "beside nested records", "link", func(t *testing.T, a *api) {
		a.Records = "result.items"
		a.answer(body(`{"result":{"items":[1],"next_cursor":"x"}}`))
		a.start().ExpectHeld(`has a next page at "result.next_cursor"`)
	})
}

func TestOnePageIsACompleteList(t *testing.T) {
	for response, style := range map[string]string{
		`{"data":[1,2],"has_more":false,"next":null,"next_cursor":"","total":2}`: "link",
		`{"data":[1,2],"next_cursor":0,"links":{"next":{}}}`:                     "link",
		`{"data":[1,2],"cart":{"total":99}}`:                                     "link",
		`{"data":[1,2],"meta":{"next":null},"next_token":"for the next poll"}`:   "cursor",
		`{"data":[1,2],"meta":{"more":false},"total":99}`:                        "cursor with more",

		`{"data":[1,2],"after_cursor":"MTU","end_of_stream":true}`:                              "link",
		`{"data":[1,2],"done":true,"totalSize":2,"total_pages":1,"offset":0,"per_page":50}`:     "link",
		`{"data":[1,2],"prev_cursor":"a","csrf_token":"b","utc_offset":2,"next_update":"1999"}`: "link",
		`{"data":[1,2],"total_amount":99,"cursor":{"next":null}}`:                               "link",
		`{"data":[1,2],"ok":true,"error":null,"errors":[],"status":"ok","meta":{"errors":3}}`:   "link",
		`{"data":[1,2],"error":{"code":0,"message":""}}`:                                        "link",
	} {
		bubble(t, response, style, func(t *testing.T, a *api) {
			a.answer(body(response))
			a.visit("1", "2")
		})
	}
}

func TestPagingHeaders(t *testing.T) {
	for header, want := range map[[2]string]string{
		{"X-Total-Count", "25"}:           `has a total of 25 at "X-Total-Count"`,
		{"X-WP-Total", "25"}:              "has a total of 25",
		{"Content-Range", "items 0-1/25"}: "has a total of 25",
		{"X-Total-Pages", "3"}:            "has 3 pages",
		{"X-WP-TotalPages", "3"}:          "has 3 pages",
		{"X-Next-Page", "2"}:              `has a next page at "X-Next-Page"`,
		{"X-Has-More", "true"}:            "has true",
		{"X-Total-Count", "2"}:            "",
		{"X-Total-Pages", "1"}:            "",
		{"X-Next-Page", ""}:               "",
		{"X-RateLimit-Total", "5000"}:     "",
		{"X-Next-Cache-Tags", "a"}:        "",
		{"Content-Range", "bytes 0-4/5"}:  "",
	} {
		bubble(t, fmt.Sprint(header), "link", func(t *testing.T, a *api) {
			a.Records = ""
			a.answer(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(header[0], header[1])
				fmt.Fprint(w, "[1,2]")
			})
			if want != "" {
				r := a.start()
				r.ExpectHeld(want)
				r.Expect()
				r.Close()
				a.TrustPaging = true
			}
			a.visit("1", "2")
		})
	}
}
