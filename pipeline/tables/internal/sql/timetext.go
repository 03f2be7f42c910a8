package sql

import (
	"errors"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/timefmt"
)

var layouts = map[column.Kind]string{column.Date: time.DateOnly, column.Time: "15:04:05.999999",
	column.LocalTimestamp: "2006-01-02 15:04:05.999999", column.Timestamp: "2006-01-02 15:04:05.999999-07"}

func (c *compiler) timeToText(e *expr) *expr {
	layout := layouts[e.typ.Kind]
	if e.typ.Kind == column.Date {
		e = c.convert(e, timestamp)
	}
	return ofTime(c, text, e, func(f *frame, t int64) (string, error) {
		return f.build(shortText, func(b []byte) []byte { return utc(t).AppendFormat(b, layout) })
	})
}

// timeFromText reads only ISO 8601 in the first version of the dialect.
func (c *compiler) timeFromText(e *expr, to column.Type) *expr {
	parse := timefmt.Parse
	if c.original {
		parse = timefmt.ParseISO
	}
	return parsing(c, e, to, func(s string) (int64, bool) {
		t, ok := parse(s, to.Kind)
		_, err := instant(t)
		return t, ok && err == nil
	})
}

func (c *compiler) toChar(args []*expr) *expr {
	format := c.pattern(args[1])
	w, unknown := timefmt.NewWriter(format)
	if unknown != "" {
		syntax.Fail(args[1].pos, `unknown pattern at %s; put other letters in double quotes, as in 'YYYY-MM-DD"T"HH24:MI:SS'`, syntax.Quote(unknown))
	}
	return ofTime(c, text, args[0], func(f *frame, t int64) (string, error) {
		return f.build(timefmt.Expansion*len(format), func(b []byte) []byte { return w.Append(b, utc(t)) })
	})
}

var errTimeFormat = errors.New("the text does not match the format, or is not a valid time")

// fromFormat is to_timestamp or to_date. The latter ignores a time after the date, except in the first version of the dialect.
func fromFormat(t column.Type) overload {
	return with(func(c *compiler, args []*expr) *expr {
		r, err := timefmt.NewReader(c.pattern(args[1]))
		if err != nil {
			syntax.Fail(args[1].pos, "%v", err)
		}
		ignoresTime := t.Kind == column.Date && !c.original
		return apply1(c, t, args[0], func(_ *frame, s string) (int64, error) {
			switch local, offset, rest, ok := r.Read(s); {
			case !ok || rest != "" && !(ignoresTime && timefmt.IsTimeOfDay(rest)):
				return 0, errTimeFormat
			case t.Kind == column.Date:
				return floorTo(local, day) / day, nil
			default:
				return instant(local - offset)
			}
		})
	}, text, text)
}
