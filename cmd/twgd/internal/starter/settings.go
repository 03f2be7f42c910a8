package starter

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sources/files"
)

// setting is an option of the source. Its key may have dots, and its value is YAML.
type setting struct{ key, value, remark string }

type settings []setting

// value returns "" if the key is not set.
func (all settings) value(key string) string {
	if i := slices.IndexFunc(all, func(s setting) bool { return s.key == key }); i >= 0 {
		return all[i].value
	}
	return ""
}

// with returns a copy with further settings, which replace those of the same keys.
func (all settings) with(more ...setting) settings {
	all = slices.Clone(all)
	for _, s := range more {
		if i := slices.IndexFunc(all, func(old setting) bool { return old.key == s.key }); i >= 0 {
			all[i] = s
		} else {
			all = append(all, s)
		}
	}
	return all
}

// sections combines the settings whose keys begin alike, so that no key has a dot.
func (all settings) sections() (out settings) {
	for _, s := range all {
		section, _, nested := strings.Cut(s.key, ".")
		if !nested {
			out = append(out, s)
			continue
		}
		var inner settings
		for _, other := range all {
			if key, ok := strings.CutPrefix(other.key, section+"."); ok {
				inner = append(inner, setting{key, other.value, other.remark})
			}
		}
		var pairs []string
		remark := ""
		for _, s := range inner.sections() {
			pairs, remark = append(pairs, s.key+": "+s.value), remark+s.remark
		}
		out = out.with(setting{section, "{" + strings.Join(pairs, ", ") + "}", remark})
	}
	return out
}

func (y *document) settings(level int, all settings) {
	for _, s := range all.sections() {
		y.line(level, "%s: %s%s", s.key, s.value, remarkOf(s.remark))
	}
}

func remarkOf(text string) string {
	if text == "" {
		return ""
	}
	return " # " + termtext.Line(text)
}

var (
	settingKey = regexp.MustCompile(`^[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)*$`)
	secretKey  = regexp.MustCompile(`(password|secret|token)$`)
	bareValue  = regexp.MustCompile(`^(true|false|0|[1-9][0-9]*)$`)
	reference  = regexp.MustCompile(`^\$\{[\w:/.-]+\}$`)
)

// parseSetting reads an argument of --set. Its errors do not quote the value.
func parseSetting(argument string) (setting, error) {
	key, value, ok := strings.Cut(argument, "=")
	switch {
	case !ok || !settingKey.MatchString(key):
		return setting{}, errors.New("expected OPTION=VALUE, such as csv.delimiter=tab or 'csv.columns=[id,name]'")
	case reference.MatchString(value):
		value = `"` + value + `"`
	case secretKey.MatchString(key):
		return setting{}, fmt.Errorf("%s would be printed; refer to a variable, as in '%[1]s=${NAME}'", key)
	case strings.HasPrefix(value, "[") && strings.HasSuffix(value, "]"):
		var items []string
		for item := range strings.FieldsFuncSeq(value[1:len(value)-1], func(r rune) bool { return r == ',' }) {
			items = append(items, strings.Trim(item, ` "'`))
		}
		value = list(items...)
	case !bareValue.MatchString(value):
		value = scalar(value)
	}
	return setting{key: key, value: value}, nil
}

// setOverrides takes the arguments of --set.
func (d *draft) setOverrides() error {
	for _, argument := range d.Set {
		s, err := parseSetting(argument)
		if err != nil {
			return err
		}
		d.overrides = d.overrides.with(s)
	}
	switch {
	case d.database != nil && len(d.Set) > 0:
		return errors.New("it applies to files and topics; for a database, edit the printed configuration")
	case d.overrides.value("from") != "":
		return errors.New("give the source with --from")
	case d.topic != nil && d.overrides.value("topics_regex") != "", d.prefix != nil && d.overrides.value("topics") != "":
		return errors.New("select the topics with --from; kafka://HOST:PORT/PREFIX.* selects all tables that Debezium captures")
	case d.isSnapshot() && !d.replicates():
		return errors.New("a snapshot cannot replace the rows of Parquet files; add --delta, or write to Postgres or Iceberg")
	}
	return nil
}

func (d *draft) isSnapshot() bool { return d.files != nil && d.overrides.value("snapshot") == "true" }

// guessOptions adopts what the content of the files suggests, and reports whether that has changed the draft.
func (d *draft) guessOptions(ctx context.Context, stream *pipeline.Config) (changed bool, _ error) {
	source, ok := stream.Source.Options.(*files.Config)
	if !ok {
		return false, nil
	}
	suggestions, err := source.Suggest(ctx)
	for _, s := range suggestions {
		if d.fileSettings().value(s.Key) != "" {
			continue
		}
		value := fmt.Sprint(s.Value)
		switch v := s.Value.(type) {
		case string:
			value = scalar(v)
		case []string:
			value = list(v...)
		}
		d.guesses, changed = append(d.guesses, setting{s.Key, value, "a guess"}), true
		d.warnings = append(d.warnings, fmt.Sprintf("Guessed %s: %.80s (%s). --set overrides it.", s.Key, value, s.Reason))
	}
	return changed, err
}
