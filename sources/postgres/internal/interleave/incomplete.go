package interleave

import (
	"container/list"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// incomplete has the rows that the scan may miss, and whose events lack a value. Their keys are never stored: a restart
// finds them again in the changes. The zero value is empty.
type incomplete struct {
	rows  map[string]*list.Element
	order list.List // of *incompleteRow, oldest first
	size  int
	id    []byte
}

type incompleteRow struct {
	key       Row
	since     pgoutput.LSN
	requested bool
}

// observe follows a change, and reports whether it could. Its row becomes incomplete only if the log may be lacking it.
func (in *incomplete) observe(c *Change, key []int, lacking bool) bool {
	partial := IsPartial(c.New)
	switch {
	case c.Kind == pgoutput.Truncate:
		*in = incomplete{}
		return true
	case !partial && len(in.rows) == 0:
		return true
	case key == nil:
		return false
	}
	var e *list.Element
	if c.Kind != pgoutput.Insert {
		in.id = appendIdentity(in.id[:0], c.Old, key)
		e = in.rows[string(in.id)]
	}
	switch {
	case e != nil && !partial:
		in.remove(in.id)
	case e != nil && string(appendIdentity(nil, c.New, key)) != string(in.id):
		delete(in.rows, string(in.id))
		in.size -= sizeOf(e.Value.(*incompleteRow).key)
		in.index(e, c.New, key)
	case e == nil && partial && lacking:
		in.index(in.order.PushBack(&incompleteRow{since: c.Commit}), c.New, key)
	}
	return true
}

// index gives an element the key of a row.
func (in *incomplete) index(e *list.Element, row Row, key []int) {
	values := make(Row, len(key))
	for n, i := range key {
		values[n] = row[i]
	}
	r, id := e.Value.(*incompleteRow), appendIdentity(nil, values, nil)
	r.key, r.requested = clone(values), false
	if in.rows == nil {
		in.rows = map[string]*list.Element{}
	}
	in.remove(id) // if deletes are not published
	in.rows[string(id)], in.size = e, in.size+sizeOf(values)
}

func (in *incomplete) remove(id []byte) {
	if e := in.rows[string(id)]; e != nil {
		delete(in.rows, string(id))
		in.size -= sizeOf(in.order.Remove(e).(*incompleteRow).key)
	}
}

// request returns up to n keys to look up. While others are requested it returns n or none, to leave room for the scan.
func (in *incomplete) request(n int) (keys []Row) {
	var due []*incompleteRow
	for e := in.order.Front(); e != nil && len(due) < n; e = e.Next() {
		if r := e.Value.(*incompleteRow); !r.requested {
			due = append(due, r)
		}
	}
	if len(due) < min(n, len(in.rows)) {
		return nil
	}
	for _, r := range due {
		r.requested, keys = true, append(keys, r.key)
	}
	return keys
}

// release lets a key be requested again.
func (in *incomplete) release(key Row) {
	if e := in.rows[string(appendIdentity(nil, key, nil))]; e != nil {
		e.Value.(*incompleteRow).requested = false
	}
}

func (in *incomplete) oldest(limit pgoutput.LSN) pgoutput.LSN {
	if e := in.order.Front(); e != nil {
		return min(limit, e.Value.(*incompleteRow).since)
	}
	return limit
}
