package postgres

import (
	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// TableOptions returns what decides the key of each table.
func (c *Config) TableOptions() override.Options {
	o := override.Options{Sink: override.Table{Key: c.latest().Key, FromValue: c.KeyFrom == "value"}, Rename: c.RenameTopic}
	if c.Overrides != nil {
		o.Rules = *c.Overrides
	}
	return o
}

func (c *Config) checkOverride(rule override.Rule, report override.Report) {
	if rule.PartitionBy != nil {
		report("partition_by", "", "a Postgres sink does not partition its tables; remove this key")
	}
	if rule.Key != nil && !c.Typed() {
		report("key", "", "needs rows: typed on the sink")
	} else if rule.Key != nil {
		keyed.CheckOverride(rule.ApplyTo(c.TableOptions().Sink), c.KeepsLatest(), report)
	}
}

// keyOverrides returns nil unless some tables have their own key.
func (c *Config) keyOverrides() *override.Options {
	if o := c.TableOptions(); o.ReplacesKeys() && c.KeepsLatest() {
		return &o
	}
	return nil
}

// latestFor returns the option Latest of a topic's table.
func (o *Options) latestFor(topic string) *Latest {
	if o.overrides == nil {
		return o.Latest
	}
	table := o.overrides.For(topic)
	latest := *o.Latest
	latest.Key = table.Key
	latest.FromValue = table.FromValue
	return &latest
}
