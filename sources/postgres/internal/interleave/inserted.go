package interleave

import "github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"

// inserted has the keys of rows that were inserted during the copy, which a history should not get twice. Any may be missing.
type inserted struct {
	keys map[string]bool
	size int
	id   []byte
}

func (in *inserted) observe(c *Change, key []int, limit int) {
	switch {
	case c.Kind == pgoutput.Truncate || key == nil:
		*in = inserted{}
	case c.Kind != pgoutput.Insert:
		in.id = appendIdentity(in.id[:0], c.Old, key)
		delete(in.keys, string(in.id))
	case in.size < limit && !IsPartial(c.New):
		if in.keys == nil {
			in.keys = map[string]bool{}
		}
		in.id = appendIdentity(in.id[:0], c.New, key)
		in.keys[string(in.id)], in.size = true, in.size+len(in.id)+valueOverhead
	}
}
