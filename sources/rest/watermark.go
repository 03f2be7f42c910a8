package rest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	maxMarkLength = 64
	// A timestamp without a zone may be this far behind or ahead of UTC.
	maxBehind = 12 * time.Hour
	maxAhead  = 14 * time.Hour
)

// layouts are the accepted timestamps. Without a zone they are compared as UTC.
var layouts = []string{
	"2006-01-02T15:04:05.999999999Z07:00", "2006-01-02T15:04:05.999999999Z0700", "2006-01-02T15:04:05.999999999",
	"2006-01-02 15:04:05.999999999Z07:00", "2006-01-02 15:04:05.999999999", time.DateOnly,
}

// mark is a parsed watermark. Rounding to a float64 keeps the order, and only turns close values into ties.
type mark struct {
	valid  bool
	value  float64 // a number, or seconds since 1970
	layout string  // empty for a number
}

func parseMark(text string) mark {
	if text == "" || len(text) > maxMarkLength {
		return mark{}
	}
	if len(text) < len(time.DateOnly) || text[4] != '-' {
		if n, err := strconv.ParseFloat(text, 64); err == nil && !math.IsInf(n, 0) && !math.IsNaN(n) {
			return mark{true, n, ""}
		}
		return mark{}
	}
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return mark{true, seconds(t), layout}
		}
	}
	return mark{}
}

// above reports whether m is higher than another mark, which may be invalid.
func (m mark) above(other mark) bool { return !other.valid || m.value > other.value }

// before reports whether m is a timestamp that is certainly not later than t.
func (m mark) before(t time.Time) bool {
	if !strings.Contains(m.layout, "Z") {
		t = t.Add(-maxBehind)
	}
	return m.layout != "" && m.value <= seconds(t)
}

// after reports whether m is a timestamp that is certainly later than t.
func (m mark) after(t time.Time) bool {
	if !strings.Contains(m.layout, "Z") {
		t = t.Add(maxAhead)
	}
	return m.layout != "" && m.value > seconds(t)
}

func seconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }

// lowest returns the watermark to request after the given one was reached.
func (w WatermarkConfig) lowest(reached string) string {
	layout := parseMark(reached).layout
	if w.Overlap == 0 || layout == "" && w.Epoch == "" || reached == "" {
		return reached
	}
	if layout == "" { // rounded down, since many APIs take only whole numbers
		return strconv.FormatFloat(max(math.Floor(parseMark(reached).value-float64(w.Overlap)/float64(w.unit())), 0), 'f', 0, 64)
	}
	t, _ := time.Parse(layout, reached)
	return t.Add(-time.Duration(w.Overlap)).Format(layout)
}

// unit returns the time that a numeric watermark counts.
func (w WatermarkConfig) unit() time.Duration {
	if w.Epoch == "ms" {
		return time.Millisecond
	}
	return time.Second
}

// sent returns the watermark as a request has it, or an empty text if there is none yet. A coarser
// format rounds down.
func (w WatermarkConfig) sent(reached string) string {
	text := cmp.Or(w.lowest(reached), w.Start)
	m := parseMark(text)
	if w.Format == "" || !m.valid {
		return text
	}
	t := time.UnixMicro(int64(m.value * float64(w.unit().Microseconds())))
	if m.layout != "" {
		t, _ = time.Parse(m.layout, text)
	}
	switch w.Format {
	case "unix":
		return strconv.FormatInt(t.Unix(), 10)
	case "unix_ms":
		return strconv.FormatInt(t.UnixMilli(), 10)
	}
	return t.UTC().Format(time.RFC3339)
}

// convertible reports whether a value names an instant, which watermark.format needs.
func (w WatermarkConfig) convertible(m mark) bool {
	return strings.Contains(m.layout, "Z") || m.layout == "" && w.Epoch != ""
}

// floor returns lowest as a number.
func (w WatermarkConfig) floor(reached string) float64 {
	if m := parseMark(w.lowest(reached)); m.valid {
		return m.value
	}
	return math.Inf(-1)
}

// passWatermark selects the new records of a page, and notes those that the next pass will return
// again. A record without a valid watermark is treated as later than all others.
func (c *Config) passWatermark(s *step, pg page) error {
	p, w, items := &s.next, c.Watermark, pg.items
	if p.Page == "" {
		p.Started = pg.asked.Unix()
	}
	ceiling, deferred := parseMark(p.Ceiling), parseMark(p.Deferred)
	floor, high, anyValid := w.floor(p.Since), parseMark(p.High), false
	ties, candidates := slices.Clone(p.Ties), make([]item, 0, len(items))
	for _, it := range items {
		m := parseMark(it.watermark)
		switch anyValid = anyValid || m.valid; {
		case !m.valid, high.valid && (m.layout == "") != (high.layout == ""):
			m.value = math.Inf(1)
		case m.layout == "" && w.Overlap != 0 && w.Epoch == "":
			return fmt.Errorf("has a number in %s, but watermark.overlap needs timestamps; remove it, or set watermark.epoch", w.Field)
		case m.layout != "" && w.Epoch != "":
			return fmt.Errorf("has a timestamp in %s, but watermark.epoch applies to numbers; to send a number, set watermark.format instead", w.Field)
		case w.Format != "" && !w.convertible(m):
			return fmt.Errorf("has a value in %s that watermark.format cannot convert; it needs a timestamp with a zone, or a number and watermark.epoch", w.Field)
		case m.value < floor: // an earlier pass has covered it
			continue
		case m.after(pg.answered): // one wrong date must not hide all records before it
		case !m.above(high):
		case p.Page == "" || !m.above(ceiling) || m.before(time.Unix(p.Started, 0)):
			high, p.High = m, it.watermark
		default:
			if m.above(deferred) {
				deferred, p.Deferred = m, it.watermark
			}
			continue
		}
		ties, candidates = append(ties, memory{it.hash, m.value}), append(candidates, it)
	}
	if len(items) > 0 && !anyValid && !high.valid {
		return fmt.Errorf("has no record with an RFC 3339 timestamp or a number at %q; check watermark.field", w.Field)
	}
	floor = w.floor(p.High)
	s.fresh, p.Seen = unseen(candidates, p.Seen)
	if p.Ties = slices.DeleteFunc(ties, func(m memory) bool { return m.mark < floor }); len(p.Ties) > maxRecords {
		return errTooManyTies
	}
	return nil
}

var errTooManyTies = errors.New("brings the records at the highest watermark, or within watermark.overlap of it, to more than " +
	strconv.Itoa(maxRecords) + "; shorten the overlap, or add a second stream with a finer field")

// nextPass returns the position after a complete pass. Records that it did not return stay remembered
// until the watermark passes them, in case a lagging replica has answered.
func (c *Config) nextPass(p position) position {
	floor, seen := c.Watermark.floor(p.High), slices.Clone(p.Ties)
	for _, m := range p.Seen {
		if m.mark >= floor && (!math.IsInf(m.mark, 1) || p.High == p.Since) && len(seen) < maxRecords {
			seen = append(seen, m)
		}
	}
	slices.SortFunc(seen, memory.compare) // so that an idle poll does not change the cursor
	return position{Since: p.High, High: p.High, Seen: seen, Ceiling: p.Deferred}
}
