// Package config decodes a YAML file into a struct and reports all mistakes at once, with their
// positions in the file. It contains no options itself.
//
// Each option exists once, as a tagged struct field in the package that uses it. Decoding,
// defaults, checks, the JSON Schema, the annotated example, the effective configuration and the
// reference all come from these tags, through the tree in format.go. So they always have the same
// options. The tags are
//
//	yaml      the key
//	doc       one sentence on what it does
//	default   the value if the key is missing, in YAML
//	auto      in words, a default that depends on other keys
//	required  why the key is required
//	replaces  a required key of the same mapping; the file has exactly one of the two
//	enum      the allowed values, separated by |
//	min, max  limits, in YAML
//	pattern   a regular expression for the text; form says the same in words
//	form      in words, the allowed values, if a pattern or a check decides
//	example   the value in the annotated example; a leading # comments the line out
//	secret    the value is never printed
//	empty     of a secret: whether a reference may leave it empty; see secrets.go
//	login     the key makes a connector log in: true, user or url; see secrets.go
//	formerly  a deprecated name of the key, which is accepted with a warning
//	choice    of an embedded Choice: which of the format's kinds it accepts
//	optional  of an embedded Choice: the mapping may have no kind
//
// Further tags say what an edit of the key means, and whether nodes must agree on it. [Class] lists them.
//
// Values with a special syntax have their own types: Size, Duration, Location, Address, Secret.
// Each type decodes itself (UnmarshalText), encodes itself (String, which decodes to the same
// value), and describes its syntax in words (Form) and as a regular expression for editors
// (Pattern).
package config

import (
	"encoding"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Format describes the content of a file.
type Format struct {
	File     any                               // a pointer to the struct of the whole file
	Kinds    map[string][]Kind                 // by the value of the choice tag
	Location func(url string) error            // checks a location beyond its syntax; may be nil
	AllowMem bool                              // allow mem: locations, for tests
	ReadFile func(path string) ([]byte, error) // for ${file:path}; nil means the file system
	Only     string                            // the one section that is read, without its secrets, whatever the others have; empty means all

	// Unused reports whether the caller does not use the credential at path. It then stays empty if
	// its variable or file is unavailable. If Unused is nil, all credentials are required.
	Unused func(path string) bool

	// Binary lists the options that take a ${file:path} as bytes: a byte order mark is part of the value.
	Binary []string
}

// Kind is one kind of a choice. Name is its key.
type Kind struct {
	Name, Doc string
	New       func() any // returns a pointer to a zero option struct
}

// Choice holds one of several kinds: Kind is its key, Options a pointer to the kind's option
// struct.
type Choice[T any] struct {
	Kind    string
	Options T
}

// Report records a problem. key is the path below the options, as in brokers[0]. found is the value
// as written, or empty if there is none to show. problem says what is wrong and what would be
// right, without repeating the value.
type Report = func(key, found, problem string)

// Loaded is a decoded file, for printing it.
type Loaded struct {
	// Warnings describes values that are valid but probably unintended. It quotes none of them.
	Warnings []string

	spec   *field
	value  reflect.Value
	hidden map[string]bool // paths with values from other files, which are secret
	file   *File
}

// field describes one option, from its tags and its type. This package uses options only through a
// tree of fields.
type field struct {
	formerly string // deprecated name
	replaces string // the required key that this one may stand in for

	name  string
	index []int // in the parent struct
	shape shape
	typ   reflect.Type

	doc, auto, form, example, required string

	def      *string // in YAML
	enum     []string
	min, max string
	pattern  *regexp.Regexp
	secret   bool
	empty    string // the tag
	login    login

	declared  declaration
	omittable bool // see omitted

	fields []*field // of a struct: its keys
	choice *choice  // of a struct: the kinds, of which one is given
	elem   *field   // of a list or a map
}

// shape is the form of a value in YAML.
type shape uint8

const (
	text    shape = iota // a Go string
	boolean              // true, false
	whole                // a whole number
	number               // a Go float64
	formed               // text that its type decodes: sizes, durations, locations
	mapping              // a struct
	list                 // a slice
	table                // a map with the user's own keys
	free                 // any value, as JSON
)

// choice is a set of kinds. A mapping has exactly one of them.
type choice struct {
	index []int  // index of the Choice in the parent struct
	what  string // source or sink
	kinds []kind

	optional bool // the mapping may also have none
}

type kind struct {
	name, doc string
	options   func() any
	spec      *field
}

// former is a type that decodes its own text and describes its syntax.
type former interface {
	Form() string
	Pattern() string
}

// numbers reports whether the type also accepts a plain whole number.
func (f *field) numbers() bool {
	n, ok := reflect.Zero(f.typ).Interface().(interface{ Numbers() bool })
	return ok && n.Numbers()
}

// spec returns the tree for the whole file. It panics if a struct has an unsupported type or tag,
// which is a bug that every test finds.
func (f Format) spec() *field { return structure(reflect.TypeOf(f.File).Elem(), f.Kinds) }

// structures has the tree of each struct type that does not depend on the kinds, because parsing all tags takes longer
// than loading a file. Only the root of such a tree is copied, so the fields below it must not be changed.
var structures sync.Map

func structure(t reflect.Type, kinds map[string][]Kind) *field {
	if known, ok := structures.Load(t); ok {
		return new(known.(field))
	}
	f := &field{shape: mapping, typ: t}
	for sf := range fieldsOf(t) {
		if what := sf.Tag.Get("choice"); what != "" {
			f.choice = &choice{sf.Index, what, kindsOf(what, kinds), sf.Tag.Get("optional") == "true"}
		} else if name := sf.Tag.Get("yaml"); name != "" {
			f.fields = append(f.fields, option(sf, name, kinds))
		}
	}
	if !f.hasChoice() {
		structures.Store(t, *f)
	}
	return f
}

// hasChoice reports whether the field or one below it selects a kind.
func (f *field) hasChoice() bool {
	return f.choice != nil || f.elem != nil && f.elem.hasChoice() || slices.ContainsFunc(f.fields, (*field).hasChoice)
}

func fieldsOf(t reflect.Type) func(func(reflect.StructField) bool) {
	return func(yield func(reflect.StructField) bool) {
		for i := range t.NumField() {
			if sf := t.Field(i); sf.IsExported() && !yield(sf) {
				return
			}
		}
	}
}

func kindsOf(what string, all map[string][]Kind) (kinds []kind) {
	for _, k := range all[what] {
		kinds = append(kinds, kind{k.Name, k.Doc, k.New, k.spec(what, all)})
	}
	if len(kinds) == 0 {
		panic("config: no kinds of " + what)
	}
	return kinds
}

// spec returns the tree of the kind's options.
func (k Kind) spec(choice string, all map[string][]Kind) *field {
	spec := structure(reflect.TypeOf(k.New()).Elem(), all)
	spec.name = k.Name
	spec.doc = k.Doc
	spec.fields = slices.Clone(spec.fields)
	for i, f := range spec.fields {
		if !OptionsOf(choice).classifiesByName(f.declared) {
			continue
		}
		if f.declared.PerNode != SameOnAllNodes || f.declared.Reload != ReloadReopens || f.login != noLogin {
			panic("config: the option " + f.name + " of " + k.Name + " needs the tag reach, or else its tags pernode, reload and login would be ignored")
		}
		spec.fields[i] = f.withLoginsByName()
	}
	return spec
}

// MustFit panics if the kind's options have a type or a tag that a choice does not support.
func (k Kind) MustFit(choice string) { k.spec(choice, nil).schema() }

func option(sf reflect.StructField, name string, kinds map[string][]Kind) *field {
	t := sf.Type
	if t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Slice {
		t = t.Elem()
	}
	f := typed(t, kinds)
	tag := sf.Tag
	f.name, f.formerly, f.index = name, tag.Get("formerly"), sf.Index
	f.doc, f.auto, f.example, f.required = tag.Get("doc"), tag.Get("auto"), tag.Get("example"), tag.Get("required")
	f.replaces, f.empty = tag.Get("replaces"), tag.Get("empty")
	f.min, f.max, f.secret = tag.Get("min"), tag.Get("max"), tag.Get("secret") == "true"
	if d, ok := tag.Lookup("default"); ok {
		f.def = &d
	}
	if e := tag.Get("enum"); e != "" {
		f.enum = strings.Split(e, "|")
	}
	f.login = tagValue(sf, "login", loginValues)
	f.declared = declarationOf(sf)
	f.omittable = f.auto != "" && sf.Type.Kind() == reflect.Pointer
	f.limit(tag)
	return f
}

// in returns the option's value in its parent struct, for reading. A list may be declared as a pointer, which
// keeps that struct comparable; nil is then the empty list.
func (f *field) in(parent reflect.Value) reflect.Value {
	v := parent.FieldByIndex(f.index)
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return reflect.Zero(f.typ)
	}
	return reflect.Indirect(v)
}

// omitted reports whether the option is a list that the file leaves out, and whose default depends on other keys. It must
// be declared as a pointer, which stays nil, so that it differs from an empty list.
func (f *field) omitted(parent reflect.Value) bool {
	return f.omittable && parent.FieldByIndex(f.index).IsNil()
}

// place is in for writing.
func (f *field) place(parent reflect.Value) reflect.Value {
	v := parent.FieldByIndex(f.index)
	if v.Kind() == reflect.Pointer && v.IsNil() {
		v.Set(reflect.New(f.typ))
	}
	return reflect.Indirect(v)
}

// alternative returns the key of a mapping that may replace its key c, or nil.
func (f *field) alternative(c *field) *field {
	for _, other := range f.fields {
		if other.replaces == c.name {
			return other
		}
	}
	return nil
}

// limit sets pattern and form. For lists and tables they apply to each element.
func (f *field) limit(tag reflect.StructTag) {
	to := f
	for to.elem != nil && to.elem.shape != formed {
		to = to.elem
	}
	if form := tag.Get("form"); form != "" {
		to.form = form
	}
	if p := tag.Get("pattern"); p != "" {
		to.pattern = compiled(p)
	}
}

// patterns maps a pattern to its *regexp.Regexp. Many options share one, and each load builds the tree again.
var patterns sync.Map

func compiled(pattern string) *regexp.Regexp {
	re, ok := patterns.Load(pattern)
	if !ok {
		re, _ = patterns.LoadOrStore(pattern, regexp.MustCompile(pattern))
	}
	return re.(*regexp.Regexp)
}

// typed returns the field for a Go type, without tags.
func typed(t reflect.Type, kinds map[string][]Kind) *field {
	f := &field{typ: t}
	if t == reflect.TypeFor[JSON]() {
		f.shape = free
		return f
	}
	if reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		own := reflect.Zero(t).Interface().(former)
		f.shape, f.form, f.pattern = formed, own.Form(), compiled(own.Pattern())
		return f
	}
	switch t.Kind() {
	case reflect.String:
		f.shape = text
	case reflect.Bool:
		f.shape = boolean
	case reflect.Int, reflect.Int32, reflect.Int64:
		f.shape = whole
	case reflect.Float64:
		f.shape = number
	case reflect.Slice:
		f.shape, f.elem = list, typed(t.Elem(), kinds)
	case reflect.Map:
		f.shape, f.elem = table, typed(t.Elem(), kinds)
	case reflect.Struct:
		return structure(t, kinds)
	default:
		panic(fmt.Sprintf("config: no option can be a %s", t))
	}
	return f
}

// credential reports whether the option is a secret or the user name that goes with one.
func (f *field) credential() bool { return f.secret || f.login == userLogin }

// keys returns the keys that a mapping may have.
func (f *field) keys() (names []string) {
	for _, c := range f.fields {
		names = append(names, c.name)
	}
	if f.choice != nil {
		for _, k := range f.choice.kinds {
			names = append(names, k.name)
		}
	}
	return names
}

func (f *field) child(name string) *field {
	for _, c := range f.fields {
		if c.name == name {
			return c
		}
	}
	return nil
}

func (c *choice) kind(name string) *kind {
	if c == nil {
		return nil
	}
	for i := range c.kinds {
		if c.kinds[i].name == name {
			return &c.kinds[i]
		}
	}
	return nil
}

// names returns the names of the kinds.
func (c *choice) names() (names []string) {
	for _, k := range c.kinds {
		names = append(names, k.name)
	}
	return names
}

// allowed describes the allowed values in words.
func (f *field) allowed() string {
	var parts []string
	switch {
	case f.enum != nil:
		return strings.Join(quotedAll(f.enum), ", ")
	case f.form != "":
		parts = append(parts, f.form)
	default:
		parts = append(parts, f.shape.String())
	}
	if f.min != "" {
		parts = append(parts, "at least "+f.min)
	}
	if f.max != "" {
		parts = append(parts, "at most "+f.max)
	}
	return strings.Join(parts, ", ")
}

func (s shape) String() string {
	return [...]string{"a string", "true or false", "an integer", "a number", "a string", "a mapping", "a list", "a mapping", "any value"}[s]
}
