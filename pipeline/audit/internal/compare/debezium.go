package compare

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sinks"
)

// sameEncoded reports whether got is the interval, bit string or point that Debezium encodes as want.
func (p *pair) sameEncoded(ctx context.Context, c *sinks.StoredColumn, want, got datum.Value) (bool, error) {
	if got.Kind != datum.Text || c.Normalize == nil {
		return false, nil
	}
	var literal string
	switch x, y := want.Member("x"), want.Member("y"); {
	case want.Kind == datum.Bool:
		return got.Text == strconv.FormatInt(want.Int, 10), nil
	case want.Kind == datum.Bytes:
		for _, b := range []byte(want.Text) {
			literal = fmt.Sprintf("%08b", b) + literal
		}
		return strings.TrimLeft(literal, "0") == strings.TrimLeft(got.Text, "0"), nil
	case want.Kind == datum.Number:
		micros, err := strconv.ParseInt(want.Text, 10, 64)
		if err != nil {
			return false, nil
		}
		literal = fmt.Sprintf("%d hours %d seconds %d microseconds", micros/3600e6, micros%3600e6/1e6, micros%1e6)
	case x.Kind != datum.Null && y.Kind != datum.Null:
		literal = "(" + x.Plain() + "," + y.Plain() + ")"
	default:
		return false, nil
	}
	normal, err := p.normalize(ctx, c, datum.OfText(literal))
	return sameBits(normal, got), err
}

// distantTime reads a time whose year has a sign, or is written as PostgreSQL does.
func distantTime(text string, kind datum.Kind) (datum.Value, bool) {
	if rest, negative := strings.CutPrefix(text, "-"); negative {
		digits, after, _ := strings.Cut(rest, "-")
		year, _ := strconv.Atoi(digits)
		text = fmt.Sprintf("%04d-%s BC", year+1, after)
	}
	return datum.ParseTime(kind, strings.TrimPrefix(text, "+"))
}

// document returns a row of a change event. MongoDB's is JSON in a string, whatever the event's encoding.
func (p payload) document(name string) payload {
	p.Value = p.Member(name)
	text := p.Value
	if p.Or != nil {
		text = *p.Or
	}
	if text.Kind != datum.Text {
		return p
	}
	row, _ := datum.ParseJSON(text.Text) // fieldsOf refuses anything but an object
	return payload{Value: row, schemaless: true}
}
