package change

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
)

// WholeStream takes the place of a sink's name for the Forward settings of a stream. No sink can have this name.
const WholeStream = "~stream"

// Forward has the settings of a stream whose edits no apply carries to existing rows. A plan only lists them.
type Forward struct {
	Settings Settings // as configured
	Keys     Keys
	State
}

// Keys classifies the stored settings of each section of a stream.
type Keys struct {
	Stream config.Structs
	Source config.Structs
	Decode config.Structs            // decode.value and decode.key
	Sinks  map[string]config.Structs // by id
}

const digestPrefix = "digest:"

// AddForward adds the Forward settings of a section, which is the struct options at a path.
func (s Settings) AddForward(section Section, path string, options reflect.Value) {
	options = reflect.Indirect(options)
	if options.Kind() != reflect.Struct {
		return
	}
	for field, value := range options.Fields() {
		key := field.Tag.Get("yaml")
		if key == "" {
			continue
		}
		class := section.class().Field(field)
		if class.Reach < config.NewRecords {
			continue
		}
		found := Settings{}
		found.add(path+key, value, field.Tag.Get("default"), class, func(config.Class) bool { return true })
		if len(found) > 0 && class.Opaque {
			s.AddDigest(path+key, found.Digest())
		} else {
			maps.Copy(s, found)
		}
	}
}

// AddDigest sets a setting to a value that plans compare, but neither store nor show.
func (s Settings) AddDigest(path, value string) {
	s[path] = digestPrefix + Settings{path: value}.Digest()
}

// reachAt classifies the path of a Forward setting. It also returns the path of its sink, if it has one.
func (k *Keys) reachAt(path string) (_ config.Reach, sink string) {
	keys := append(strings.Split(path, "."), "", "")
	switch keys[0] {
	case "source":
		return k.Source.ClassAt(keys[1]).Reach, ""
	case "decode":
		return k.Decode.ClassAt(keys[2]).Reach, ""
	case "sinks":
		return k.Sinks[keys[1]].ClassAt(keys[2]).Reach, "sinks." + keys[1]
	}
	return k.Stream.ClassAt(keys[0]).Reach, ""
}

// Loaded reports whether a node has run with the configured settings, or an apply has accepted them.
func (w *Forward) Loaded() bool {
	return slices.ContainsFunc(w.Written, func(old Settings) bool { return maps.Equal(old, w.Settings) })
}

// Step returns the step that lists the edits, which has no reasons if there are none. lasting describes those edits
// that leave old values behind. planned reports whether another step applies the edit of a sink's option.
func (w *Forward) Step(planned func(sink, key string) bool) (s Step, lasting []string) {
	s = Step{Kind: Keep, Text: "only new rows follow the edit", Optional: true, Phase: AfterSinks}
	for _, old := range w.Written {
		for _, path := range w.Settings.Differences(old) {
			reach, sink := w.Keys.reachAt(path)
			if reach < config.NewRecords || old[sink] != w.Settings[sink] {
				continue
			}
			if sink != "" && planned(strings.TrimPrefix(sink, "sinks."), strings.TrimPrefix(path, sink+".")) {
				continue
			}
			reason := describe(path, old[path], w.Settings[path])
			if strings.HasPrefix(cmp.Or(old[path], w.Settings[path]), digestPrefix) {
				reason = path + " has changed"
			}
			s.Reasons = appendNew(s.Reasons, reason)
			s.Effects = appendNew(s.Effects, consequence(path, reach))
			if strings.HasPrefix(path, "source.") && (reach == config.NewRows || strings.HasSuffix(path, "clude_columns")) {
				lasting = appendNew(lasting, reason)
			}
			if reach == config.SourceTables {
				s.Text = "the source's tables follow the edit once a node loads it"
				s.Optional = w.Loaded()
			}
		}
	}
	return s, lasting
}

// consequence says which rows follow the edit of a Forward setting, and where the old values remain.
func consequence(path string, reach config.Reach) string {
	switch key := path[strings.LastIndexByte(path, '.')+1:]; {
	case key == "exclude_columns", key == "include_columns":
		return "replicas that follow migrations drop the columns that are now excluded, and a table that gains a column may be copied again; " +
			"excluded values remain in raw, in all other sinks, and in earlier versions of Delta and Iceberg tables"
	case reach == config.SourceTables && (key == "numeric" || key == "text_columns"):
		return "tables whose columns get another type may be copied again; raw and the histories keep the earlier values"
	case reach == config.SourceTables:
		return "added tables are copied unless copy is false; the rows of removed tables remain in raw and in all sinks"
	case strings.HasPrefix(path, "dedup"):
		return "with mode: drop, a record that the new settings take for a duplicate never reaches the sinks, even if you undo the edit"
	case key == "retain":
		return "nodes delete the files of this sink that are older than retain, including existing ones"
	case key == "schema":
		return "existing rows keep their values; `twgd sink rebuild` decodes their records again"
	case reach == config.NewRows && strings.HasPrefix(path, "source."):
		return "nothing is read from the source again, so raw and all sinks keep the values that were read before"
	}
	return "existing rows and columns stay as they are"
}
