package rest

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// With offsets or page numbers, a record that enters or leaves the list moves all later ones across the
// boundaries of pages. So after each such page, the one before it is requested again and compared.

const tailRecords = 32 // of the previous page that are compared

// tail is what a position at a numbered page remembers of the records just before it.
type tail struct {
	Page    string `json:"page,omitempty"`    // the request that returns them
	Count   int    `json:"count,omitempty"`   // records of that response that precede the position; 0 if there is no tail
	Records []byte `json:"records,omitempty"` // the hashes of the last of those
	Marks   uint32 `json:"marks,omitempty"`   // a hash of their watermarks
	ID      uint32 `json:"id,omitempty"`      // a hash of the option id, on which Records depend
}

// shift is how a page has moved since the one before it was read.
type shift struct {
	missed  []item // have moved to the previous page
	repeats int    // records at its start that have come from the previous page
	before  []item // the previous page as it is now; nil if it was not requested
}

var (
	errInserted = errors.New("shows that a record was inserted before the stream's position, but twgd polls only the last page; " +
		"add a second stream with watermark, or set trust_order if nothing is missing")
	errLostPlace = errors.New("lacks the records that were read last, so the list has shifted and records may be skipped; " +
		"on_expired: restart reads it again; set id if records have changing fields, or trust_order if nothing is missing")
)

// countsRecords reports whether the next request differs from this one by a page number or an offset.
func countsRecords(this, next url.Values, records int) bool {
	for name := range next {
		f := field{words: wordsOf(name)}
		to, err := strconv.Atoi(next.Get(name))
		if err != nil || !f.has(vocabulary("page p pageno pagenum pagenumber offset skip start from")) || f.has(vocabulary("per size limit id time")) {
			continue
		}
		from, _ := strconv.Atoi(this.Get(name))
		if step := to - from; step == 1 || step == records || !this.Has(name) && (step == 2 || step == records+1) {
			return true
		}
	}
	return false
}

// numbered reports whether the page after pg, which was requested at p with a query, is found by counting.
func (c *Config) numbered(p position, query url.Values, pg page) bool {
	next := url.Values{c.pageParam(): {pg.next}}
	switch {
	case c.counted(), c.LastRecord != "":
		return c.counted()
	case c.Pages == "link":
		_, text, _ := strings.Cut(pg.next, "?")
		next, _ = url.ParseQuery(text)
	case c.hasSlot(pageSlot): // the token has no name, so its values alone decide
		query, next = url.Values{}, url.Values{"page": {pg.next}}
		if this := c.pageValue(p); this != "" {
			query.Set("page", this)
		}
	}
	return countsRecords(query, next, len(pg.items))
}

func (c *Config) tailOf(request string, count int, items []item) tail {
	items = items[max(len(items)-tailRecords, 0):]
	var marks strings.Builder
	for _, it := range items {
		marks.WriteString(it.watermark + " ")
	}
	return tail{Page: request, Count: count, Records: shortHashes(items), Marks: shortHash(marks.String()), ID: shortHash(c.ID)}
}

// nextTail returns the tail after a page at p. following is the next request, if it differs from p's.
func (c *Config) nextTail(p position, pg page, following string, moves bool) tail {
	switch before := pg.shift.before; {
	case !moves && len(before) > 0:
		t := c.tailAt(p)
		return c.tailOf(t.Page, t.Count, before)
	case !moves:
		return p.Tail
	case !pg.numbered || len(pg.items) == 0 || c.TrustOrder || c.Delta.Field != "":
		return tail{}
	case c.Pages == "offset": // a short page is extended backward, so that a larger shift can be followed
		items := slices.Concat(before, pg.items)
		items = items[len(items)-max(len(before), len(pg.items)):]
		offset, _ := strconv.Atoi(following)
		return c.tailOf(offsetPage(offset-len(items)), len(items), items)
	}
	return c.tailOf(p.Page, len(pg.items), pg.items)
}

func offsetPage(offset int) string {
	if offset <= 0 {
		return ""
	}
	return strconv.Itoa(offset)
}

// tailAt returns p's tail. An offset without one, as in a cursor of version 1, gets one whose record is not known yet.
func (c *Config) tailAt(p position) tail {
	if offset, _ := strconv.Atoi(p.Page); p.Tail.Count == 0 && c.Pages == "offset" && offset > 0 {
		return tail{Page: offsetPage(offset - 1), Count: 1}
	}
	return p.Tail
}

// findShift compares a page at p, and the previous page as it is now, with what p remembers.
func (c *Config) findShift(p position, before, items []item) (shift, error) {
	t, s := p.Tail, shift{before: before}
	now := c.tailOf(t.Page, t.Count, before)
	if t.ID != now.ID || slices.Equal(t.Records, now.Records) {
		return s, nil
	}
	index := map[string]int{} // of each remembered record in the previous page
	for i, hash := range slices.Collect(slices.Chunk(t.Records, headHash)) {
		index[string(hash)] = t.Count - len(t.Records)/headHash + i
	}
	if c.followsEnd() {
		for i, m := range p.Seen {
			index[string(shortHashes([]item{{hash: m.hash}}))] = t.Count + i
		}
	}
	last, was, displaced := -1, 0, false // the last known record's index now and then
	for i := range before {
		if at, known := index[string(shortHashes(before[i:i+1]))]; known {
			last, was, displaced = i, at, displaced || at != i
		}
	}
	final := t.Records[max(len(t.Records)-headHash, 0):]
	s.repeats = 1 + slices.IndexFunc(items, func(it item) bool { return slices.Equal(shortHashes([]item{it}), final) })
	switch fromStart := t.Page == "" && t.Count <= tailRecords; {
	case c.followsEnd() && (s.repeats > 0 || last == t.Count-1 && was < last):
		return s, errInserted
	case s.repeats > 0:
	case !c.followsEnd() && c.ID == "" && !displaced && t.Marks == now.Marks: // other fields have changed
	case last < 0 && (c.followsEnd() || !fromStart):
		return s, errLostPlace
	default: // the list may have shifted between the two requests, so both can have a record
		s.missed, _ = unseen(before[last+1:], memoriesOf(items))
	}
	return s, nil
}

// checkShift requests the page before pg again, unless pg shows that nothing can be lost.
func (o *origin) checkShift(ctx context.Context, p position, pg page) (shift, error) {
	t := o.tailAt(p)
	inPlace := o.followsEnd() && len(p.Seen) > 0 && len(pg.items) > 0 && pg.items[0].hash == p.Seen[0].hash
	idle := !o.followsEnd() && len(pg.items) == 0 && pg.next == "" && p.High == p.Since
	if t.Count == 0 || o.TrustOrder || inPlace || idle {
		return shift{}, nil
	}
	previous, err := o.fetchPatiently(ctx, position{Page: t.Page, Since: p.Since})
	if err != nil {
		return shift{}, err
	}
	s, err := o.findShift(p, previous.items[:min(len(previous.items), t.Count)], pg.items)
	if err == nil {
		return s, nil
	}
	if len(previous.items)+len(pg.items) == 0 { // an empty list hides nothing
		if first, err := o.fetchPatiently(ctx, position{Since: p.Since}); err != nil || len(first.items) == 0 {
			return shift{}, err
		}
	}
	return shift{}, o.invalid(err)
}

// checkOverflow fails if new records have pushed stored ones from the last page to a later one. s leaves that page.
func (r *reader) checkOverflow(ctx context.Context, pg page, s step) error {
	_, gone := unseen(pg.items, r.at.Seen)
	if len(gone) == 0 || r.at.Restarted || !slices.Contains(gone, r.at.Seen[len(r.at.Seen)-1]) {
		return nil
	}
	enough := errors.New("no further page is needed")
	err := r.walk(ctx, s.next, false, func(_ position, later page, _ step) error {
		switch _, rest := unseen(later.items, gone); {
		case len(rest) < len(gone) && r.at.Page == "":
			return r.invalid(errNewestFirst)
		case len(rest) < len(gone):
			return r.invalid(errInserted)
		case r.at.Page != "": // checkHead finds larger insertions
			return enough
		}
		return nil
	})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}
