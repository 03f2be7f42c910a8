package metacol

import "github.com/stream-arrow/twgd/internal/record"

// Origin is what the position of a row says about its partition. A recreated topic has the origins of its predecessor.
type Origin struct {
	Topic  string
	Number int32
}

// Claim is the offsets of one partition that one writer has loaded into a table.
type Claim struct {
	Origin
	Covered record.SpanSet
	Floor   int64 // the rows below it have expired; it is 0 for other writers
}

// Expirable returns the positions whose rows may be deleted, given all claims on a table. Those are the positions that
// have expired in every claim that includes them. The result has no empty sets.
func Expirable(claims []Claim) map[Origin]record.SpanSet {
	expirable := map[Origin]record.SpanSet{}
	for _, c := range claims {
		set := expirable[c.Origin]
		set.Union(c.Covered)
		expirable[c.Origin] = set
	}
	for _, c := range claims {
		needed := c.Covered.Difference(record.NewSpanSet(record.Span{To: c.Floor}))
		expirable[c.Origin] = expirable[c.Origin].Difference(needed)
	}
	for origin, set := range expirable {
		if set.Len() == 0 {
			delete(expirable, origin)
		}
	}
	return expirable
}
