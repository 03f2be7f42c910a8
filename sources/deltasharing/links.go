package deltasharing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/sources/deltasharing/internal/protocol"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

// windowFiles is the number of URLs that are kept from one listing. Each may have several KiB.
const windowFiles = 4096

// link is how to read a file for now.
type link struct {
	url             string
	partitionValues map[string]string
	vector          *protocol.Vector
	listing         uint64 // numbers the listings in the order of their start
}

// links caches the URLs of the files that are read next. It does not look at their expiry times,
// since clocks differ: a URL is replaced when the file host refuses it. It is safe for concurrent use.
type links struct {
	client   *protocol.Client
	size     int // of a window
	listings atomic.Uint64
	turn     chan struct{} // held while listing, so that shards share the result

	mu            sync.Mutex
	recent, older map[fileKey]link // by fileKey.current
	pin           pin
}

// pin holds the refresh token of a snapshot. It is a secret, so it is not stored.
type pin struct {
	token   string
	version int64
	tried   time.Time // when it was issued or last sent
}

// pinAge is the age at which a refresh token is renewed. On the reference server it expires with
// the URLs after an hour, so it cannot wait for a URL to be refused.
const pinAge = 10 * time.Minute

func newLinks(client *protocol.Client) *links {
	return &links{client: client, size: windowFiles, turn: make(chan struct{}, 1), recent: map[fileKey]link{}}
}

// window selects from a listing the files from a key on, and earlier ones if there is room.
type window struct {
	from    fileKey
	size    int
	listing uint64
	found   map[fileKey]link
}

func (l *links) window(from fileKey) *window {
	return &window{from, l.size, l.listings.Add(1), map[fileKey]link{}}
}

func (w *window) add(f protocol.File) {
	if f.Action != protocol.Removed {
		w.found[keyOf(f)] = link{f.URL, f.PartitionValues, f.Vector, w.listing}
	}
	if len(w.found) >= 2*w.size {
		w.trim()
	}
}

func (w *window) trim() {
	keys := slices.SortedFunc(maps.Keys(w.found), fileKey.compare)
	at, _ := slices.BinarySearchFunc(keys, w.from, fileKey.compare)
	first := max(min(at, len(keys)-w.size), 0)
	for _, key := range slices.Concat(keys[:first], keys[min(first+w.size, len(keys)):]) {
		delete(w.found, key)
	}
}

func (l *links) keep(w *window, listing protocol.Listing) {
	w.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	if listing.RefreshToken != "" {
		l.pin = pin{listing.RefreshToken, listing.Version, time.Now()}
	}
	if len(l.recent)+len(w.found) > 2*l.size {
		l.recent, l.older = map[fileKey]link{}, l.recent
	}
	for key, found := range w.found {
		l.recent[key.current()] = found
	}
}

func (l *links) cached(key fileKey) link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if found, ok := l.recent[key.current()]; ok {
		return found
	}
	return l.older[key.current()]
}

// get returns a link from a listing whose number is above after.
func (l *links) get(ctx context.Context, o *origin, key fileKey, after uint64) (link, error) {
	if found := l.cached(key); found.listing > after {
		return found, nil
	}
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return link{}, ctx.Err()
	}
	if found := l.cached(key); found.listing > after {
		return found, nil
	}
	return l.renew(ctx, o, key)
}

// pinned returns the query that lists a snapshot by its refresh token. ok is false if there is
// none, or if it was used less than minAge ago.
func (l *links) pinned(o *origin, minAge time.Duration) (q protocol.Query, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !o.Snapshot || l.pin.token == "" || l.pin.version != o.To || time.Since(l.pin.tried) < minAge {
		return q, false
	}
	l.pin.tried = time.Now()
	return protocol.Query{IncludeRefreshToken: true, RefreshToken: l.pin.token}, true
}

// extendPin renews the refresh token of a snapshot that is being read, if that is due.
func (l *links) extendPin(ctx context.Context, o *origin, key fileKey) {
	if q, ok := l.pinned(o, pinAge); ok {
		_, _ = l.find(ctx, o, q, key) // the download does not depend on it, and the next attempt follows after pinAge
	}
}

func (l *links) renew(ctx context.Context, o *origin, key fileKey) (link, error) {
	if q, ok := l.pinned(o, 0); ok {
		if found, err := l.find(ctx, o, q, key); !refused(err) && !errors.Is(err, errUnlisted) {
			return found, err
		}
	}
	q := protocol.Query{From: &key.version, To: &o.To}
	if o.Snapshot {
		q = protocol.Query{Version: &o.To}
	}
	found, refusal := l.find(ctx, o, q, key)
	if !refused(refusal) {
		return found, refusal
	}
	// The version has expired, or the table is shared without history. The file may still be current.
	found, err := l.find(ctx, o, protocol.Query{IncludeRefreshToken: o.Snapshot}, key.current())
	if errors.Is(err, errUnlisted) {
		err = filerows.ContentError{Err: fmt.Errorf("it is not in the latest version, and its own cannot be listed: %v", refusal)}
	}
	return found, err
}

var errUnlisted = filerows.ContentError{Err: errors.New("the sharing server no longer lists it")}

func (l *links) find(ctx context.Context, o *origin, q protocol.Query, key fileKey) (link, error) {
	w := l.window(key)
	q.Format = o.format()
	listing, err := l.client.List(ctx, q, func(f protocol.File) error { w.add(f); return nil })
	if err != nil {
		return link{}, err
	}
	if listing.Metadata.ID != o.Table {
		return link{}, driver.Blocked(errors.New("the table's id has changed since the file was listed. Correct table, or add a second stream for the new table"))
	}
	if listing.Format != q.Format {
		return link{}, driver.Blocked(errors.New("the sharing server has not used the requested response format; report this to the provider"))
	}
	if listing.Version != o.To {
		listing.RefreshToken = "" // it pins another version
	}
	l.keep(w, listing)
	if found, ok := w.found[key]; ok {
		return found, nil
	}
	return link{}, errUnlisted
}
