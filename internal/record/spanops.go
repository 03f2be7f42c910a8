package record

// Difference returns the offsets of s that are not in t.
func (s SpanSet) Difference(t SpanSet) (out SpanSet) {
	for _, sp := range s.spans {
		out.spans = append(out.spans, t.Missing(sp)...)
	}
	return out
}

// Intersection returns the offsets that are in both sets.
func (s SpanSet) Intersection(t SpanSet) SpanSet { return s.Difference(s.Difference(t)) }

// AppendOffset adds an offset to a list of spans. It extends the last span if the offset follows that.
func AppendOffset(spans []Span, offset int64) []Span {
	last := len(spans) - 1
	if last >= 0 && spans[last].To == offset {
		spans[last].To++
		return spans
	}
	return append(spans, Span{From: offset, To: offset + 1})
}
