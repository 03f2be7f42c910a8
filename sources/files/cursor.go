package files

import (
	"fmt"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

// cursor is where a shard continues: in the first of its parts that has at least this number.
type cursor struct {
	catalog uint64
	part    uint64
	at      text.Position // zero at the start of the part
	tried   optionsID     // what the shard's unparsed rows were last tried with
}

const (
	cursorFormat1 = "1:%x:%d:%d:%d"
	cursorFormat  = "2:%x:%d:%d:%d:%x"
)

func (c cursor) String() string {
	return fmt.Sprintf(cursorFormat, c.catalog, c.part, c.at.Offset, c.at.Line, c.tried)
}

func parseCursor(s string) (c cursor, err error) {
	if s == "" {
		return c, nil
	}
	canonical := ""
	if _, err := fmt.Sscanf(s, cursorFormat, &c.catalog, &c.part, &c.at.Offset, &c.at.Line, &c.tried); err == nil {
		canonical = c.String()
	} else if _, err := fmt.Sscanf(s, cursorFormat1, &c.catalog, &c.part, &c.at.Offset, &c.at.Line); err == nil {
		canonical, c.tried = fmt.Sprintf(cursorFormat1, c.catalog, c.part, c.at.Offset, c.at.Line), unknownOptions
	}
	if canonical != s || c.at.Offset < 0 || c.at.Line < 0 {
		return cursor{}, fmt.Errorf("the cursor %q in raw was written by another kind of source or a newer twgd", s)
	}
	return c, nil
}
