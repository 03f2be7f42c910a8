package websocket

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
)

// The format is described in docs/internals/formats/web-cursors.md. The limits keep it within driver.MaxCursor.
const (
	cursorVersion = 1
	maxToken      = 400 // bytes of JSON
	maxTies       = 32
	hashBytes     = 8
)

// position is the cursor in raw.
type position struct {
	Version int `json:"v"`
	// Open says that the feed has been connected since the last recorded disconnect. Without a token,
	// the next connection therefore follows a gap.
	Open  bool   `json:"open,omitempty"`
	Token []byte `json:"token,omitempty"` // a JSON string or number, as received
	Ties  []byte `json:"ties,omitempty"`  // hashes of the latest messages with that token
}

func parsePosition(cursor string) (p position, err error) {
	if cursor != "" && (json.Unmarshal([]byte(cursor), &p) != nil || p.Version != cursorVersion || len(p.Ties)%hashBytes != 0) {
		return p, errors.New("the cursor in raw is corrupt or from a later release; upgrade twgd")
	}
	return p, nil
}

func (p position) cursor() string {
	p.Version = cursorVersion
	text, _ := json.Marshal(p) // these types always encode
	return string(text)
}

// tracker moves a position along the messages of a feed.
type tracker struct {
	position
	field       jsonpath.Path
	consecutive bool
	finder      jsonpath.Finder
	repeats     []byte // the Ties that this connection may still send again
}

// connected starts a connection. A feed may resume at the token or after it.
func (t *tracker) connected() { t.Open, t.repeats = true, slices.Clone(t.Ties) }

// tokenOf returns a message's token, or nil if it has none that can be stored.
func (t *tracker) tokenOf(data []byte) (token []byte, tooLong bool) {
	value := t.finder.Find(data, t.field)
	if kind := value.Kind(); kind != '0' && (kind != '"' || len(value) == len(`""`)) {
		return nil, false
	}
	if len(value) > maxToken {
		return nil, true
	}
	return value, false
}

// skips reports whether messages are missing before the one with this token.
func (t *tracker) skips(token []byte) bool {
	if !t.consecutive || token == nil || t.Token == nil || slices.Equal(token, t.Token) {
		return false
	}
	last, lastErr := strconv.ParseUint(jsonpath.Text(t.Token), 10, 64)
	next, nextErr := strconv.ParseUint(jsonpath.Text(token), 10, 64)
	return lastErr != nil || nextErr != nil || next != last+1
}

// precedes reports whether a token is a lower integer than the current one.
func (t *tracker) precedes(token []byte) bool {
	last, lastErr := strconv.ParseUint(jsonpath.Text(t.Token), 10, 64)
	next, nextErr := strconv.ParseUint(jsonpath.Text(token), 10, 64)
	return lastErr == nil && nextErr == nil && next < last
}

// admit notes a message, and reports whether it is new.
func (t *tracker) admit(data, token []byte) bool {
	if token == nil {
		return true
	}
	if !slices.Equal(token, t.Token) {
		t.Token, t.Ties, t.repeats = append(t.Token[:0], token...), t.Ties[:0], nil
	}
	sum := sha256.Sum256(data)
	hash := sum[:hashBytes]
	for i := 0; i < len(t.repeats); i += hashBytes {
		if slices.Equal(t.repeats[i:i+hashBytes], hash) {
			t.repeats = slices.Delete(t.repeats, i, i+hashBytes)
			return false
		}
	}
	t.Ties = append(t.Ties[max(len(t.Ties)-(maxTies-1)*hashBytes, 0):], hash...)
	return true
}
