package rest

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A stream without a watermark or a delta link polls only the last page. This file checks that the list
// grows there, by requesting the first page again.

const (
	headRecords = 64 // of the first page that are compared
	headHash    = 4  // bytes for each
	uncounted   = -1
)

// head is what a position after the first page remembers of the list before it.
type head struct {
	Records []byte `json:"records,omitempty"` // the hashes of the first records
	ID      uint32 `json:"id,omitempty"`      // a hash of the option id, on which those depend
	Next    uint32 `json:"next,omitempty"`    // a hash of the link or token that led to the second page
	Before  int    `json:"before,omitempty"`  // the number of records before the position's page, or uncounted
	Ended   bool   `json:"ended,omitempty"`   // the previous request reached the end
	Grows   bool   `json:"grows,omitempty"`   // records have appeared after an end
}

func shortHash(text string) uint32 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint32(sum[:])
}

func shortHashes(items []item) (hashes []byte) {
	for _, it := range items {
		hashes = binary.BigEndian.AppendUint32(hashes, uint32(it.hash>>32))
	}
	return hashes
}

func (c *Config) headOf(first page) head {
	return head{Records: shortHashes(first.items[:min(len(first.items), headRecords)]), ID: shortHash(c.ID), Next: shortHash(first.next)}
}

// nextHead returns the head after a step from p. moves says whether the step leaves p's page.
func (c *Config) nextHead(p position, pg page, s step, moves bool) head {
	h := p.Head
	if p.Page == "" {
		h = c.headOf(pg)
	}
	if moves && h.Before != uncounted {
		h.Before += len(pg.items)
	}
	h.Ended, h.Grows = s.end, h.Grows || h.Ended && len(s.fresh) > 0
	return h
}

// followsEnd reports whether new records are expected on the last page.
func (c *Config) followsEnd() bool { return c.Watermark.Field == "" && c.Delta.Field == "" }

const trust = ", or set trust_order if nothing is missing"

var errNewestFirst = errors.New("has new records on the first page, but twgd polls only the last one; " +
	"add a second stream with watermark, or one whose url asks for the oldest records first" + trust)

// compareHeads fails if the first page has changed in a way that hides records from the stream. Records
// may leave it, and later ones move up.
func compareHeads(old, now head) error {
	known := slices.Collect(slices.Chunk(old.Records, headHash))
	var next, kept int // the index in known after the last match, and the number of matches
	for i, hash := range slices.Collect(slices.Chunk(now.Records, headHash)) {
		skipped := slices.IndexFunc(known[next:], func(k []byte) bool { return slices.Equal(k, hash) })
		switch {
		case skipped < 0:
			continue
		case next+skipped < i:
			return errNewestFirst
		case kept < i:
			return errors.New("has a changed record on the first page, but twgd polls only the last one; " +
				"add a second stream with watermark to store changes, or set id to ignore them" + trust)
		}
		next, kept = next+skipped+1, kept+1
	}
	if kept == 0 && len(known) > 0 && len(now.Records) > 0 {
		return errors.New("has only new or changed records on the first page, but twgd polls only the last one; " +
			"add a second stream with watermark, or one whose url asks for the oldest records first; set id if records have changing fields" + trust)
	}
	return nil
}

// checkHead requests the first page, and fails if a step near the end of the list has missed records.
func (r *reader) checkHead(ctx context.Context, s *step) error {
	first, err := r.fetchPatiently(ctx, position{})
	if err != nil {
		return err
	}
	h, now := &s.next.Head, r.headOf(first)
	if h.Next == 0 { // a cursor of version 1
		h.Next, h.Before = now.Next, uncounted
	}
	if h.ID == now.ID {
		if err := compareHeads(*h, now); err != nil {
			return r.invalid(err)
		}
	}
	if len(first.items) > 0 {
		h.Records, h.ID = now.Records, now.ID
	}
	if !s.end || r.TrustPaging {
		return nil
	}
	listed := first.signs.total.n
	if listed <= len(first.items) && h.Next != now.Next && !h.Grows { // the pages may be those of a snapshot
		if listed, err = r.countList(ctx); err != nil {
			return err
		}
	}
	if h.Before == uncounted {
		if listed > len(first.items) {
			h.Before = max(listed-len(s.next.Seen), 0)
		}
		return nil
	}
	switch read := h.Before + len(s.next.Seen); {
	case min(listed, r.listed) > read:
		return r.invalid(fmt.Errorf("shows that the list has %d records, but its pages end after %d, as those of a snapshot do; "+
			"add a second stream with watermark, or set trust_paging if nothing is missing", listed, read))
	case listed > read && r.listed == 0: // they may have arrived after the last page was read
		r.listed, r.countIn, s.end = listed, 0, false
	default:
		r.listed = 0
	}
	return nil
}

// countList reads the whole list to count its records. It returns 0 instead as often as the list has
// pages, so that it adds one request to the average poll.
func (r *reader) countList(ctx context.Context) (records int, err error) {
	if r.countIn > 0 {
		r.countIn--
		return 0, nil
	}
	err = r.walk(ctx, position{}, false, func(_ position, pg page, _ step) error {
		records += len(pg.items)
		r.countIn++
		return nil
	})
	return records, err
}
