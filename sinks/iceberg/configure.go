package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// This file reports the existing tables that differ from the options properties and sort_by, and makes them follow.

var _ ability.TableConfigurer = (*Config)(nil)

// CompareTables implements ability.TableConfigurer.
func (c *Config) CompareTables(ctx context.Context, topics []string) (ability.TableDifferences, error) {
	tables, err := withTables(ctx, c, topics, func(ctx context.Context, t *table) (*comparison, error) {
		v, err := t.load(ctx)
		if isAbsent(err) {
			return nil, nil
		}
		if err != nil {
			return nil, t.Failure("read the properties of", err)
		}
		return v.compareWithPreferences(), nil
	})
	if err != nil {
		return ability.TableDifferences{}, err
	}
	return differences(slices.DeleteFunc(tables, func(t *comparison) bool { return t == nil })), nil
}

// ConfigureTables implements ability.TableConfigurer.
func (c *Config) ConfigureTables(ctx context.Context, topics []string) (changed int, _ error) {
	results, err := withTables(ctx, c, topics, func(ctx context.Context, t *table) (differed bool, _ error) {
		err := t.transact(ctx, t.load, func(v *view) (*catalog.Change, error) {
			d := t.sink.preferences.compare(v.meta)
			if d.refusal != "" {
				return nil, blocked("%s", d.refusal)
			}
			if d.change == nil {
				return nil, nil
			}
			differed = true
			return d.change, v.tryNewFolders(ctx, d.change.Result())
		})
		if isAbsent(err) {
			return false, nil
		}
		return differed, lakehouse.Failure(t, "configure", err)
	})
	for _, differed := range results {
		if differed {
			changed++
		}
	}
	return changed, err
}

// isAbsent reports whether an error concerns a table that the sink or a repair has yet to create.
func isAbsent(err error) bool { return errors.Is(err, catalog.ErrNotFound) }

// withTables calls work for the table of each topic, several at a time. It makes no request if the sink has no preferences.
func withTables[R any](ctx context.Context, c *Config, topics []string, work func(context.Context, *table) (R, error)) ([]R, error) {
	if !c.hasPreferences() {
		return nil, nil
	}
	s, err := newSink(*c, sinks.Deps{})
	if err != nil {
		return nil, fmt.Errorf("iceberg: %w", err)
	}
	defer s.Close()
	if !s.perTopic() {
		topics = []string{""}
	}
	var tables []*table
	for _, topic := range topics {
		if t := s.tableOf(topic); !slices.Contains(tables, t) {
			tables = append(tables, t)
		}
	}
	return guard.Collect(ctx, guard.Requests, tables, work)
}

// comparison is how one table differs from the preferences of its sink.
type comparison struct {
	table              string
	written            bool // twgd has committed to it
	edits              []string
	refusal            string
	missingSortColumns []string
	unusedProperties   []string // those of columns that it lacks, in order
}

func (v *view) compareWithPreferences() *comparison {
	preferences := v.sink.preferences
	d := preferences.compare(v.meta)
	c := &comparison{table: v.Name(), written: len(v.writers()) > 0, edits: d.edits, refusal: d.refusal, missingSortColumns: d.missingSortColumns}
	used := preferences.propertiesFor(v.meta.Schema())
	for _, name := range slices.Sorted(maps.Keys(preferences.properties)) {
		if used[name] == "" {
			c.unusedProperties = append(c.unusedProperties, name)
		}
	}
	return c
}

// differences sums up the comparisons of the tables of one sink.
func differences(tables []*comparison) ability.TableDifferences {
	edits, refusals, waiting := lakehouse.TableNotes{}, lakehouse.TableNotes{}, lakehouse.TableNotes{}
	for _, t := range tables {
		edits.Add(t.table, t.edits...)
		if t.refusal != "" {
			refusals.Add(t.table, t.refusal)
		}
		if len(t.missingSortColumns) > 0 && t.written {
			waiting.Add(t.table, "sort_by has no effect until the column "+t.missingSortColumns[0]+" appears; check its name")
		}
	}
	return ability.TableDifferences{Edits: edits.Lines(), Refusals: refusals.Lines(), Waiting: append(waiting.Lines(), unusedProperties(tables)...)}
}

// unusedProperties describes the properties of columns that none of the tables has, once one of them has rows. With a
// table per topic, a column is often meant for only some.
func unusedProperties(tables []*comparison) (lines []string) {
	if !slices.ContainsFunc(tables, func(t *comparison) bool { return t.written }) {
		return nil
	}
	for _, name := range tables[0].unusedProperties {
		used := slices.ContainsFunc(tables, func(t *comparison) bool { return !slices.Contains(t.unusedProperties, name) })
		if !used {
			lines = append(lines, "the property "+name+" has no effect until its column appears; check its name")
		}
	}
	return lines
}

// preferenceWarnings describes how some tables differ from the preferences of their sink.
func preferenceWarnings(tables []facts) []string {
	var compared []*comparison
	for _, t := range tables {
		if t.comparison != nil {
			compared = append(compared, t.comparison)
		}
	}
	return warningsAbout(differences(compared))
}

func warningsAbout(d ability.TableDifferences) (warnings []string) {
	for _, edit := range d.Edits {
		warnings = append(warnings, fmt.Sprintf("%s is pending; run %v", edit, remedy.ErrApply))
	}
	return slices.Concat(warnings, d.Refusals, d.Waiting)
}

// warnOfPreferences logs how a table that is about to get rows differs from the preferences.
func (v *view) warnOfPreferences() {
	found := differences([]*comparison{v.compareWithPreferences()})
	if v.sink.perTopic() { // the status tells whether any table has the columns
		found.Waiting = nil
	}
	text := strings.Join(warningsAbout(found), "; ")
	if text != "" && v.stage == nil {
		text = strings.ReplaceAll(text, "table "+v.Name()+": ", "") // warn names the table
		v.warn("the Iceberg table differs from properties or sort_by", errors.New(text))
	}
}
