package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// These tests use the response shapes of public APIs, with five records in a page.

func (a *api) list() (records []string) {
	a.edit(func() { records = slices.Clone(a.records) })
	return records
}

func reversed(records []string) []string {
	records = slices.Clone(records)
	slices.Reverse(records)
	return records
}

// cut returns the page that starts at an index, and the index of the next page, or 0.
func cut(records []string, from int) (array string, next int) {
	from = min(from, len(records))
	if next = from + 5; next >= len(records) {
		return "[" + strings.Join(records[from:], ",") + "]", 0
	}
	return "[" + strings.Join(records[from:next], ",") + "]", next
}

// slack pages by a cursor that names the next record.
func (a *api) slack(order func([]string) []string) http.HandlerFunc {
	a.Records, a.Pages, a.Next = "messages", "cursor", "response_metadata.next_cursor"
	return func(w http.ResponseWriter, r *http.Request) {
		records, cursor := order(a.list()), ""
		array, next := cut(records, max(slices.Index(records, strings.TrimPrefix(r.FormValue("cursor"), "ts:")), 0))
		if next > 0 {
			cursor = "ts:" + records[next]
		}
		fmt.Fprintf(w, `{"ok":true,"messages":%s,"has_more":%t,"response_metadata":{"next_cursor":%q}}`, array, next > 0, cursor)
	}
}

// github lists the newest records first, with page numbers in a Link header.
func (a *api) github() http.HandlerFunc {
	a.Records = ""
	return func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(cmp.Or(r.FormValue("page"), "1"))
		array, next := cut(reversed(a.list()), 5*(n-1))
		if next > 0 {
			w.Header().Set("Link", fmt.Sprintf(`<?page=%d>; rel="next"`, n+1))
		}
		fmt.Fprint(w, array)
	}
}

// salesforce gives each query a new locator, which is a snapshot unless live is set.
func (a *api) salesforce(total string, live bool) http.HandlerFunc {
	a.Records, a.Next = "records", "nextRecordsUrl"
	var snapshots [][]string
	return func(w http.ResponseWriter, r *http.Request) {
		var locator, from int
		records := a.list()
		a.edit(func() {
			if _, err := fmt.Sscanf(r.URL.Path, "/query/%d-%d", &locator, &from); err != nil {
				locator, snapshots = len(snapshots), append(snapshots, records)
			} else if !live {
				records = snapshots[locator]
			}
		})
		array, next := cut(records, from)
		if fmt.Fprintf(w, `{%q:%d,"done":%t,`, total, len(records), next == 0); next > 0 {
			fmt.Fprintf(w, `"nextRecordsUrl":"/query/%d-%d",`, locator, next)
		}
		fmt.Fprintf(w, `"records":%s}`, array)
	}
}

// graph ends each round with a delta link.
func (a *api) graph() http.HandlerFunc {
	a.Records, a.Next = "value", "/@odata.nextLink"
	return func(w http.ResponseWriter, r *http.Request) {
		records := a.list()
		from, _ := strconv.Atoi(r.FormValue("$deltatoken"))
		end := len(records)
		fmt.Sscanf(r.FormValue("$skiptoken"), "%d-%d", &from, &end)
		if array, next := cut(records[:end], from); next > 0 {
			fmt.Fprintf(w, `{"@odata.nextLink":"?$skiptoken=%d-%d","value":%s}`, next, end, array)
		} else {
			fmt.Fprintf(w, `{"@odata.deltaLink":"?$deltatoken=%d","value":%s}`, end, array)
		}
	}
}

// calendar ends each round with a sync token, which has its own parameter.
func (a *api) calendar() http.HandlerFunc {
	a.Records, a.Pages, a.Next, a.Param = "items", "cursor", "nextPageToken", "pageToken"
	return func(w http.ResponseWriter, r *http.Request) {
		records := a.list()
		since, _ := strconv.Atoi(r.FormValue("syncToken"))
		from, _ := strconv.Atoi(r.FormValue("pageToken"))
		if array, next := cut(records[since:], from); next > 0 {
			fmt.Fprintf(w, `{"nextPageToken":"%d","items":%s}`, next, array)
		} else {
			fmt.Fprintf(w, `{"nextSyncToken":"%d","items":%s}`, len(records), array)
		}
	}
}

func TestListThatDoesNotGrowAtItsEndBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		api   func(*api) http.HandlerFunc
		order func([]string) []string
		added int
		want  string
	}{
		"newest first, by cursor":    {func(a *api) http.HandlerFunc { return a.slack(reversed) }, reversed, 3, "has new records on the first page"},
		"newest first, by number":    {(*api).github, reversed, 3, "has new records on the first page"},
		"newest first, a whole page": {(*api).github, reversed, 9, "has only new or changed records on the first page"},
		"a snapshot": {func(a *api) http.HandlerFunc { return a.salesforce("totalSize", false) }, slices.Clone[[]string], 3,
			"the list has 15 records, but its pages end after 12"},
		"a snapshot without a total": {func(a *api) http.HandlerFunc { return a.salesforce("other", false) }, slices.Clone[[]string], 3,
			"the list has 15 records, but its pages end after 12"},
	} {
		bubble(t, name, "link", func(t *testing.T, a *api) {
			a.answer(c.api(a))
			a.add(numbers(0, 12)...)
			a.visit(c.order(numbers(0, 12))...)
			a.add(numbers(12, 12+c.added)...)
			r := a.start()
			if reason := r.ExpectHeld(c.want); !strings.Contains(reason, "watermark") {
				t.Errorf("no option in %q", reason)
			}
			r.For(time.Minute)
			r.ExpectHeld(c.want)
			r.Expect()
		})
	}
}

func TestListThatGrowsAtItsEndIsFollowed(t *testing.T) {
	for _, total := range []string{"totalSize", "other"} {
		bubble(t, "with new tokens in each response, and "+total, "link", func(t *testing.T, a *api) {
			a.answer(a.salesforce(total, true))
			a.add(numbers(0, 12)...)
			a.visit(numbers(0, 12)...)
			a.add(numbers(12, 22)...)
			a.visit(numbers(12, 22)...)
		})
	}
	bubble(t, "between the requests for the last and the first page", "link", func(t *testing.T, a *api) {
		serve := a.salesforce("totalSize", true)
		a.add(numbers(0, 12)...)
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			if n := len(a.list()); r.URL.Path == "/orders" && n < 16 {
				a.add(fmt.Sprint(n))
			}
			serve(w, r)
		})
		a.visit(numbers(0, 16)...)
	})
	bubble(t, "while its oldest records expire", "link", func(t *testing.T, a *api) {
		a.answer(a.slack(slices.Clone))
		a.add(numbers(0, 12)...)
		a.visit(numbers(0, 12)...)
		for n := 12; n < 21; n += 3 {
			a.edit(func() { a.records = append(a.records[3:], numbers(n, n+3)...) })
			a.visit(numbers(n, n+3)...)
		}
	})
	bubble(t, "with a quota of one request", "link", func(t *testing.T, a *api) {
		serve, free := a.slack(slices.Clone), time.Now()
		a.add(numbers(0, 12)...)
		a.answer(func(w http.ResponseWriter, r *http.Request) {
			if time.Now().Before(free) {
				w.Header().Set("Retry-After", "2")
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			a.edit(func() { free = time.Now().Add(2 * time.Second) })
			serve(w, r)
		})
		a.start().Expect(numbers(0, 12)...)
	})
}

func TestChangedFirstPage(t *testing.T) {
	bubble(t, "blocks until id is set", "link", func(t *testing.T, a *api) {
		a.add(stamped(0, 14, 1)...)
		a.size = 13
		a.visit(stamped(0, 14, 1)...)
		a.edit(func() { a.records[2] = stamped(2, 3, 2)[0] })
		r := a.start()
		r.ExpectHeld("set id to ignore them")
		r.Close()
		a.ID = "id"
		a.visit(stamped(13, 14, 1)...) // the last page's records have new identities
		a.edit(func() { a.records[3] = stamped(3, 4, 2)[0] })
		a.visit()
	})
	bubble(t, "a deletion shifts offsets", "offset", func(t *testing.T, a *api) {
		a.add(numbers(0, 10)...)
		a.visit(numbers(0, 10)...)
		a.edit(func() { a.records = numbers(1, 12) })
		a.visit("10", "11")
	})
}

func TestDelta(t *testing.T) {
	for name, c := range map[string]struct {
		api   func(*api) http.HandlerFunc
		delta DeltaConfig
	}{
		"@odata.deltaLink": {(*api).graph, DeltaConfig{Field: "/@odata.deltaLink"}},
		"nextSyncToken":    {(*api).calendar, DeltaConfig{Field: "nextSyncToken", Param: "syncToken"}},
	} {
		bubble(t, name, "link", func(t *testing.T, a *api) {
			a.answer(c.api(a))
			a.add(numbers(0, 12)...)
			r := a.start()
			r.ExpectHeld(fmt.Sprintf("at %q, so new records will not appear on it; set delta.field", name))
			r.Expect(numbers(0, 10)...)
			r.Close()
			a.Delta = DeltaConfig{Field: "misspelled"}
			r = a.start()
			r.ExpectHeld("check delta.field")
			r.Close()
			a.Delta = c.delta
			a.visit("10", "11")
			a.add(numbers(12, 15)...)
			a.visit(numbers(12, 15)...)
			a.add(numbers(15, 27)...)
			a.visit(numbers(15, 27)...)
		})
	}
}

func TestUpdatesDuringAPollAreStored(t *testing.T) {
	for name, stamp := range map[string]func() string{
		"timestamps":     func() string { return time.Now().Format(`"` + time.RFC3339 + `"`) },
		"without a zone": func() string { return time.Now().UTC().Add(-8 * time.Hour).Format(`"` + time.DateTime + `"`) },
		"numbers":        func() string { return fmt.Sprint(time.Now().Unix() % 1000) },
	} {
		bubble(t, name, "watermark, link", func(t *testing.T, a *api) {
			a.Watermark.Field, a.ID, a.size = "at", "id", 5
			record := func(id int) string {
				time.Sleep(time.Second)
				return fmt.Sprintf(`{"id":%d,"at":%s}`, id, stamp())
			}
			for id := range 12 {
				a.add(record(id))
			}
			want := a.list()
			a.answer(func(w http.ResponseWriter, r *http.Request) {
				if r.FormValue("offset") == "5" {
					a.answer(nil)
					first, second := record(1), record(7)
					a.edit(func() { a.records[1], a.records[7] = first, second })
				}
				a.serveList(w, r)
			})
			r := a.start()
			r.For(time.Minute)
			want = append(slices.Delete(want, 7, 8), a.list()[1], a.list()[7])
			if got := slices.Sorted(slices.Values(r.Values[r.Partition])); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Fatalf("got %v, want %v", got, want)
			}
		})
	}
}

func TestTimestampAheadOfTheAPIsClockHidesNothing(t *testing.T) {
	bubble(t, "", "watermark, link", func(t *testing.T, a *api) {
		a.Watermark.Field = "at"
		for _, ahead := range []time.Duration{0, time.Hour, 0} {
			record := fmt.Sprintf(`{"at":%q}`, time.Now().Add(ahead).Format(time.RFC3339))
			a.add(record)
			a.visit(record)
		}
		time.Sleep(2 * time.Hour)
		a.visit()
	})
}

func TestFailureWithStatus200IsRetried(t *testing.T) {
	for response, field := range map[string]string{
		`{"data":null,"errors":[{"message":"timeout"}]}`: "errors",
		`{"ok":false}`:                 "ok",
		`{"success":false,"data":[]}`:  "success",
		`{"error":"busy","data":[-1]}`: "error",
		`{"status":"ERROR"}`:           "status",
	} {
		bubble(t, response, "watermark, link", func(t *testing.T, a *api) {
			a.OmitsEmpty, a.size = true, 3
			a.add(reversed(numbers(0, 6))...)
			a.answer(func(w http.ResponseWriter, r *http.Request) {
				if r.FormValue("offset") == "" {
					a.serveList(w, r)
					return
				}
				a.answer(nil)
				fmt.Fprint(w, response)
			})
			r := a.start()
			r.ExpectHeld(fmt.Sprintf("reports a failure at %q", field))
			r.Expect(reversed(numbers(0, 6))...)
		})
	}
	bubble(t, "a list of errors", "link", func(t *testing.T, a *api) {
		a.Records = "errors"
		a.answer(body(`{"errors":[1]}`))
		a.visit("1")
	})
	bubble(t, "ignore_errors", "link", func(t *testing.T, a *api) {
		a.IgnoreErrors = true
		a.answer(body(`{"data":[1],"errors":["deprecated"]}`))
		a.visit("1")
	})
}

func TestExhaustedQuotaWaitsForTheReset(t *testing.T) {
	bubble(t, "", "link", func(t *testing.T, a *api) {
		a.add("1")
		a.answer(func(w http.ResponseWriter, _ *http.Request) {
			a.answer(nil)
			w.Header().Set("X-RateLimit-Remaining", "0")
			w.Header().Set("X-RateLimit-Reset", fmt.Sprint(time.Now().Unix()+90))
			w.WriteHeader(http.StatusForbidden)
		})
		r := a.start()
		r.ExpectHeld("HTTP 403 Forbidden; retrying after 1m30s")
		r.Expect("1")
		if r.Close(); a.requests[1].Sub(a.requests[0]) != 90*time.Second {
			t.Fatalf("requests at %v", a.requests)
		}
	})
}

// resume reads from a position of version 1 until the end, and returns the values and the last error.
func (a *api) resume(at string, between func()) (values []string, err error) {
	o := a.origin(a.t)
	defer o.Close()
	cursor, _ := json.Marshal(cursor{Version: 1, List: o.newLedger().list, Pages: a.Pages, Position: json.RawMessage(at)})
	r, err := o.Open(a.t.Context(), driver.Log{}, driver.Start{Cursor: string(cursor)})
	for ends := 0; err == nil && ends < 2; {
		var piece driver.Piece
		piece, err = r.Read(a.t.Context())
		for _, record := range piece.Records {
			values = append(values, string(record.Value))
		}
		if piece.End {
			if ends++; ends == 1 {
				between()
			}
		}
	}
	return values, err
}

func TestCursorOfVersion1Continues(t *testing.T) {
	bubble(t, "oldest first", "link", func(t *testing.T, a *api) {
		a.answer(a.salesforce("totalSize", true))
		a.add(numbers(0, 17)...)
		if got, err := a.resume(`{"page":"/query/0-10?"}`, func() { a.add("17") }); err != nil || !slices.Equal(got, numbers(10, 18)) {
			t.Fatal(got, err)
		}
	})
	bubble(t, "newest first", "link", func(t *testing.T, a *api) {
		a.answer(a.github())
		a.add(numbers(0, 12)...)
		got, err := a.resume(`{"page":"/{}?page=3"}`, func() { a.add("12") })
		if !slices.Equal(got, []string{"1", "0"}) || !strings.Contains(fmt.Sprint(err), "has new records on the first page") {
			t.Fatal(got, err)
		}
	})
	bubble(t, "within a pass with a watermark", "watermark, link", func(t *testing.T, a *api) {
		a.add(numbers(0, 20)...)
		ties, _ := json.Marshal(memories{{a.hash("6"), 6}})
		got, err := a.resume(`{"page":"/{}?offset=7","high":"6","ties":`+string(ties)+`}`, func() { a.add("20") })
		if err != nil || !slices.Equal(got, numbers(7, 21)) {
			t.Fatal(got, err)
		}
	})
}

func (a *api) hash(record string) uint64 {
	items, _ := parseItems([]byte("["+record+"]"), a.paths(nil))
	return items[0].hash
}

func TestGuaranteeNamesItsCondition(t *testing.T) {
	for want, c := range map[string]*Config{
		"exactly once if the list grows only at its end, and no deletion shifts the pages:":                    {},
		"exactly once if no record appears below the watermark:":                                               {Pages: "watermark", Watermark: WatermarkConfig{Field: "at"}},
		"exactly once if no record appears below the watermark, and no change during a poll shifts the pages:": {Watermark: WatermarkConfig{Field: "at"}},
	} {
		if got := sources.Describe(c).Guarantee(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
