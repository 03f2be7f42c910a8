package config

import (
	"fmt"
	"strings"
)

// Example returns a valid file with every key, its default and its description. A line after a
// leading # is an alternative to the line above, or a key whose default depends on other keys.
func (f Format) Example() []byte {
	w := &exampler{}
	w.b.WriteString("# Write sizes as 16MiB or 64KB, durations as 250ms, 5m or 30d. ${NAME} and ${NAME:-default} expand to environment variables,\n" +
		"# ${file:/path} to a file's content; a literal ${ is written $${.\n")
	for _, c := range f.spec().fields {
		w.b.WriteString("\n")
		w.field(c, "", "")
	}
	return []byte(w.b.String())
}

type exampler struct{ b strings.Builder }

// line writes text and, in a fixed column, its description.
func (w *exampler) line(text, comment string) {
	if comment == "" {
		w.b.WriteString(text + "\n")
		return
	}
	fmt.Fprintf(&w.b, "%-52s # %s\n", text, comment)
}

// field writes a key. first is the prefix of its first line: the indent, or the dash of a list
// item. The lines below it have indent.
func (w *exampler) field(f *field, first, indent string) {
	switch {
	case f.replaces != "":
		w.line(indent+"# "+f.name+": …", f.doc)
	case f.shape == mapping:
		w.line(first+f.name+":", f.doc)
		w.keys(f, indent+"  ", indent+"  ")
	case f.shape == list && f.elem.shape == mapping && f.example == "#":
		w.line(indent+"# "+f.name+":", f.doc)
		w.items(f.elem, indent+"#   ")
	case f.shape == list && f.elem.shape == mapping:
		w.line(first+f.name+":", f.doc)
		w.items(f.elem, indent+"  ")
	case strings.HasPrefix(f.example, "#"):
		w.line(indent+"# "+f.name+": "+f.example[1:], f.comment())
	default:
		w.line(first+f.name+": "+f.value(), f.comment())
	}
}

// keys writes the keys of a mapping.
func (w *exampler) keys(f *field, first, indent string) {
	for _, c := range f.fields {
		w.field(c, first, indent)
		first = indent
	}
	if f.choice != nil && (f.choice.what == "source" || f.choice.optional) {
		for i, k := range f.choice.kinds {
			w.kind(k, indent, i > 0 || f.choice.optional)
		}
	}
}

// kind writes the options of one kind. All kinds but the first are commented out, because a mapping
// has one.
func (w *exampler) kind(k kind, indent string, comment bool) {
	if comment {
		w.line(indent+"# "+k.name+": …", k.doc)
		return
	}
	w.line(indent+k.name+":", k.doc)
	w.keys(k.spec, indent+"  ", indent+"  ")
}

// items writes one item of a list, or for a choice one item of each kind.
func (w *exampler) items(f *field, indent string) {
	if f.choice == nil {
		w.keys(f, indent+"- ", indent+"  ")
		return
	}
	for _, k := range f.choice.kinds {
		named := *f
		named.fields = append([]*field(nil), f.fields...)
		name := *named.fields[0]
		name.example = k.name
		named.fields[0] = &name
		w.keys(&named, indent+"- ", indent+"  ")
		w.kind(k, indent+"  ", false)
	}
}

// value returns the value for the example.
func (f *field) value() string {
	value := f.example
	switch {
	case f.shape == list || f.shape == table:
		if value == "" {
			return "[]"
		}
		return value
	case value == "" && f.def != nil:
		value = *f.def
	}
	n := scalarNode(value, "!!str")
	if f.shape == boolean || f.shape == whole || f.shape == number {
		n = scalarNode(value, "")
	}
	n.Value = value // not escaped, because an example may contain ${NAME}
	return strings.TrimSuffix(string(encode(n)), "\n")
}

// comment returns the description of a key, the allowed values, and its default if the value does
// not show it.
func (f *field) comment() string {
	c := f.doc
	if f.enum != nil {
		c += " " + strings.Join(quotedAll(f.enum), " | ") + "."
	}
	if f.auto != "" {
		c += " Default: " + f.auto + "."
	} else if f.def != nil && *f.def != "" && f.example != "" {
		c += " Default: " + quoted(*f.def) + "."
	}
	return c
}

// quoted returns a value in YAML. Texts that are empty or would be parsed as null get quotes.
func quoted(s string) string {
	if m := look(s); m == isNull {
		return `"` + s + `"`
	}
	return s
}

func quotedAll(list []string) (out []string) {
	for _, s := range list {
		out = append(out, quoted(s))
	}
	return out
}
