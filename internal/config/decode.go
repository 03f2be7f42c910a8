package config

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"
)

// File is a configuration file during decoding. The decoder walks through the file and the tree of
// fields together and does not stop at mistakes: it records the problem, sets the default, and
// continues. Paths look like streams[0].raw.to.
type File struct {
	expander
	format   Format
	problems Problems
	at       map[string]position // position of each path in the file
	bad      map[string]bool     // paths with a recorded problem
	hidden   map[string]bool     // paths whose value came from another file
	emptied  map[string]bool     // paths of secrets that a reference has left empty
	secrets  []string            // all secret values
	aliased  int                 // number of nodes visited below aliases
	inAlias  int
	warnings []string
	source   *texts
	loaded   *Loaded
}

func newFile(f Format, e expander) *File {
	return &File{expander: e, format: f, at: map[string]position{}, bad: map[string]bool{}, hidden: map[string]bool{}, emptied: map[string]bool{}}
}

// OptionTypes returns the types of the options of all kinds of a choice.
func (d *File) OptionTypes(choice string) (types []reflect.Type) {
	for _, k := range d.format.Kinds[choice] {
		types = append(types, reflect.TypeOf(k.New()))
	}
	return types
}

// Given reports whether the file has the key.
func (d *File) Given(path string) bool {
	_, ok := d.at[path]
	return ok
}

// Noted reports whether the path has a recorded problem.
func (d *File) Noted(path string) bool { return d.bad[path] }

// Line returns the line of the path, or of its nearest parent in the file.
func (d *File) Line(path string) int { return d.place(path).line }

// Order compares the positions in the file of two keys of the mapping at a path.
func (d *File) Order(path, a, b string) int {
	p, q := d.place(join(path, word(a))), d.place(join(path, word(b)))
	if p.line != q.line {
		return p.line - q.line
	}
	return p.column - q.column
}

// Hidden reports whether the path, or one below it, has a value that must not be printed because it
// came from another file.
func (d *File) Hidden(path string) bool {
	if d.hidden[path] {
		return true
	}
	for p := range d.hidden {
		if strings.HasPrefix(p, path+".") || strings.HasPrefix(p, path+"[") {
			return true
		}
	}
	return false
}

// Hide marks the path's value as derived from a hidden one.
func (d *File) Hide(path string) { d.hidden[path] = true }

// Secret registers a text that no message may contain.
func (d *File) Secret(text string) { d.secrets = append(d.secrets, text) }

// Shown returns a value for use in a message.
func (d *File) Shown(path, value string) string {
	if d.hidden[path] {
		return hidden
	}
	return Quote(value)
}

// Report returns a function that records problems of the keys below path.
func (d *File) Report(path string) Report {
	return func(key, found, problem string) {
		p := Problem{Text: problem}
		if found != "" {
			p.Found = d.Shown(join(path, key), found)
		}
		d.Problem(join(path, key), p)
	}
}

// position in the file; both numbers begin at 1.
type position struct{ line, column int }

func positionOf(n *yaml.Node) position { return position{n.Line, n.Column} }

// most is the maximum number of nodes visited below aliases. Nested aliases can expand to more than
// fits into memory.
const most = 10000

// decode decodes n into v.
func (d *File) decode(f *field, n *yaml.Node, v reflect.Value, path string) {
	if _, seen := d.at[path]; !seen {
		d.at[path] = positionOf(n)
	}
	if n.Kind == yaml.AliasNode {
		d.inAlias++
		defer func() { d.inAlias-- }()
		n = n.Alias
	}
	if d.inAlias > 0 {
		if d.aliased++; d.aliased == most {
			d.Problem(path, Problem{Text: "YAML aliases expand to more than 10,000 nodes"})
		}
		if d.aliased >= most {
			return
		}
	}
	switch f.shape {
	case mapping:
		d.mapping(f, n, v, path)
	case list:
		d.list(f, n, v, path)
	case table:
		d.table(f, n, v, path)
	case free:
		d.free(f, n, v, path)
	default:
		d.scalar(f, n, v, path)
	}
}

// empty reports whether n is a key without a value. For a mapping or list that means that it is
// empty.
func empty(n *yaml.Node) bool {
	m, err := meaningOf(n)
	return n.Kind == yaml.ScalarNode && err == nil && m == isNull
}

func (d *File) mapping(f *field, n *yaml.Node, v reflect.Value, path string) {
	f.preset(v)
	if n.Kind != yaml.MappingNode && !empty(n) {
		d.wrong(f, n, path)
		return
	}
	given := map[string]bool{}
	for key, value := range d.pairs(n, path) {
		key = d.renamed(f, key, path)
		if given[key.Value] {
			d.problemAt(positionOf(key), join(path, key.Value), Problem{Text: "also set under its deprecated name " + f.child(key.Value).formerly + "; remove that key"})
			continue
		}
		given[key.Value] = true
		d.key(f, key, value, v, path)
	}
	for _, c := range f.fields {
		if other := f.alternative(c); other != nil && given[other.name] {
			if given[c.name] {
				d.Problem(join(path, other.name), Problem{Text: "set either " + c.name + " or " + other.name + ", not both"})
			}
		} else if !given[c.name] && c.required != "" {
			d.Problem(join(path, c.name), Problem{Text: "missing required key: " + c.required})
		}
	}
	d.checkEmptied(f, v, path)
	d.chosen(f, v, path)
}

// renamed returns the key under its current name, and warns if the file has a deprecated one.
func (d *File) renamed(f *field, key *yaml.Node, path string) *yaml.Node {
	for _, c := range f.fields {
		if c.formerly != "" && c.formerly == key.Value {
			d.warnings = append(d.warnings, fmt.Sprintf("%s is deprecated; rename it to %s", join(path, c.formerly), c.name))
			current := *key
			current.Value = c.name
			return &current
		}
	}
	return key
}

// pairs yields the keys of a mapping. It reports duplicate keys and skips them.
func (d *File) pairs(n *yaml.Node, path string) func(func(key, value *yaml.Node) bool) {
	return func(yield func(key, value *yaml.Node) bool) {
		first := map[string]position{}
		for i := 0; i+1 < len(n.Content) && n.Kind == yaml.MappingNode; i += 2 {
			key := n.Content[i]
			if key.Kind != yaml.ScalarNode {
				d.problemAt(positionOf(key), path, Problem{Text: "keys must be strings", Found: described(key)})
				continue
			}
			if at, twice := first[key.Value]; twice {
				d.problemAt(positionOf(key), join(path, word(key.Value)),
					Problem{Text: fmt.Sprintf("duplicate key; first set on line %d", at.line)})
				continue
			}
			first[key.Value] = positionOf(key)
			if !yield(key, n.Content[i+1]) {
				return
			}
		}
	}
}

func (d *File) key(f *field, key, value *yaml.Node, v reflect.Value, path string) {
	below := join(path, word(key.Value))
	if c := f.child(key.Value); c != nil {
		if empty(value) && c.omitted(v) {
			d.problemAt(positionOf(key), below, Problem{Text: "the key has no value; write [] for an empty list, or remove the key to use " + c.auto})
		}
		d.decode(c, value, c.place(v), below)
	} else if k := f.choice.kind(key.Value); k != nil {
		d.options(f, k, value, v, path)
	} else {
		d.unknown(f, key, path)
	}
}

func (d *File) unknown(f *field, key *yaml.Node, path string) {
	p := Problem{Text: "unknown key", Allowed: strings.Join(f.keys(), ", "), Meant: Near(key.Value, f.keys())}
	name := key.Value
	if i := strings.IndexAny(name, ":="); i > 0 { // the rest is a value, which may be a secret
		name = name[:i]
		p.Text, p.Meant = "a key must be followed by a colon and a space", ""
	}
	d.problemAt(positionOf(key), join(path, word(name)), p)
	if p.Meant != "" {
		d.bad[join(path, p.Meant)] = true // a misspelled key is not reported as missing too
		if f.choice.kind(p.Meant) != nil {
			d.bad[join(path, f.choice.what)] = true
		}
	}
}

// options decodes the options of one kind. If there is a second kind, it reports a problem.
func (d *File) options(f *field, k *kind, n *yaml.Node, v reflect.Value, path string) {
	chosen := v.FieldByIndex(f.choice.index)
	options := reflect.ValueOf(k.options())
	d.decode(k.spec, n, options.Elem(), join(path, k.name))
	if name := chosen.FieldByName("Kind"); name.String() == "" {
		name.SetString(k.name)
		chosen.FieldByName("Options").Set(options)
	} else {
		text := fmt.Sprintf("%s is already set; a %s must have exactly one kind", name.String(), f.choice.what)
		d.Problem(join(path, k.name), Problem{Text: text})
	}
}

// chosen checks that the mapping has a kind.
func (d *File) chosen(f *field, v reflect.Value, path string) {
	if f.choice == nil || f.choice.optional || v.FieldByIndex(f.choice.index).FieldByName("Kind").String() != "" || d.bad[join(path, f.choice.what)] {
		return
	}
	d.Problem(path, Problem{Text: "the kind of " + f.choice.what + " is missing", Allowed: strings.Join(f.choice.names(), ", ")})
}

func (d *File) list(f *field, n *yaml.Node, v reflect.Value, path string) {
	f.preset(v)
	if n.Kind != yaml.SequenceNode && !empty(n) {
		d.wrong(f, n, path)
		return
	}
	for i, item := range n.Content {
		e := reflect.New(v.Type().Elem()).Elem()
		d.decode(f.elem, item, e, fmt.Sprintf("%s[%d]", path, i))
		v.Set(reflect.Append(v, e))
	}
	if f.required != "" && v.Len() == 0 {
		d.Problem(path, Problem{Text: "list must not be empty: " + f.required})
	}
}

func (d *File) table(f *field, n *yaml.Node, v reflect.Value, path string) {
	f.preset(v)
	if n.Kind != yaml.MappingNode && !empty(n) {
		d.wrong(f, n, path)
		return
	}
	m := reflect.MakeMap(v.Type())
	for key, value := range d.pairs(n, path) {
		e := reflect.New(v.Type().Elem()).Elem()
		d.decode(f.elem, value, e, join(path, word(key.Value)))
		m.SetMapIndex(reflect.ValueOf(key.Value), e)
	}
	if m.Len() > 0 {
		v.Set(m)
	}
}

func (d *File) scalar(f *field, n *yaml.Node, v reflect.Value, path string) {
	f.preset(v)
	if f.secret && d.format.Only != "" {
		return
	}
	if n.Kind != yaml.ScalarNode {
		d.wrong(f, n, path)
		return
	}
	m, err := meaningOf(n)
	if err != nil {
		d.Problem(path, Problem{Text: err.Error(), Allowed: f.allowed()})
		return
	}
	value, file, err := d.expanderFor(path).expand(n.Value)
	unused := f.credential() && d.format.Unused != nil && d.format.Unused(path)
	if err != nil && unused {
		d.bad[path] = true // keeps later checks from reporting the key as missing
		return
	}
	if d.note(f, path, value, file); err != nil {
		if name, ok := errors.AsType[unsetError](err); ok && f.empty == emptyRefused {
			err = fmt.Errorf("environment variable %s is not set; set it%s", string(name), f.orRemove())
		}
		d.Problem(path, Problem{Text: err.Error()})
		return
	}
	d.emptied[path] = !unused && f.emptiedBy(n.Value, value)
	d.put(f, v, path, value, m, value != n.Value)
}

// note remembers values that must not be printed.
func (d *File) note(f *field, path, value string, file bool) {
	if file {
		d.hidden[path] = true
	}
	if file || f.secret {
		d.secrets = append(d.secrets, value)
		if value != strings.TrimSpace(value) {
			d.warnings = append(d.warnings, path+" starts or ends with white space, which is used as part of the value; remove it unless that is intended")
		}
	}
}

// put sets v from a scalar's text. A text with expanded references gets the type of the field, if
// it looks like one.
func (d *File) put(f *field, v reflect.Value, path, value string, m meaning, expanded bool) {
	if hint, ok := f.fits(value, m, expanded); !ok {
		d.Problem(path, Problem{Text: hint, Found: d.found(f, path, value, m), Allowed: f.allowed()})
		return
	}
	if err := f.set(v, value); err != nil {
		f.preset(v)
		p := Problem{Text: err.Error(), Found: d.found(f, path, value, m), Allowed: f.allowed()}
		if p.Found != hidden {
			p.Meant = Near(value, f.enum)
		}
		d.Problem(path, p)
		return
	}
	if l, ok := v.Interface().(Location); ok && l != "" {
		d.location(f, l, path)
	}
}

// location checks a location beyond its syntax.
func (d *File) location(f *field, l Location, path string) {
	if !l.Durable() && !d.format.AllowMem {
		d.Problem(path, Problem{Text: "mem: is for tests only; its data is lost on exit", Allowed: f.allowed()})
	}
	if d.format.Location == nil {
		return
	}
	if err := d.format.Location(l.String()); err != nil {
		text := err.Error()
		if d.hidden[path] {
			text = "invalid storage location"
		}
		d.Problem(path, Problem{Text: text, Allowed: f.allowed()})
	}
}

// fits reports whether a scalar has the field's type, and if not, why.
func (f *field) fits(value string, m meaning, expanded bool) (hint string, ok bool) {
	switch f.shape {
	case boolean:
		return "expected true or false", (m == isBool || expanded) && look(value) == isBool
	case whole:
		return "expected an integer", (m == isInt || expanded) && look(value) == isInt
	case number:
		looks := look(value)
		return "expected a number", (m == isInt || m == isFloat || expanded) && (looks == isInt || looks == isFloat)
	case formed:
		return "wrong type", m == isText || m == isInt || expanded
	}
	if m == isNull && value == "" {
		if f.empty == emptyRefused {
			return "missing value; set the secret" + f.orRemove(), false
		}
		return `missing value; write "" for an empty string`, false
	}
	return "expected a string, not " + m.String() + "; put the value in quotes", m == isText || expanded
}

// found returns a value for use in a message.
func (d *File) found(f *field, path, value string, m meaning) string {
	switch {
	case f.secret || d.hidden[path]:
		return hidden
	case m == isText:
		return Quote(value)
	case value == "":
		return "nothing"
	}
	return word(value)
}

// wrong reports a value of the wrong shape. It does not show the content, which may be a secret at
// the wrong level.
func (d *File) wrong(f *field, n *yaml.Node, path string) {
	d.Problem(path, Problem{Text: "wrong type", Found: described(n), Allowed: f.shape.String()})
}

func described(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	case yaml.AliasNode:
		return "an alias"
	}
	m, _ := meaningOf(n)
	return m.String()
}

// Problem records a problem of a path, unless the path has one already. If the path is not in the
// file, the position is that of its nearest parent.
func (d *File) Problem(path string, p Problem) {
	if d.bad[path] {
		return
	}
	d.bad[path] = true
	d.problemAt(d.place(path), path, p)
}

func (d *File) problemAt(at position, path string, p Problem) {
	p.Line, p.Column, p.Path = at.line, at.column, path
	d.problems = append(d.problems, p)
}

func (d *File) place(path string) position {
	for path != "" {
		if at, ok := d.at[path]; ok {
			return at
		}
		path = path[:max(0, strings.LastIndexAny(path, ".["))]
	}
	return d.at[""]
}
