package push

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// headerIdentity marks a record that has an identity, and the last record of a request that has one.
// Its value is hexadecimal: 16 bytes of the identity's hash and 8 of the records' hash, which are
// zero unless a reused id is an error.
const headerIdentity = "__twg_identity"

// Window is the section of a source's configuration that limits how far back retries are recognized.
type Window struct {
	Identities int   `yaml:"identities" default:"100000" min:"1" max:"10000000" doc:"Number of recent identities that a node remembers. Each takes about 100 bytes of memory."`
	Records    int64 `yaml:"records" default:"1000000" min:"1" max:"1000000000" doc:"An identity is forgotten once the node has stored this many records after it. Up to this many are read from a local raw store at startup."`
}

type (
	name        [16]byte
	fingerprint [8]byte
)

func hashOf(parts ...string) name {
	var b []byte
	for _, part := range parts {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	sum := sha256.Sum256(b)
	return name(sum[:])
}

func encodeIdentity(n name, f fingerprint) []byte {
	return hex.AppendEncode(hex.AppendEncode(make([]byte, 0, 48), n[:]), f[:])
}

func decodeIdentity(value []byte) (n name, f fingerprint, ok bool) {
	var b [24]byte
	if len(value) != 2*len(b) {
		return n, f, false
	}
	_, err := hex.Decode(b[:], value)
	return name(b[:]), fingerprint(b[16:]), err == nil
}

// RecordIdentity returns a header that makes later records with the same source and id duplicates.
func RecordIdentity(source, id string) sources.Header {
	return sources.Header{Key: headerIdentity, Value: encodeIdentity(hashOf(source, id), fingerprint{})}
}

// requestIdentity hashes a different number of parts for each kind of identity, so that they cannot collide.
func requestIdentity(id string, reuse Reuse, records []sources.Record) []byte {
	if reuse == ReuseRepeats {
		return encodeIdentity(hashOf(id, "", ""), fingerprint{})
	}
	h := sha256.New()
	var length [8]byte
	for i := range records {
		binary.BigEndian.PutUint64(length[:], uint64(len(records[i].Value)))
		h.Write(length[:])
		h.Write(records[i].Value)
	}
	if reuse == ReuseIsNew {
		return encodeIdentity(hashOf(id, string(h.Sum(nil)), "", ""), fingerprint{})
	}
	return encodeIdentity(hashOf(id), fingerprint(h.Sum(nil)))
}

// identities are those of a log's recent records, whether they are stored or still being written.
// After a failed write they are loaded from raw again.
type identities struct {
	window Window
	known  map[name]fingerprint
	order  []placed // oldest first
	next   int64    // position of the next record
	last   uint32   // checksum of the record before it
}

type placed struct {
	name     name
	position int64
}

// loadIdentities continues from those of the previous reader, which may be nil, or else from a checkpoint. If neither
// fits raw, it reads as many records as the cursor says.
func loadIdentities(ctx context.Context, window Window, start driver.Start, previous *identities, saved *checkpoints) (*identities, error) {
	s := &identities{window: window, known: map[name]fingerprint{}}
	if start.Cursor == "" { // the log is new
		return s, nil
	}
	if err := start.Recent(ctx, 1, func(r *sources.Record) { s.next = r.Offset + 1 }); err != nil {
		return nil, err
	}
	n, _ := strconv.ParseInt(start.Cursor, 10, 64) // another kind of source may have written it
	n = min(n, window.Records)
	if n <= 0 {
		return s, nil
	}
	for _, candidate := range []func() *identities{func() *identities { return previous }, saved.newest} {
		earlier := candidate()
		if earlier == nil || earlier.next > s.next || s.next-earlier.next >= n {
			continue
		}
		earlier.window = window
		if fits, err := earlier.catchUp(ctx, start, s.next); fits || err != nil {
			return earlier, err
		}
	}
	saved.requests += n // so that the next start need not repeat this
	return s, start.Recent(ctx, n, s.replay)
}

// catchUp adds the records up to the end of raw. It returns false unless raw has the last record that s has seen: an
// identity without its records would make a retry look stored.
func (s *identities) catchUp(ctx context.Context, start driver.Start, end int64) (fits bool, _ error) {
	anchor := s.next - 1
	err := start.Recent(ctx, end-anchor, func(r *sources.Record) {
		if r.Offset == anchor {
			fits = checksum(r) == s.last
		} else if fits {
			s.replay(r)
		}
	})
	s.expire()
	return fits, err
}

// replay accounts for a stored record.
func (s *identities) replay(r *sources.Record) {
	s.next, s.last = r.Offset, checksum(r)
	s.note(r)
	s.expire()
}

func checksum(r *sources.Record) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(r.Value), crc32.IEEETable, r.Header(headerIdentity))
}

// cursor returns the number of records since the oldest identity. Senders without identities thus
// cost almost no reading at startup.
func (s *identities) cursor() string {
	if len(s.order) == 0 {
		return "0"
	}
	return strconv.FormatInt(s.next-s.order[0].position, 10)
}

// admit returns the records that are not duplicates, and remembers them. It reuses the slice.
func (s *identities) admit(records []sources.Record, identity []byte) ([]sources.Record, error) {
	request, sent, identified := decodeIdentity(identity)
	if first, retry := s.known[request]; identified && retry {
		if first != sent {
			return nil, ErrReused
		}
		return nil, nil
	}
	fresh := records[:0]
	for i := range records {
		n, _, ok := decodeIdentity(records[i].Header(headerIdentity))
		if _, duplicate := s.known[n]; !ok || !duplicate {
			s.note(&records[i])
			fresh = append(fresh, records[i])
		}
	}
	if identified && len(fresh) > 0 {
		last := &fresh[len(fresh)-1]
		last.Headers = append(slices.Clip(last.Headers), sources.Header{Key: headerIdentity, Value: identity})
		s.remember(identity, s.next-1)
	}
	if len(fresh) > 0 && len(s.order) > 0 {
		s.last = checksum(&fresh[len(fresh)-1])
	}
	s.expire()
	return fresh, nil
}

// note accounts for the next record of the log.
func (s *identities) note(r *sources.Record) {
	for _, h := range r.Headers {
		if h.Key == headerIdentity {
			s.remember(h.Value, s.next)
		}
	}
	s.next++
}

func (s *identities) remember(identity []byte, position int64) {
	n, f, ok := decodeIdentity(identity)
	if _, known := s.known[n]; ok && !known {
		s.known[n], s.order = f, append(s.order, placed{n, position})
	}
}

func (s *identities) expire() {
	for len(s.order) > s.window.Identities || len(s.order) > 0 && s.next-s.order[0].position > s.window.Records {
		delete(s.known, s.order[0].name)
		s.order = s.order[1:]
	}
}
