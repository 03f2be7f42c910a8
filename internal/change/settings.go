package change

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/override"
)

// Settings are the options that decide the rows of one sink, by their paths. Defaults are omitted, so that an option
// which a later release adds is no edit.
type Settings map[string]string

// The settings that describe a derived table.
const (
	Query  = "query"  // the hash of its plan
	From   = "from"   // "true" if the sink takes one
	Unnest = "unnest" // "true" if its rows have an index
)

// SettingsOf reads the options of a sink, and the section decode, which is nil if the sink stores bytes.
func SettingsOf(sink, decode any) Settings {
	s := Settings{}
	s.add("", reflect.ValueOf(sink), "", OfSink.class(), func(c config.Class) bool { return c.Setting != config.NoSetting })
	s.add("decode", reflect.ValueOf(decode), "", OfDecode.class(), func(c config.Class) bool {
		return c.Reach == config.Planned || c.Reach == config.Unclassified // the latter are decode.value and decode.key
	})
	return s
}

// add adds the value of a key, unless it is the default. Of the keys below it, add takes those whose class is wanted.
func (s Settings) add(path string, v reflect.Value, byDefault string, class config.Class, wanted func(config.Class) bool) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid(), v.Kind() == reflect.Slice && v.Len() == 0:
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if key := field.Tag.Get("yaml"); key != "" && wanted(class.Field(field)) {
				s.add(strings.TrimPrefix(path+"."+key, "."), value, field.Tag.Get("default"), class.Field(field), wanted)
			}
		}
	case v.Type() == reflect.TypeFor[config.Secret]():
	case v.Type() == reflect.TypeFor[override.Rules](): // one setting, because the order of the rules matters
		s[path] = v.Interface().(override.Rules).String()
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			s.add(fmt.Sprint(path, ".", i), v.Index(i), "", class, wanted)
		}
	case v.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			s.add(path+"."+key.String(), value, "", class, wanted)
		}
	default:
		if text := fmt.Sprint(v); text != byDefault && text != "" {
			s[path] = text
		}
	}
}

// Digest identifies the settings.
func (s Settings) Digest() string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", map[string]string(s)))) // fmt sorts the keys
}

// Differences returns the paths whose values differ, in ascending order.
func (s Settings) Differences(other Settings) []string {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(s)), maps.Keys(other))
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return s[path] == other[path] })
}

// With returns a copy in which a setting has a value. The empty one stands for the default.
func (s Settings) With(path, value string) Settings {
	out := Settings{}
	maps.Copy(out, s)
	out[path] = value
	if value == "" {
		delete(out, path)
	}
	return out
}

// WithQuery returns a copy that has the plan with a hash, or no query for the empty one.
func (s Settings) WithQuery(hash string) Settings {
	if hash == "" {
		return s.With(Query, "").With(From, "")
	}
	return s.With(Query, hash).With(From, "true")
}

// InEffect returns the settings with which a node writes before an apply: the layout and the types that wait for it
// are the earlier ones. Taking such an edit back therefore leaves nothing to do.
func (k *Sink) InEffect(earlier Settings, columns []Column) Settings {
	s := k.Settings
	if s[From] != earlier[From] || s[Unnest] != earlier[Unnest] { // the sink is blocked
		return earlier
	}
	out := maps.Clone(s)
	for _, path := range s.Differences(earlier) {
		if k.isLayout(path) || slices.ContainsFunc(columns, func(c Column) bool { return c.waits() && c.declaredAt(path) }) {
			out[path] = earlier[path]
		}
	}
	maps.DeleteFunc(out, func(_, value string) bool { return value == "" })
	return out
}

// isLayout reports whether a setting applies to the whole destination, which cannot have rows of two of its values.
func (k *Sink) isLayout(path string) bool {
	return path == From || path == Unnest || k.Keys.ClassAt(path).Setting == config.LayoutSetting
}

const queryEdited = "the query, or a function or lookup that it uses, has changed"

// describe words the edit of one setting.
func describe(path, from, to string) string {
	name, isColumn := strings.CutPrefix(path, "decode.value.columns.")
	switch {
	case path == Query:
		return queryEdited
	case (path == From || path == Unnest) && from == "":
		return path + " was added"
	case path == From || path == Unnest:
		return path + " was removed"
	case isColumn && from == "":
		return fmt.Sprintf("column %s is declared as %s", name, to)
	case isColumn && to == "":
		return fmt.Sprintf("column %s is no longer declared, but is still filled", name)
	case isColumn:
		path = "column " + name
	case from == "":
		from = "the default"
	case to == "":
		to = "the default"
	}
	return fmt.Sprintf("%s: %s -> %s", path, from, to)
}
