package rest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/keyfield"
)

// Limits of a review's memory.
const (
	reviewBytes = 8 << 20   // of records that wait to be compared with the unread ones
	maxUnread   = 1_000_000 // records after the stream's position
)

// Review implements sources.Reviewable. It reads the list from its first page, without a watermark.
func (c *Config) Review(ctx context.Context, r sources.Review) error {
	o, err := newOrigin(c, sources.Deps{Stream: r.Stream, Log: r.Log, Store: r.Store})
	if err != nil {
		return err
	}
	defer o.Close()
	return o.review(ctx, r)
}

func (o *origin) review(ctx context.Context, r sources.Review) error {
	i := slices.IndexFunc(r.Logs, func(l sources.StoredLog) bool { return l.Partition.Topic == o.topic && l.Cursor != "" })
	if i < 0 {
		r.Unchecked("the list at " + o.client.URL.Host + ": raw has no position in it")
		return nil
	}
	ledger := o.newLedger()
	at, err := ledger.load(ctx, r.Logs[i].Cursor)
	if err != nil {
		return err
	}
	v := review{origin: o, found: r.Found, at: at, unread: map[uint64]int{}}
	if o.Watermark.Field != "" {
		err = v.belowWatermark(ctx)
	} else {
		err = v.beforePosition(ctx)
	}
	if v.later > 0 {
		r.Note(fmt.Sprintf("%d records of the API are after the stream's position, and were not compared", v.later))
	}
	return err
}

// review selects the records of the list that the stream will not store in a later poll. Raw should have those.
type review struct {
	*origin
	found func(*sources.Original) error
	at    position // the stream's

	unread map[uint64]int // the records that a poll would store, by hash
	queued int            // their number
	pages  int            // of the list so far
	later  int            // records of those that were left out
}

// listed is a record with its place in the list. Both numbers start at 1.
type listed struct {
	item
	page, number int
}

// list calls f with each page of the list. It fails at the end if the last page may be an error.
func (v *review) list(ctx context.Context, f func(position, []listed, page, step) error) error {
	return v.walk(ctx, position{}, false, func(p position, pg page, s step) error {
		v.pages++
		records := make([]listed, len(pg.items))
		for i, it := range pg.items {
			records[i] = listed{it, v.pages, i + 1}
		}
		err := f(p, records, pg, s)
		if err == nil && pg.doubtful && pg.shape&^p.Shape != 0 {
			err = v.invalid(fmt.Errorf("for page %d has no records, and a field that the previous page lacks, so it may be an error; "+
				"if the API ends its list that way, set ignore_errors", v.pages))
		}
		return err
	})
}

// report passes on the next record of the list, if raw should have it.
func (v *review) report(it listed, expected bool) error {
	if !expected {
		v.later++
		return nil
	}
	original := sources.Original{Record: sources.Record{Key: keyfield.Of(it.value, v.Key), Value: it.value},
		Place: fmt.Sprintf("number %d on page %d of the list", it.number, it.page),
		// A change during the review can shift pages and repeat a record. Only a record without an identity may really occur twice.
		MayRepeat: v.ID != "" || v.Watermark.Field != ""}
	if m := parseMark(it.watermark); m.layout != "" {
		original.Arrived = time.UnixMicro(int64(m.value * 1e6))
	}
	return v.found(&original)
}

// belowWatermark reports the records that polls no longer request, and those that the position remembers.
func (v *review) belowWatermark(ctx context.Context) error {
	floor, numeric := v.Watermark.floor(v.at.Since), parseMark(v.at.Since).layout == ""
	stored := map[uint64]bool{}
	for _, m := range slices.Concat(v.at.Seen, v.at.Ties) {
		stored[m.hash] = true
	}
	return v.list(ctx, func(p position, records []listed, _ page, _ step) error {
		repeated := map[uint64]bool{} // pages: watermark starts each page with the ties of the previous one
		for _, m := range p.Seen {
			repeated[m.hash] = true
		}
		for _, it := range records {
			if repeated[it.hash] {
				continue
			}
			m := parseMark(it.watermark)
			if err := v.report(it, stored[it.hash] || m.valid && (m.layout == "") == numeric && m.value < floor); err != nil {
				return err
			}
		}
		return nil
	})
}

// beforePosition reports the list, except for what a poll from the stream's position returns. That poll
// is continued after each part of the list, so that it includes every record that has arrived meanwhile.
func (v *review) beforePosition(ctx context.Context) error {
	var items []listed
	var size int
	return v.list(ctx, func(_ position, records []listed, pg page, s step) error {
		if items, size = append(items, records...), size+pg.size; size < reviewBytes && !s.end {
			return nil
		}
		if err := v.poll(ctx); err != nil {
			return err
		}
		for _, it := range items {
			unread := v.unread[it.hash] > 0
			if unread {
				v.unread[it.hash]--
			}
			if err := v.report(it, !unread); err != nil {
				return err
			}
		}
		items, size = nil, 0
		return nil
	})
}

// poll notes the records that the stream would store next, and moves the review's copy of its position past them.
func (v *review) poll(ctx context.Context) error {
	return v.walk(ctx, v.at, true, func(_ position, _ page, s step) error {
		for _, it := range s.fresh {
			v.unread[it.hash]++
		}
		if v.at, v.queued = s.next, v.queued+len(s.fresh); v.queued > maxUnread {
			return errTooFarBehind
		}
		return nil
	})
}

var errTooFarBehind = errors.New("the stream has more than a million records left to read; audit it again when it has caught up")
