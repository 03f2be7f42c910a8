package dedup

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// A check waits fetchTime for schemas, which includes its own decoding on a busy CPU. After a failure none are
// fetched for fetchPause, and then only for retryTime, so that an unreachable registry slows the stream little.
const (
	fetchTime  = 10 * time.Second
	retryTime  = time.Second
	retryFor   = time.Minute // after the pause
	fetchPause = 5 * time.Second
)

// Decode makes the checker find fields in values and keys that v decodes. Call it before Check.
func (s *Checker) Decode(v *schema.Values) {
	d := &decoding{paths: s.paths, keyPaths: s.keyPaths}
	if len(s.paths) > 0 && v.Described() {
		d.values = v
	}
	if (len(s.keyPaths) > 0 || s.opt.On == OnKey) && v.Key != nil && !v.Key.Unwrap.Text {
		d.keys = v.Key
	}
	if s.opt.On == OnKey && s.opt.KeyField != "" && v.Described() {
		d.values, d.paths = v, []string{s.opt.KeyField}
	}
	if d.values != nil || d.keys != nil {
		s.decoding = d
	}
}

// decoding lends decoders to checks. A sync.Pool would drop their schemas, which may not be available again.
type decoding struct {
	values, keys    *schema.Values // nil if they are not decoded
	paths, keyPaths []string

	mu     sync.Mutex
	idle   []*decoders
	resume time.Time // when schemas are fetched again
}

// decoders are those of one check.
type decoders struct {
	values, keys *schema.Documents // nil if they are not decoded
	takesJSON    bool              // of values

	fetching context.Context // ends when the check stops fetching schemas
	stop     context.CancelFunc
	paused   bool // from the start of the check
	failed   bool
}

// begin returns decoders for a check, or nil if p is nil.
func (p *decoding) begin(ctx context.Context) (d *decoders) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		d, p.idle = p.idle[n-1], p.idle[:n-1]
	} else {
		d = p.newDecoders()
	}
	limit := fetchTime
	if time.Since(p.resume) < retryFor {
		limit = retryTime
	}
	d.fetching, d.stop = context.WithTimeout(ctx, limit)
	if d.failed, d.paused = false, time.Now().Before(p.resume); d.paused {
		d.stop()
	}
	return d
}

func (p *decoding) newDecoders() *decoders {
	d := new(decoders)
	if p.values != nil {
		d.values, d.takesJSON = p.values.Documents(p.paths), p.values.TakesJSON()
	}
	if p.keys != nil {
		d.keys = p.keys.Documents(p.keyPaths)
	}
	return d
}

// end takes back the result of begin.
func (p *decoding) end(d *decoders) {
	if p == nil {
		return
	}
	d.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle = append(p.idle, d); d.failed && !d.paused {
		p.resume = time.Now().Add(fetchPause)
	}
}

// document returns the value of r as JSON with its encoding, or why there is none.
func (d *decoders) document(of *schema.Documents, topic string, r *record.Record) (text []byte, encoding, reason string) {
	text, encoding, err := of.JSON(d.fetching, topic, r)
	return text, encoding, d.reason(err)
}

// columns returns how sinks read the strings in the compared fields of r's value, or why that is unknown. The
// result is nil if the value is not decoded. d may be nil.
func (d *decoders) columns(r *record.Record) (_ []schema.LooseColumn, reason string) {
	if d == nil || d.values == nil {
		return nil, ""
	}
	columns, err := d.values.Loose(d.fetching, r)
	return columns, d.reason(err)
}

// reason converts an error of schema.Documents, and stops fetching schemas unless it is a refusal.
func (d *decoders) reason(err error) string {
	if err == nil {
		return ""
	}
	if _, refused := errors.AsType[*schema.Refusal](err); refused {
		return Undecodable
	}
	d.failed = true
	d.stop()
	return NoSchema
}
