package config

import "reflect"

// Key is a key of a format, with its class.
type Key struct {
	Class
	field *field
}

// Root returns the key above the sections of the file.
func (l *Loaded) Root() Key { return Key{field: l.spec} }

// Below returns a key of the mapping k: an option, a kind, or the user's key in a map. It panics if there is no such key.
func (k Key) Below(name string) Key {
	if k.field.shape == table {
		return Key{k.Entry(name), k.field.elem}
	}
	if child := k.field.child(name); child != nil {
		return Key{k.below(name, child.declared), child}
	}
	if kind := k.field.choice.kind(name); kind != nil {
		return Key{k.kind(k.field.choice.what), kind.spec}
	}
	panic("config: unknown option " + join(k.field.name, name))
}

// Element returns the elements of the list k.
func (k Key) Element() Key { return Key{k.element(), k.field.elem} }

// ShownDefault returns the key's default as it is decoded from the output of Loaded.Show. It reports false for a list
// that is not shown unless the file has it.
func (k Key) ShownDefault() (value any, ok bool) {
	if k.field.omittable {
		return nil, false
	}
	v := reflect.New(k.field.typ).Elem()
	k.field.preset(v)
	if err := (shower{}).node(k.field, v, "").Decode(&value); err != nil {
		panic("config: default of " + k.field.name + ": " + err.Error())
	}
	return value, true
}

// IsLogin reports whether any value of the key makes a connector log in.
func (k Key) IsLogin() bool { return k.field.isLogin() }
