package tablefeed

import "fmt"

// cursor is where a shard continues: in an item, after a number of its rows.
type cursor struct {
	plan, item uint64
	row        int64
}

const cursorFormat = "1:%x:%d:%d"

func (c cursor) String() string { return fmt.Sprintf(cursorFormat, c.plan, c.item, c.row) }

func parseCursor(s string) (c cursor, err error) {
	if s == "" {
		return c, nil
	}
	if _, err := fmt.Sscanf(s, cursorFormat, &c.plan, &c.item, &c.row); err != nil || c.String() != s || c.row < 0 {
		return cursor{}, fmt.Errorf("the cursor %q in raw was written by another kind of source or a newer twgd", s)
	}
	return c, nil
}

// within reports whether p has, or once had, everything before c.
func (c cursor) within(p plan, shard int) bool {
	head := p.head()
	return c == cursor{} || c.plan == head.Plan && (c.item < head.end(shard) || c.item == head.end(shard) && c.row == 0)
}
