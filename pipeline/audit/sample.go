package audit

import (
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
)

// Sample limits the offsets per partition whose values are compared. The zero value selects all.
type Sample struct {
	Offsets int64
	Percent float64
}

// ParseSample parses a number of offsets, such as 10000, or a percentage, such as 0.5%.
func ParseSample(text string) (s Sample, err error) {
	if number, ok := strings.CutSuffix(text, "%"); ok {
		s.Percent, err = strconv.ParseFloat(number, 64)
	} else {
		s.Offsets, err = strconv.ParseInt(text, 10, 64)
	}
	if err == nil && (s.Offsets > 0 || s.Percent > 0 && s.Percent <= 100) {
		return s, nil
	}
	return Sample{}, errors.New("expected a positive number of offsets per partition, such as 10000, or a percentage up to 100, such as 1%")
}

// sampleRanges is the number of ranges in a sample. Each costs a seek in raw and a row group of Parquet.
const sampleRanges = 16

// choose divides the offsets of a set into equal parts, and returns a random range of each. A range
// may bridge holes in the set, which do not count towards its size.
func (s Sample) choose(set record.SpanSet, random *rand.Rand) (out record.SpanSet) {
	total := set.Len()
	size := max(s.Offsets, int64(math.Ceil(float64(total)*s.Percent/100)))
	if total == 0 {
		return out
	}
	if size == 0 || size >= total {
		return record.NewSpanSet(record.Span{From: nth(set, 0), To: nth(set, total-1) + 1})
	}
	start := int64(0)
	for parts := min(size, sampleRanges); parts > 0; parts-- {
		length, slack := size/parts, (total-start-size)/parts
		first := start + random.Int64N(slack+1)
		out.Add(record.Span{From: nth(set, first), To: nth(set, first+length-1) + 1})
		start, size = start+length+slack, size-length
	}
	return out
}

// share returns the fraction of records that the sample selects, where they cannot be read by offset.
func (s Sample) share(partitions, offsets int64) float64 {
	switch {
	case s.Percent > 0:
		return s.Percent / 100
	case s.Offsets > 0 && s.Offsets < offsets:
		return min(float64(s.Offsets)*float64(partitions)/float64(offsets), 1)
	}
	return 1
}

// nth returns offset number n of a set.
func nth(set record.SpanSet, n int64) int64 {
	spans := set.Spans()
	for ; n >= spans[0].Len(); spans = spans[1:] {
		n -= spans[0].Len()
	}
	return spans[0].From + n
}
