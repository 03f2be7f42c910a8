package broker

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"maps"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// windowBytes shortens the window of large messages, because each connection reads it from raw.
const windowBytes = 256 << 20

// identity is a 128-bit hash of a message's id and contents. It is never stored.
type identity [2]uint64

// window recognizes the latest records of a log, whether they are stored or still being written.
type window struct {
	most, least int64 // records; least applies whatever their size
	seeds       [2]maphash.Seed
	scratch     []byte

	known map[uint64]latest // by the hash of a message id
	order []remembered      // oldest first
	end   extent            // of all records so far

	// inherited is the window at the time of connecting, and does not expire. An unresponsive node keeps
	// its messages until the broker drops it, and this one may store any number of others meanwhile.
	inherited map[uint64]latest
}

type extent struct{ records, bytes int64 }

// latest is the last record with some message id.
type latest struct {
	identity identity
	number   int64 // of records before it
}

type remembered struct {
	id    uint64
	start extent
}

// loadWindow reads as many records from raw as the cursor says.
func loadWindow(ctx context.Context, most, least int64, start driver.Start) (*window, error) {
	w := &window{most: most, least: least, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, known: map[uint64]latest{}}
	n, _ := strconv.ParseInt(start.Cursor, 10, 64) // a new log has no cursor
	if n <= 0 {
		return w, nil
	}
	err := start.Recent(ctx, min(n, most), func(r *sources.Record) { w.admit(r, First) })
	w.inherited = maps.Clone(w.known)
	return w, err
}

// cursor returns the number of records since the oldest one with an id, so that a queue without ids
// costs no reading.
func (w *window) cursor() string {
	if len(w.order) == 0 {
		return "0"
	}
	return strconv.FormatInt(w.end.records-w.order[0].start.records, 10)
}

// admit reports whether a record is new, and then counts it as the next one of the log. A redelivery
// is a repeat if it equals the latest record with its id. An earlier one does not count: a producer that
// uses the id of an entity may well return to an earlier state. An unmarked delivery can repeat only a
// record from before this connection, and only once.
func (w *window) admit(r *sources.Record, delivery Delivery) bool {
	if text := r.Header(HeaderID); len(text) > 0 {
		id, identity := maphash.Bytes(w.seeds[0], text), w.identify(r)
		last, ok := w.inherited[id]
		if !ok && delivery == Redelivered {
			last, ok = w.known[id]
		}
		repeat := ok && delivery != First && last.identity == identity
		if !repeat || delivery == Unmarked {
			delete(w.inherited, id)
		}
		if repeat {
			return false
		}
		w.known[id], w.order = latest{identity, w.end.records}, append(w.order, remembered{id, w.end})
	}
	w.end.records++
	w.end.bytes += r.Payload()
	for len(w.order) > 0 && w.expired(w.order[0].start) {
		if oldest := w.order[0]; w.known[oldest.id].number == oldest.start.records {
			delete(w.known, oldest.id)
		}
		w.order = w.order[1:]
	}
	return true
}

func (w *window) expired(start extent) bool {
	records := w.end.records - start.records
	return records > w.most || records > w.least && w.end.bytes-start.bytes > windowBytes
}

// identify hashes all that a redelivery leaves unchanged. The id alone would not do: brokers do not
// enforce that it is unique, and a reused one would lose a message.
func (w *window) identify(r *sources.Record) (id identity) {
	b := w.scratch[:0]
	for _, seed := range w.seeds {
		b = binary.LittleEndian.AppendUint64(b, maphash.Bytes(seed, r.Value))
	}
	var created int64
	if r.TimestampType == record.TimestampCreate {
		created = r.Timestamp
	}
	b = binary.AppendVarint(b, created)
	for _, h := range r.Headers {
		if !changesOnRedelivery(h.Key) {
			b = append(binary.AppendUvarint(b, uint64(len(h.Key))), h.Key...)
			b = append(binary.AppendUvarint(b, uint64(len(h.Value))), h.Value...)
		}
	}
	w.scratch = b
	return identity{maphash.Bytes(w.seeds[0], b), maphash.Bytes(w.seeds[1], b)}
}

func changesOnRedelivery(header string) bool {
	return header == HeaderReturns || header == "x-acquired-count" || header == "JMSXDeliveryCount" || strings.HasPrefix(header, AnnotationPrefix)
}
