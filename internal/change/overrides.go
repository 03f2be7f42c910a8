package change

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/override"
)

// This file finds the tables whose partition_by or key an edit changes, if the sink has or had overrides.

// The settings that together decide the options of each table.
const (
	overridesKey   = "overrides"
	partitionByKey = "partition_by"
	keyKey         = "key"
	keyFromKey     = "key_from"
)

// editsSomeTables reports whether the edit of a setting concerns only the tables whose own options it changes.
func (k *Sink) editsSomeTables(path string, old Settings) bool {
	hasOverrides := old[overridesKey] != "" || k.Settings[overridesKey] != ""
	return hasOverrides && (path == overridesKey || path == partitionByKey || path == keyKey)
}

// ofTable returns the settings partition_by, key and key_from as they apply to the table of a renamed topic.
func (s Settings) ofTable(rules override.Rules, name string) Settings {
	table := Settings{partitionByKey: s[partitionByKey], keyKey: s[keyKey]}
	rule := rules.For(name)
	if rule.KeyFrom != cmp.Or(s[keyFromKey], "key") { // an edit of the sink's own key_from concerns all tables
		table[keyFromKey] = rule.KeyFrom
	}
	for path, list := range map[string]*[]string{partitionByKey: rule.PartitionBy, keyKey: rule.Key} {
		switch {
		case list == nil:
		case len(*list) == 0:
			table[path] = ""
		default:
			table[path] = fmt.Sprint(*list)
		}
	}
	return table
}

// tableEdits is the effect of the settings for which editsSomeTables is true, and of a query for some topics.
type tableEdits struct {
	found   bool     // such a setting was edited, even if no table is affected
	reasons []string // for users
	topics  []string // whose tables get other options, or another query
	rekeyed []string // those of topics whose tables get another key
}

// tableEdits compares the options of each table that has records in raw.
func (f *Facts) tableEdits(k *Sink) (edits tableEdits) {
	edits.found = k.ByTopic
	edits.topics = slices.Clone(k.Requeried)
	for _, old := range k.Written {
		if !slices.ContainsFunc(k.Settings.Differences(old), func(path string) bool { return k.editsSomeTables(path, old) }) {
			continue
		}
		edits.found = true
		if old[overridesKey] != k.Settings[overridesKey] {
			edits.reasons = appendNew(edits.reasons, "overrides has changed")
		}
		for _, path := range []string{keyKey, partitionByKey} {
			if old[path] != k.Settings[path] {
				edits.reasons = appendNew(edits.reasons, describe(path, old[path], k.Settings[path]))
			}
		}
		f.compareTables(&edits, old, k)
	}
	return edits
}

func (f *Facts) compareTables(edits *tableEdits, old Settings, k *Sink) {
	oldRules, unreadable := override.Parse(old[overridesKey])
	rules, _ := override.Parse(k.Settings[overridesKey]) // this process has written it
	topics := record.TopicNames(slices.Collect(maps.Keys(f.Raw)))
	if len(topics) > 0 && old[overridesKey] != k.Settings[overridesKey] {
		for _, i := range (override.Options{Rules: rules, Rename: k.Rename}).Unused(topics) {
			edits.reasons = appendNew(edits.reasons, fmt.Sprintf("overrides[%d] applies to no topic in raw", i))
		}
	}
	for _, topic := range topics {
		name := k.Rename.Apply(topic)
		before := old.ofTable(oldRules, name)
		after := k.Settings.ofTable(rules, name)
		for _, path := range []string{keyKey, keyFromKey, partitionByKey} {
			if before[path] == after[path] && unreadable == nil {
				continue
			}
			edits.reasons = appendNew(edits.reasons, describe(path, before[path], after[path]))
			edits.topics = append(edits.topics, topic)
			if path != partitionByKey && k.Settings["keep"] == "latest" {
				edits.rekeyed = append(edits.rekeyed, topic)
			}
		}
	}
}

// addTableEdits adds edits to e, which must have all other edits of the sink's settings.
func (e *Edit) addTableEdits(edits tableEdits) {
	for _, reason := range edits.reasons {
		e.addConversion(reason, true)
	}
	e.ByTable = edits.found
	e.Topics = sortedSet(edits.topics)
	if len(edits.rekeyed) > 0 && !e.Rekeyed {
		e.rekey()
		e.RekeyedTopics = sortedSet(edits.rekeyed)
	}
}

// rekeyedTopics returns the RekeyedTopics of an edit that does the work of two.
func rekeyedTopics(a, b *Edit) []string {
	if a.rekeysAll() || b.rekeysAll() {
		return nil
	}
	return sortedSet(slices.Concat(a.RekeyedTopics, b.RekeyedTopics))
}

func (e *Edit) rekeysAll() bool { return e.Rekeyed && len(e.RekeyedTopics) == 0 }

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
