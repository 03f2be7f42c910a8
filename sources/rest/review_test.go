package rest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
)

// review returns the values that raw should have at a cursor, and the remarks.
func (a *api) review(cursor string) (values []string, remarks string, err error) {
	o := a.origin(a.t)
	defer o.Close()
	remark := func(text string) { remarks += text }
	err = o.review(a.t.Context(), sources.Review{Logs: []sources.StoredLog{{Partition: sources.Partition{Topic: o.topic}, Cursor: cursor}},
		Note: remark, Unchecked: remark, Found: func(o *sources.Original) error {
			values = append(values, string(o.Value))
			return nil
		}})
	return values, remarks, err
}

func (a *api) expectReview(cursor string, want ...string) (remarks string) {
	a.t.Helper()
	got, remarks, err := a.review(cursor)
	if err != nil || !slices.Equal(got, want) {
		a.t.Fatalf("got %.30v, %v; want %.30v", got, err, want)
	}
	return remarks
}

func TestReviewOmitsLaterRecords(t *testing.T) {
	for style := range styles {
		bubble(t, style, style, func(t *testing.T, a *api) {
			a.add(numbers(0, 17)...)
			cursor := a.visit(numbers(0, 17)...)
			a.expectReview(cursor, numbers(0, 17)...)
			a.add(numbers(17, 30)...)
			if remarks := a.expectReview(cursor, numbers(0, 17)...); !strings.HasPrefix(remarks, "13 records") {
				t.Errorf("remarks %q", remarks)
			}
			a.visit(numbers(17, 30)...)
		})
	}
	bubble(t, "after a delta link", "link", func(t *testing.T, a *api) {
		a.answer(a.graph())
		a.Delta.Field = "/@odata.deltaLink"
		a.add(numbers(0, 12)...)
		cursor := a.visit(numbers(0, 12)...)
		a.add(numbers(12, 20)...)
		a.expectReview(cursor, numbers(0, 12)...)
	})
	bubble(t, "that arrive during a long review", "link", func(t *testing.T, a *api) {
		large := func(n int) string { return fmt.Sprintf(`"%d"`, n) + strings.Repeat(" ", reviewBytes/2) }
		a.MaxResponse, a.size = reviewBytes, 1
		a.add(large(0), large(1), `"2"`)
		r := a.start()
		r.Expect(`"0"`, `"1"`, `"2"`)
		r.Close()
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			a.serveList(w, r)
			if n := len(a.list()); n < 8 {
				a.add(fmt.Sprint(n))
			}
		})
		a.expectReview(r.Cursor(), `"0"`, `"1"`, `"2"`)
	})
	bubble(t, "and updates, also within the overlap", "watermark, link", func(t *testing.T, a *api) {
		a.Watermark.Field, a.Watermark.Overlap = "at", config.Duration(5*time.Second)
		first := slices.Concat(stamped(0, 9, 1), stamped(9, 10, 10))
		a.add(first...)
		cursor := a.visit(first...)
		a.edit(func() { a.records[0] = stamped(0, 1, 11)[0] })
		a.add(stamped(10, 11, 7)...)
		a.expectReview(cursor, first[1:]...)
	})
}

func TestReviewFindsSkippedRecords(t *testing.T) {
	bubble(t, "below the watermark", "watermark, link", func(t *testing.T, a *api) {
		a.add(numbers(1, 10)...)
		a.visit(numbers(1, 10)...)
		a.add("0")
		a.expectReview(a.visit(), a.list()...)
	})
	for name, serve := range map[string]func(*api) http.HandlerFunc{
		"at the start of the list": func(a *api) http.HandlerFunc { return a.slack(reversed) },
		"after a snapshot":         func(a *api) http.HandlerFunc { return a.salesforce("totalSize", false) },
	} {
		bubble(t, name, "link", func(t *testing.T, a *api) {
			a.answer(serve(a))
			a.TrustOrder = true
			a.add(numbers(10, 22)...)
			r := a.start()
			r.For(time.Second)
			r.Close()
			a.add(numbers(22, 25)...)
			got, _, err := a.review(a.visit())
			if slices.Sort(got); err != nil || !slices.Equal(got, numbers(10, 25)) {
				t.Fatal(got, err)
			}
		})
	}
}

func TestReviewDoesNotPassWithoutReading(t *testing.T) {
	bubble(t, "", "link", func(t *testing.T, a *api) {
		if remarks := a.expectReview(""); !strings.Contains(remarks, "no position") {
			t.Errorf("remarks %q", remarks)
		}
		a.add("1")
		cursor := a.visit("1")
		o, stop := a.origin(t), errors.New("stop")
		defer o.Close()
		if err := o.review(t.Context(), sources.Review{Logs: []sources.StoredLog{{Partition: sources.Partition{Topic: o.topic}, Cursor: cursor}},
			Found: func(*sources.Original) error { return stop }}); !errors.Is(err, stop) {
			t.Errorf("got %v", err)
		}
		a.answer(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
		if _, _, err := a.review(cursor); !strings.Contains(fmt.Sprint(err), "HTTP 502") {
			t.Errorf("got %v", err)
		}
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Link", fmt.Sprintf("<?%sx>; rel=next", r.URL.RawQuery))
			fmt.Fprint(w, `{"data":[]}`)
		})
		if _, _, err := a.review(cursor); !strings.Contains(fmt.Sprint(err), "100 empty pages") {
			t.Errorf("got %v", err)
		}
	})
}

func TestReviewNamesPageAndPosition(t *testing.T) {
	for _, style := range []string{"link", "watermark, link"} {
		bubble(t, style, style, func(t *testing.T, a *api) {
			a.add(numbers(0, 17)...)
			cursor, places := a.visit(a.list()...), map[string]string{}
			o := a.origin(t)
			defer o.Close()
			err := o.review(t.Context(), sources.Review{Logs: []sources.StoredLog{{Partition: sources.Partition{Topic: o.topic}, Cursor: cursor}},
				Found: func(o *sources.Original) error {
					places[string(o.Value)] = o.Place
					return nil
				}})
			if err != nil || places["0"] != "number 1 on page 1 of the list" || places["15"] != "number 2 on page 3 of the list" {
				t.Fatal(places, err)
			}
		})
	}
}
