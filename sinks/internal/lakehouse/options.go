package lakehouse

import (
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// TableOptions are the options that can differ between the tables of a sink. They do not change.
type TableOptions struct {
	Terms  []mapping.Term // the items of partition_by
	Latest keyed.Options

	partitionBy []string // as configured
}

// TermsText returns partition_by as it is configured.
func (o *TableOptions) TermsText() string { return strings.Join(o.partitionBy, ", ") }

func (o *TableOptions) configured() override.Table {
	return override.Table{PartitionBy: o.partitionBy, Key: o.Latest.Key, FromValue: o.Latest.FromValue}
}

// Overrides finds the TableOptions of each topic. It is safe for concurrent use.
type Overrides struct {
	options override.Options
	all     []*TableOptions
}

// NewOverrides parses the options that a table can have. The key of each replaces that of latest.
func NewOverrides(o override.Options, latest keyed.Options, parseTerm func(string) (mapping.Term, error)) (*Overrides, error) {
	overrides := &Overrides{options: o}
	for _, configured := range o.All() {
		t := &TableOptions{Latest: latest, partitionBy: configured.PartitionBy}
		t.Latest.Key = configured.Key
		t.Latest.FromValue = configured.FromValue
		for _, text := range configured.PartitionBy {
			term, err := parseTerm(text)
			if err != nil {
				return nil, fmt.Errorf("partition_by: %w", err)
			}
			t.Terms = append(t.Terms, term)
		}
		overrides.all = append(overrides.all, t)
	}
	return overrides, nil
}

// All returns the options that a table can have.
func (o *Overrides) All() []*TableOptions { return o.all }

// For returns the options that the configuration gives to a topic. Topics with equal options get the same pointer.
func (o *Overrides) For(topic string) *TableOptions {
	wanted := o.options.For(topic)
	for _, t := range o.all {
		if t.configured().Equal(wanted) {
			return t
		}
	}
	panic("lakehouse: override.Options.All lacks the options of topic " + topic)
}

// CheckShared returns an error if another topic has given a topic's table other options. That is possible if their names
// differ only in characters that the name of a table cannot have.
func (o *Overrides) CheckShared(t Table, topic string) error {
	if t.Options() == o.For(topic) {
		return nil
	}
	return tablesink.Blocked("topic %s shares it with a topic for which overrides has other options; "+
		"make the pattern match both, or keep them apart with rename_topic", topic)
}
