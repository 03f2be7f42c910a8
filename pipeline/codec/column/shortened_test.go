package column

import "testing"

func TestCopiesKeepTheMarkOfAShortenedTime(t *testing.T) {
	b := NewBatch(&Shape{Fields: []Field{{Name: "at", Type: Type{Kind: Timestamp}}}})
	add := func(values ...int64) {
		for _, v := range values {
			b.Column(0).AppendInt64(v)
			if v%2 == 1 {
				b.Column(0).MarkShortened()
			}
			b.EndRows(1)
		}
	}
	add(0, 1, 2, 3, 5)
	b.Truncate(4)
	add(4, 7)
	taken := New(Type{Kind: Timestamp})
	taken.Take(b.Column(0), []int32{5, -1, 0, 1, 1})
	taken.Take(b.Column(0), []int32{2, 3})
	for name, c := range map[string]*Column{"Truncate": b.Column(0), "Without": b.Without([]int{0, 3}).Column(0), "Take": taken} {
		for i := range c.Rows() {
			if v := c.Value(i); v.Shortened() != (v.Int()%2 == 1) {
				t.Errorf("after %s, Shortened is %t for %d", name, v.Shortened(), v.Int())
			}
		}
	}
	if b.Row(0).Shortened() || !b.Row(1).Shortened() {
		t.Error("rows do not have the marks of their fields")
	}
}
