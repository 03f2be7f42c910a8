package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Class says how twgd treats a key: when it is edited, and when nodes compare their files. The key's tags declare it.
//
//	reach    which rows an edit affects: none, planned, new_records, new_rows or source_tables; see Reach
//	setting  of a sink's option with reach planned: row or layout; see Setting
//	opaque   true if the value may contain credentials, so that only its digest is stored
//	origin   true if the option of a source says where its records come from
//	pernode  true if the value may differ between the nodes of a cluster, or query if only the query of its URL may
//	reload   live, restart or refused; see Reload
//	when     source or sink: pernode and reload count only if the struct is used as such, and not by the quarantine
//	since    the first release that had the key, which is left out of a stream's digests while it has its default
//
// A key inherits the class of the key above it, except for since. It may replace pernode and reload. The first four
// tags count only on the topmost key that has a reach.
type Class struct {
	Reach   Reach
	Setting Setting
	Opaque  bool
	Origin  bool
	PerNode PerNode
	Reload  Reload
	Since   string

	choice    string // the tag of the nearest Choice above the key, such as sink
	isOptions bool   // the key selects a kind, so the keys below it are the kind's options

	// These are set only for a key that is classified by its name; see untagged.go.
	untagged    string // its path within the connector's options
	inList      bool   // it is in an element of a list
	inOverrides bool   // one such list is named overrides, which a digest covers in full
}

// Reach says which rows an edit of a key affects.
type Reach int

// The reaches. From NewRecords on, a plan only lists the edit.
const (
	Unclassified Reach = iota // a key outside streams, one that only groups others, or an unknown key of a custom connector
	NoRows                    // connections, limits, timing, and the storage of the same rows
	Planned                   // existing rows; the key is among the settings of a sink, or a plan finds the edit in the destination
	NewRecords                // which records arrive from now on
	NewRows                   // the values of new rows; existing rows keep theirs
	SourceTables              // a node changes the replicas of a database's tables when it loads the edit
)

// Setting says whether an option of a sink is among the stored settings that decide its rows.
type Setting int

// The kinds of settings.
const (
	NoSetting     Setting = iota
	RowSetting            // it changes rows, and a destination can have rows of several values
	LayoutSetting         // it applies to a whole destination, which cannot have rows of two values
)

// PerNode says how much of a value may differ between the nodes of a cluster.
type PerNode int

// The parts that may differ.
const (
	SameOnAllNodes PerNode = iota
	ValuePerNode           // limits, the node's own address, logins and local paths
	QueryPerNode           // the query of a URL, which has connection settings
)

// Reload says how a running node applies an edit.
type Reload int

// The ways to apply an edit.
const (
	ReloadReopens      Reload = iota // the node closes the stream and opens it again
	ReloadLive                       // the edit takes effect while everything keeps running
	ReloadNeedsRestart               // the edit waits for a restart of the node
	ReloadRefused                    // the reload fails, because stored progress belongs to the old value
)

// The values of the tags.
var (
	reachValues   = map[string]Reach{"none": NoRows, "planned": Planned, "new_records": NewRecords, "new_rows": NewRows, "source_tables": SourceTables}
	settingValues = map[string]Setting{"row": RowSetting, "layout": LayoutSetting}
	perNodeValues = map[string]PerNode{"true": ValuePerNode, "query": QueryPerNode}
	reloadValues  = map[string]Reload{"live": ReloadLive, "restart": ReloadNeedsRestart, "refused": ReloadRefused}
	whenValues    = map[string]string{sourceChoice: sourceChoice, sinkChoice: sinkChoice}
	flagValues    = map[string]bool{"true": true}

	releaseNumber = regexp.MustCompile(`^\d+\.\d+\.\d+$`)
)

// The choices to which a custom program can add kinds.
const (
	sourceChoice = "source"
	sinkChoice   = "sink"
)

// declaration is what the tags of one field say about its class.
type declaration struct {
	Class
	when string
}

// declarationOf parses the tags of a field. It panics if one is invalid, which is a bug that every test finds.
func declarationOf(sf reflect.StructField) declaration {
	d := declaration{
		Class: Class{
			Reach:   tagValue(sf, "reach", reachValues),
			Setting: tagValue(sf, "setting", settingValues),
			Opaque:  tagValue(sf, "opaque", flagValues),
			Origin:  tagValue(sf, "origin", flagValues),
			PerNode: tagValue(sf, "pernode", perNodeValues),
			Reload:  tagValue(sf, "reload", reloadValues),
			Since:   sf.Tag.Get("since"),
		},
		when: tagValue(sf, "when", whenValues),
	}
	switch {
	case d.Since != "" && !releaseNumber.MatchString(d.Since):
		panicOfTag(sf, fmt.Sprintf("since:%q; write a release such as 0.6.0", d.Since))
	case d.Setting != NoSetting && d.Reach != Planned:
		panicOfTag(sf, "the tag setting, which needs the reach planned")
	case d.Opaque && d.Reach < NewRecords:
		panicOfTag(sf, "the tag opaque, which needs the reach new_records, new_rows or source_tables")
	case d.Origin && d.Reach == Unclassified:
		panicOfTag(sf, "the tag origin, which needs the tag reach")
	}
	return d
}

// tagValue returns the meaning of a tag, or the zero value if the field lacks it.
func tagValue[T comparable](sf reflect.StructField, tag string, values map[string]T) T {
	text, given := sf.Tag.Lookup(tag)
	value, known := values[text]
	if given && !known {
		panicOfTag(sf, fmt.Sprintf("%s:%q; allowed: %s", tag, text, strings.Join(slices.Sorted(maps.Keys(values)), ", ")))
	}
	return value
}

func panicOfTag(sf reflect.StructField, fault string) {
	panic("config: the option " + sf.Tag.Get("yaml") + " has " + fault)
}

// OptionsOf returns the class above the options of a kind, such as those of a source or a sink.
func OptionsOf(choice string) Class { return Class{}.kind(choice) }

// Field returns the class of the key that a struct field declares below a key of class c.
func (c Class) Field(sf reflect.StructField) Class {
	return c.below(sf.Tag.Get("yaml"), declarationOf(sf))
}

// Entry returns the class of a key that has no field, such as the user's key in a map, below a key of class c.
func (c Class) Entry(name string) Class { return c.below(name, declaration{}) }

func (c Class) below(name string, own declaration) Class {
	c.Since = own.Since
	if c.classifiesByName(own) {
		return c.byName(name)
	}
	c.isOptions = false
	if c.Reach == Unclassified {
		c.Reach = own.Reach
		c.Setting = own.Setting
		c.Opaque = own.Opaque
		c.Origin = own.Origin
	}
	if own.when == "" || own.when == c.choice {
		c.PerNode = cmp.Or(own.PerNode, c.PerNode)
		c.Reload = cmp.Or(own.Reload, c.Reload)
	}
	return c
}

// kind returns the class of a key that selects a kind of a choice, below a key of class c.
func (c Class) kind(choice string) Class {
	c.Since = ""
	c.choice = choice
	c.isOptions = true
	return c
}

// element returns the class of the elements of a list of class c.
func (c Class) element() Class {
	c.Since = ""
	if c.untagged != "" {
		return c.untaggedElement()
	}
	return c
}
