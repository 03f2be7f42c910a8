package rest

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// numberedPages serves the records since a watermark in an order, with page numbers in a Link header.
func (a *api) numberedPages(order func([]string) []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		records := slices.DeleteFunc(order(a.list()), func(record string) bool {
			_, at, _ := strings.Cut(record, `"at":"`)
			return at < query.Get("since")
		})
		n, _ := strconv.Atoi(cmp.Or(query.Get("page"), "1"))
		array, next := cut(records, 5*(n-1))
		if query.Set("page", fmt.Sprint(n+1)); next > 0 {
			w.Header().Set("Link", fmt.Sprintf(`<?%s>; rel="next"`, query.Encode()))
		}
		fmt.Fprintf(w, `{"data":%s}`, array)
	}
}

func (a *api) remove(from, to int) { a.edit(func() { a.records = slices.Delete(a.records, from, to) }) }

// numberedStyles runs a test with offsets and with page numbers, five records in a page.
func numberedStyles(t *testing.T, name string, f func(*testing.T, *api)) {
	bubble(t, name+"/offsets", "offset", func(t *testing.T, a *api) { a.size = 5; f(t, a) })
	bubble(t, name+"/page numbers", "link", func(t *testing.T, a *api) { a.answer(a.numberedPages(slices.Clone)); f(t, a) })
}

func TestShiftBetweenPolls(t *testing.T) {
	for deleted := 1; deleted < 5; deleted++ {
		numberedStyles(t, fmt.Sprint(deleted, " deleted"), func(t *testing.T, a *api) {
			a.add(numbers(0, 17)...)
			cursor := a.visit(numbers(0, 17)...)
			a.remove(6, 6+deleted)
			stored := a.list()
			a.add("17")
			a.expectReview(cursor, stored...)
			a.visit("17")
			for n := 18; n < 30; n++ {
				a.add(fmt.Sprint(n))
				a.visit(fmt.Sprint(n))
			}
		})
	}
	numberedStyles(t, "by more than a page", func(t *testing.T, a *api) {
		a.add(numbers(0, 27)...)
		a.visit(numbers(0, 27)...)
		a.remove(6, 18)
		a.add("27")
		r := a.start()
		r.ExpectHeld("on_expired: restart")
		r.Expect()
		r.Close()
		a.OnExpired = "restart"
		a.visit(a.list()...)
	})
	numberedStyles(t, "by an insertion", func(t *testing.T, a *api) {
		a.add(numbers(0, 17)...)
		a.visit(numbers(0, 17)...)
		a.edit(func() { a.records = slices.Insert(a.records, 8, "-1") })
		r := a.start()
		r.ExpectHeld("a record was inserted")
		r.Expect()
	})
	bubble(t, "after a cursor of version 1", "offset", func(t *testing.T, a *api) {
		a.add(numbers(0, 17)...)
		got, err := a.resume(`{"page":"17"}`, func() { a.remove(9, 10); a.add("17") })
		if len(got) > 0 || !strings.Contains(fmt.Sprint(err), "the list has shifted") {
			t.Fatal(got, err)
		}
	})
}

// beforeRequest calls change once, before the request with a number.
func (a *api) beforeRequest(n int, change func()) {
	serve := a.override
	if serve == nil {
		serve = a.serveList
	}
	a.answer(func(w http.ResponseWriter, r *http.Request) {
		if n--; n == 0 {
			change()
		}
		serve(w, r)
	})
}

// expectOnce expects each of the list's records once, and no others than those of also, in any order.
func (a *api) expectOnce(also string) {
	a.t.Helper()
	r := a.start()
	r.For(10 * time.Second)
	got, want := slices.Sorted(slices.Values(r.Values[r.Partition])), slices.Sorted(slices.Values(a.list()))
	if i := slices.Index(got, also); i >= 0 {
		got = slices.Delete(got, i, i+1)
	}
	if !slices.Equal(got, want) || len(r.Held) > 0 {
		a.t.Fatalf("got %v, %v; want %v", got, r.Held, want)
	}
}

func TestShiftDuringAPoll(t *testing.T) {
	for request := 2; request < 8; request++ {
		numberedStyles(t, fmt.Sprint("deletion before request ", request), func(t *testing.T, a *api) {
			a.add(numbers(0, 17)...)
			a.beforeRequest(request, func() { a.remove(2, 3) })
			a.expectOnce("2")
		})
		update := func(t *testing.T, a *api) {
			a.Watermark, a.ID = WatermarkConfig{Field: "at", Param: "since"}, "id"
			for id := range 17 {
				a.add(fmt.Sprintf(`{"id":%d,"at":"1999-01-01T00:00:%02dZ"}`, id, id))
			}
			a.beforeRequest(request, func() {
				a.remove(2, 3)
				a.add(fmt.Sprintf(`{"id":2,"at":%q}`, time.Now().UTC().Format(time.RFC3339)))
			})
			a.expectOnce(a.list()[2])
		}
		numberedStyles(t, fmt.Sprint("update before request ", request), update)
		bubble(t, fmt.Sprint("newest first, update before request ", request), "link", func(t *testing.T, a *api) {
			a.answer(a.numberedPages(reversed))
			update(t, a)
		})
	}
	bubble(t, "changing fields are not a shift", "watermark, link", func(t *testing.T, a *api) {
		a.Watermark.Field = "at"
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			a.edit(func() {
				a.records = nil
				for id := range 10 {
					a.records = append(a.records, fmt.Sprintf(`{"at":%d,"views":%d}`, 10-id, len(a.requests)))
				}
			})
			a.serveList(w, r)
		})
		r := a.start()
		if r.For(time.Second / 2); r.Total() != 10 || len(r.Held) > 0 {
			t.Fatal(r.Values, r.Held)
		}
	})
}

func TestNewestFirstBlocksWhenItOutgrowsAPage(t *testing.T) {
	for name, serve := range map[string]func(*api) http.HandlerFunc{
		"cursor":       func(a *api) http.HandlerFunc { return a.slack(reversed) },
		"page numbers": (*api).github,
	} {
		for _, size := range [][2]int{{5, 6}, {3, 6}, {3, 20}} {
			bubble(t, fmt.Sprint(name, size), "link", func(t *testing.T, a *api) {
				a.answer(serve(a))
				a.add(numbers(0, size[0])...)
				a.visit(reversed(a.list())...)
				a.add(numbers(size[0], size[1])...)
				r := a.start()
				r.ExpectHeld("has new records on the first page")
				r.Expect()
			})
		}
	}
	bubble(t, "unlike a list whose records were replaced", "link", func(t *testing.T, a *api) {
		a.add(numbers(0, 3)...)
		a.visit(numbers(0, 3)...)
		a.edit(func() { a.records = numbers(3, 20) })
		a.visit(numbers(3, 20)...)
	})
}
