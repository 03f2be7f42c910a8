// Package override gives some tables of a sink their own partition_by, key and key_from. It does no I/O.
package override

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/table/topicname"
)

// Rule is an item of the option overrides. Package config explains the tags. A nil option is inherited from the sink,
// and an empty one is not.
type Rule struct {
	Match       string    `yaml:"match" json:"match" required:"set a regular expression" pattern:"." form:"a regular expression" example:"'^orders'" doc:"RE2 expression that is searched for in the topic's name, after rename_topic. Use ^ and $ to match all of the name."`
	PartitionBy *[]string `yaml:"partition_by" json:"partition_by,omitempty" auto:"the sink's partition_by" example:"#[region]" doc:"Replaces the sink's partition_by for the matching tables. [] leaves them unpartitioned."`
	Key         *[]string `yaml:"key" json:"key,omitempty" auto:"the sink's key" example:"#[id]" doc:"Replaces the sink's key for the matching tables. With [], they get the key of a sink without that option."`
	KeyFrom     string    `yaml:"key_from" json:"key_from,omitempty" auto:"the sink's key_from" since:"0.7.0" enum:"|key|value" example:"#value" doc:"Replaces the sink's key_from for the matching tables. It needs key in the same override."`
}

// Rules are a sink's option overrides. The first rule that matches a table applies to it.
type Rules []Rule

// Table has the options that a rule can replace, as they apply to one table.
type Table struct {
	PartitionBy []string
	Key         []string
	FromValue   bool // key_from is value
}

// Equal reports whether both have the same options.
func (t Table) Equal(other Table) bool {
	return slices.Equal(t.PartitionBy, other.PartitionBy) && slices.Equal(t.Key, other.Key) && t.FromValue == other.FromValue
}

// compiled caches a *regexp.Regexp for each Rule.Match. It is nil for an invalid pattern, which Check reports.
var compiled sync.Map

func (r Rule) matches(name string) bool {
	cached, known := compiled.Load(r.Match)
	if !known {
		pattern, _ := regexp.Compile(r.Match)
		cached, _ = compiled.LoadOrStore(r.Match, pattern)
	}
	pattern := cached.(*regexp.Regexp)
	return pattern != nil && pattern.MatchString(name)
}

// ApplyTo returns the options of a sink with those that the rule replaces.
func (r Rule) ApplyTo(t Table) Table {
	if r.PartitionBy != nil {
		t.PartitionBy = *r.PartitionBy
	}
	if r.Key != nil {
		t.Key = *r.Key
	}
	if r.KeyFrom != "" {
		t.FromValue = r.KeyFrom == "value"
	}
	return t
}

// index returns that of the first rule that matches a renamed topic, or -1.
func (r Rules) index(name string) int {
	return slices.IndexFunc(r, func(rule Rule) bool { return rule.matches(name) })
}

// For returns the rule that applies to a renamed topic. If there is none, it returns the zero Rule, which replaces nothing.
func (r Rules) For(name string) Rule {
	if i := r.index(name); i >= 0 {
		return r[i]
	}
	return Rule{}
}

// String returns the form in which the rules are stored with the settings of a sink. It is empty if there are none.
func (r Rules) String() string {
	if len(r) == 0 {
		return ""
	}
	stored := slices.Clone(r)
	for i := range stored {
		stored[i].PartitionBy = notNull(stored[i].PartitionBy)
		stored[i].Key = notNull(stored[i].Key)
	}
	text, _ := json.Marshal([]Rule(stored)) // cannot fail
	return string(text)
}

// notNull keeps an empty list from being encoded as null, which would be read as an omitted one.
func notNull(list *[]string) *[]string {
	if list != nil && *list == nil {
		return &[]string{}
	}
	return list
}

// Parse reads what Rules.String has written.
func Parse(text string) (r Rules, err error) {
	if text != "" {
		err = json.Unmarshal([]byte(text), &r)
	}
	return r, err
}

// Options are all that decides the options of each table of a sink.
type Options struct {
	Sink   Table // the sink's own
	Rules  Rules
	Rename *topicname.Rules
}

// For returns the options of a topic's table.
func (o Options) For(topic string) Table {
	if len(o.Rules) == 0 {
		return o.Sink
	}
	return o.Rules.For(o.Rename.Apply(topic)).ApplyTo(o.Sink)
}

// All returns the options that a table can have: the sink's own, and then those of each rule.
func (o Options) All() []Table {
	all := []Table{o.Sink}
	for _, rule := range o.Rules {
		all = append(all, rule.ApplyTo(o.Sink))
	}
	return all
}

// ReplacesKeys reports whether a rule has the option key.
func (o Options) ReplacesKeys() bool {
	return slices.ContainsFunc(o.Rules, func(r Rule) bool { return r.Key != nil })
}

// Unused returns the indexes of the rules that apply to none of some topics.
func (o Options) Unused(topics []string) (unused []int) {
	used := map[int]bool{}
	for _, topic := range topics {
		used[o.Rules.index(o.Rename.Apply(topic))] = true
	}
	for i := range o.Rules {
		if !used[i] {
			unused = append(unused, i)
		}
	}
	return unused
}

// Report is config.Report.
type Report = func(key, found, problem string)

// Check reports the rules that are invalid or can have no effect. name is that of the sink's table. checkTable is called
// with the options that each rule sets, and reports problems by their keys in the rule.
func (r Rules) Check(name string, report Report, checkTable func(Rule, Report)) {
	if len(r) > 0 && !strings.Contains(name, topicname.Placeholder) {
		report("overrides", "", "this option needs a table per topic, but the destination's name has no "+topicname.Placeholder+"; set partition_by and key on the sink")
		return
	}
	for i, rule := range r {
		path := fmt.Sprintf("overrides[%d]", i)
		_, err := regexp.Compile(rule.Match)
		switch {
		case err != nil:
			report(path+".match", "", err.Error())
		case slices.ContainsFunc(r[:i], func(earlier Rule) bool { return earlier.Match == rule.Match }):
			report(path+".match", rule.Match, "an earlier override has the same pattern, and only the first match applies; merge the two")
		}
		if rule.KeyFrom != "" && rule.Key == nil {
			report(path+".key_from", "", "needs key in the same override")
		} else if rule.PartitionBy == nil && rule.Key == nil {
			report(path, "", "an override needs partition_by or key")
		}
		checkTable(rule, func(key, found, problem string) { report(path+"."+key, found, problem) })
	}
}
