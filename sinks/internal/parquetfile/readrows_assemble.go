package parquetfile

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sinks"
)

// GroupRows builds the rows of one row group from the levels and values of its leaf columns.
type GroupRows struct {
	file   *File
	layout *sinks.RowLayout // callers may keep it, which must not keep the columns in memory
	root   storedNode
	values []datum.Value
}

// storedNode is a node of a file's schema.
type storedNode struct {
	name          string
	def, rep      int16 // the levels at which it is present, and repeats
	repeats       bool
	hidden        bool
	isList, isMap bool
	children      []storedNode
	leaves        []*storedLeaf // at or below it
}

func newGroupRows(r *File, g *file.RowGroupReader, name func(schema.Node) (string, bool)) (*GroupRows, error) {
	leaves := make([]*storedLeaf, g.NumColumns())
	calendar := r.Calendar()
	for i := range leaves {
		var err error
		if leaves[i], err = readStoredLeaf(g, i, calendar); err != nil {
			return nil, fmt.Errorf("read column %q: %w", r.MetaData().Schema.Column(i).Path(), err)
		}
	}
	a := &GroupRows{file: r, layout: &sinks.RowLayout{File: r.source.key, Typed: r.Typed()}}
	a.root.attach(r, name, r.MetaData().Schema.Root(), leaves)
	a.root.children = slices.DeleteFunc(a.root.children, func(c storedNode) bool { return c.hidden })
	for _, c := range a.root.children {
		a.layout.Columns = append(a.layout.Columns, sinks.StoredColumn{Name: c.name})
	}
	a.values = make([]datum.Value, len(a.root.children))
	return a, nil
}

// attach builds the nodes below n, which take their columns from the start of leaves.
func (n *storedNode) attach(r *File, name func(schema.Node) (string, bool), node schema.Node, leaves []*storedLeaf) {
	group, ok := node.(*schema.GroupNode)
	if !ok {
		n.leaves = leaves[:1]
		return
	}
	for i := range group.NumFields() {
		f := group.Field(i)
		child := storedNode{name: r.FieldName(f), def: n.def, rep: n.rep, repeats: f.RepetitionType() == repeated,
			isList: f.ConvertedType() == schema.ConvertedTypes.List, isMap: f.ConvertedType() == schema.ConvertedTypes.Map}
		if f.RepetitionType() != required {
			child.def++
		}
		if child.repeats {
			child.rep++
		}
		if name != nil {
			text, wanted := name(f)
			child.name, child.hidden = text, !wanted
		}
		child.attach(r, name, f, leaves[len(n.leaves):])
		n.children, n.leaves = append(n.children, child), leaves[:len(n.leaves)+len(child.leaves)]
	}
}

// Row returns a row, which is valid until the next call.
func (a *GroupRows) Row(at RowAt) (_ sinks.StoredRow, err error) {
	defer a.file.Damaged(&err)
	for _, l := range a.root.leaves {
		l.seek(at.Index)
	}
	clear(a.values)
	for i := range a.root.children {
		n := &a.root.children[i]
		if l := n.leaves[0]; n.children != nil || n.repeats {
			a.values[i] = n.read()
		} else if l.defs[l.at.level] >= n.def {
			l.value(l.at.value, &a.values[i])
		}
	}
	return sinks.StoredRow{Offset: at.Offset, Layout: a.layout, Values: a.values}, nil
}

// read consumes the next value of the node, which is a list if the node repeats.
func (n *storedNode) read() (v datum.Value) {
	first := n.leaves[0]
	if n.repeats {
		v.Kind = datum.List
	}
	if first.defs[first.at.level] < n.def {
		for _, l := range n.leaves {
			l.at.level++
		}
		return v
	}
	if !n.repeats {
		return n.readPresent()
	}
	for {
		v.Items = append(v.Items, n.readPresent())
		if int(first.at.level) >= len(first.reps) || first.reps[first.at.level] < n.rep {
			return v
		}
	}
}

func (n *storedNode) readPresent() datum.Value {
	switch {
	case n.children == nil:
		return n.leaves[0].take()
	case n.isList:
		list := n.children[0].read()
		for i, wrapper := range list.Items {
			if len(wrapper.Items) == 1 { // old writers have no group around the element
				list.Items[i] = wrapper.Items[0]
			}
		}
		return list
	case n.isMap:
		entries := n.children[0].read().Items
		for i, e := range entries {
			entries[i] = e.Items[1].Named(e.Items[0].Plain())
		}
		return datum.OfMembers(entries)
	}
	members := make([]datum.Value, 0, len(n.children))
	for i := range n.children {
		c := &n.children[i]
		if v := c.read(); !c.hidden && (c.name != Presence || v.Kind != datum.Bool || v.Int == 0) {
			members = append(members, v.Named(c.name))
		}
	}
	return datum.Value{Kind: datum.Object, Items: members}
}
