package config

import (
	"reflect"
	"strings"
)

// Structs classifies stored settings, of which only the paths are known, by the structs that they may come from.
type Structs struct {
	Above Class          // the class above the keys of each struct
	Types []reflect.Type // structs, or pointers to them; the first one that has a key decides its class
}

// ClassAt returns the class of the key with which a path begins, as the rest of the path inherits it.
func (s Structs) ClassAt(path string) Class {
	name, rest, isNested := strings.Cut(path, ".")
	class := s.classOf(name)
	if isNested {
		return class.Entry(rest)
	}
	return class
}

func (s Structs) classOf(name string) Class {
	for _, t := range s.Types {
		if t != nil && t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t == nil || t.Kind() != reflect.Struct {
			continue
		}
		for sf := range fieldsOf(t) {
			if name != "" && sf.Tag.Get("yaml") == name {
				return s.Above.Field(sf)
			}
		}
	}
	return s.Above.Entry(name)
}
