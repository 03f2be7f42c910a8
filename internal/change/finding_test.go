package change

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestFindingOutlivesRawOnlyIfItsFirstWrongRowIsOlder(t *testing.T) {
	first, second := record.Partition{Topic: "t"}, record.Partition{Topic: "t", Generation: 1}
	type extents = map[record.Partition]record.Span
	for name, c := range map[string]struct {
		oldest *int64
		span   *record.Span
		raw    extents
		want   record.Span
	}{
		"raw has the row":               {oldest: new(int64(5)), raw: extents{first: {From: 5, To: 20}}},
		"only rows were counted":        {raw: extents{first: {From: 9, To: 20}}},
		"another generation may have":   {oldest: new(int64(5)), raw: extents{first: {From: 9, To: 20}, second: {To: 20}}},
		"only another topic has moved":  {oldest: new(int64(5)), raw: extents{{Topic: "u"}: {From: 9, To: 20}}},
		"several rows have differed":    {oldest: new(int64(5)), raw: extents{first: {From: 9, To: 20}}, want: record.Span{From: 5, To: 9}},
		"the only wrong row is too old": {oldest: new(int64(5)), span: &record.Span{From: 5, To: 6}, raw: extents{first: {From: 9, To: 20}}, want: record.Span{From: 5, To: 6}},
	} {
		ended := Finding{Kind: "value", Sink: "db", Topic: "t", Partition: new(int32), Span: c.span, Oldest: c.oldest}
		var got record.Span
		for _, f := range Outlived([]Finding{ended}, c.raw) {
			got = *f.Span
			if f.Class() != Damage || f.Repairable() {
				t.Errorf("%s: the successor is %+v", name, f)
			}
		}
		if got != c.want {
			t.Errorf("%s: the offsets %v outlive raw, want %v", name, got, c.want)
		}
	}
}
