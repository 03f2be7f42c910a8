package config

import (
	"cmp"
	"fmt"
	"reflect"
)

// Change is an option that differs between two files. The path has names where a list's elements have
// some: streams[orders].sinks[db].queue.
type Change struct {
	Path string `json:"path"`
	How  string `json:"how"` // changed, added, removed

	Reload Reload `json:"-"` // of the option's class
}

// Compare returns the options of two files of the same format that differ, in the order of the format.
// Values with defaults count like written ones. It names no values, since some are secret.
func Compare(from, to *Loaded) []Change {
	c := &comparer{}
	c.field(from.Root(), from.value, to.value, "")
	return c.changes
}

type comparer struct{ changes []Change }

func (c *comparer) note(key Key, path, how string) {
	c.changes = append(c.changes, Change{path, how, key.Reload})
}

func (c *comparer) field(key Key, from, to reflect.Value, path string) {
	switch f := key.field; {
	case f.shape == mapping:
		c.mapping(key, from, to, path)
	case f.shape == list && f.elem.shape == mapping && f.elem.child("name") != nil:
		c.named(key.Element(), from, to, path)
	case !reflect.DeepEqual(from.Interface(), to.Interface()):
		c.note(key, path, "changed")
	}
}

func (c *comparer) mapping(key Key, from, to reflect.Value, path string) {
	f := key.field
	for _, child := range f.fields {
		c.field(key.Below(child.name), child.in(from), child.in(to), join(path, child.name))
	}
	if f.choice == nil {
		return
	}
	was, is := from.FieldByIndex(f.choice.index), to.FieldByIndex(f.choice.index)
	k := f.choice.kind(was.FieldByName("Kind").String())
	switch kind := is.FieldByName("Kind").String(); {
	case k == nil && kind == "": // an optional choice
		return
	case k == nil || k.name != kind:
		c.note(key, join(path, kind), "changed")
		return
	}
	c.field(key.Below(k.name), was.FieldByName("Options").Elem().Elem(), is.FieldByName("Options").Elem().Elem(), join(path, k.name))
}

// named compares elements by their ids or else their names, in whatever order they stand.
func (c *comparer) named(key Key, from, to reflect.Value, path string) {
	index := cmp.Or(key.field.child("id"), key.field.child("name")).index
	find := func(list reflect.Value, name string) (reflect.Value, bool) {
		for i := range list.Len() {
			if e := list.Index(i); e.FieldByIndex(index).String() == name {
				return e, true
			}
		}
		return reflect.Value{}, false
	}
	for i := range from.Len() {
		e := from.Index(i)
		name := e.FieldByIndex(index).String()
		at := fmt.Sprintf("%s[%s]", path, name)
		if other, ok := find(to, name); ok {
			c.field(key, e, other, at)
		} else {
			c.note(key, at, "removed")
		}
	}
	for i := range to.Len() {
		name := to.Index(i).FieldByIndex(index).String()
		if _, ok := find(from, name); !ok {
			c.note(key, fmt.Sprintf("%s[%s]", path, name), "added")
		}
	}
}
