package rest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// The format is described in docs/internals/formats/web-cursors.md.
const (
	cursorVersion = 2
	spillFolder   = "rest/"
	// keepSpills is the number of objects that are kept, so that raw can fall back to an earlier commit.
	keepSpills = 16
)

// cursor is stored in raw. It has the position, or else names the object that has it.
type cursor struct {
	Version  int             `json:"v"`
	List     string          `json:"list,omitempty"`   // identifies the list that the position applies to
	Pages    string          `json:"pages,omitempty"`  // the kind of pages, unless the position is the first page
	Spills   uint64          `json:"spills,omitempty"` // objects written so far
	Digest   string          `json:"digest,omitempty"` // of the last object, if it has the position
	Position json.RawMessage `json:"at,omitempty"`
}

func spillPrefix(n uint64) string { return fmt.Sprintf("%s%020d-", spillFolder, n) }
func spillDigest(body []byte) string {
	sum := sha256.Sum256(body)
	return fmt.Sprintf("%x", sum[:16])
}

// ledger turns positions into cursors. One goroutine uses it.
type ledger struct {
	store       sources.Store
	list, pages string // as configured; see cursor
	spills      uint64
	last        string // the latest position, as JSON
}

// newLedger identifies the list by its path, because the server may move and a key in the query may change.
func (o *origin) newLedger() ledger {
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q", o.client.URL.Path, o.Watermark.Field))
	return ledger{store: o.store, list: fmt.Sprintf("%x", id[:8]), pages: o.Pages}
}

func (l *ledger) load(ctx context.Context, text string) (p position, err error) {
	if l.last = "{}"; text == "" {
		return p, nil
	}
	var c cursor
	if json.Unmarshal([]byte(text), &c) != nil || c.Version < 1 || c.Version > cursorVersion {
		return p, driver.Blocked(errors.New("the cursor in raw is corrupt or from a later release; upgrade twgd"))
	}
	if c.List != l.list {
		return p, driver.Blocked(errors.New("the position in raw is for another path in url or another watermark.field; restore them, and add a second stream for the new ones"))
	}
	if c.Pages != "" && c.Pages != l.pages {
		return p, driver.Blocked(fmt.Errorf("the position in raw is for pages: %s; restore that, and add a second stream for the new setting", c.Pages))
	}
	if c.Digest != "" {
		name := spillPrefix(c.Spills) + c.Digest
		c.Position, err = l.store.Read(ctx, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return p, fmt.Errorf("read the position: %w", err)
		}
		if spillDigest(c.Position) != c.Digest {
			return p, driver.Blocked(fmt.Errorf("the position _source/%s in raw is missing or corrupt; restore it from a backup", name))
		}
	}
	if json.Unmarshal(c.Position, &p) != nil {
		return p, driver.Blocked(errors.New("the position in raw is corrupt; restore raw from a backup"))
	}
	l.spills, l.last = c.Spills, string(c.Position)
	return p, nil
}

// save returns the cursor for a position, or an empty text if that has not changed.
func (l *ledger) save(ctx context.Context, p position) (string, error) {
	body, err := json.Marshal(p)
	if err != nil || string(body) == l.last {
		return "", err
	}
	c := cursor{Version: cursorVersion, List: l.list, Spills: l.spills, Position: body}
	if p.Page != "" {
		c.Pages = l.pages
	}
	if len(body) > driver.MaxCursor-96 {
		c.Spills, c.Digest, c.Position = l.spills+1, spillDigest(body), nil
		if err := l.store.Create(ctx, spillPrefix(c.Spills)+c.Digest, body); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", fmt.Errorf("store the position: %w", err)
		}
	}
	l.spills, l.last = c.Spills, string(body)
	text, err := json.Marshal(c)
	return string(text), err
}

// prune deletes old objects, given the Spills of a cursor that is durable.
func (l *ledger) prune(ctx context.Context, durable uint64) error {
	if durable < keepSpills {
		return nil
	}
	names, err := l.store.List(ctx, spillFolder)
	for _, name := range names {
		if err == nil && strings.HasPrefix(name, spillFolder) && name < spillPrefix(durable-keepSpills+1) {
			err = l.store.Delete(ctx, name)
		}
	}
	return err
}

const memoryBytes = 16

func (m memory) compare(other memory) int { return cmp.Compare(m.hash, other.hash) }

// MarshalText implements encoding.TextMarshaler.
func (ms memories) MarshalText() ([]byte, error) {
	data := make([]byte, 0, len(ms)*memoryBytes)
	for _, m := range ms {
		data = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(data, m.hash), math.Float64bits(m.mark))
	}
	return base64.StdEncoding.AppendEncode(nil, data), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (ms *memories) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(data)%memoryBytes != 0 {
		return errors.New("invalid list of hashes")
	}
	for *ms = nil; len(data) > 0; data = data[memoryBytes:] {
		*ms = append(*ms, memory{binary.BigEndian.Uint64(data), math.Float64frombits(binary.BigEndian.Uint64(data[8:]))})
	}
	return nil
}
