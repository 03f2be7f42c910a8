package ability

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/sinks"
)

// Overridable is implemented by the options of sinks that have the option overrides.
type Overridable interface {
	// TableOptions returns what decides the partitioning and the key of each table.
	TableOptions() override.Options
}

// OverridesOf returns the result of Overridable.TableOptions. It has no rules for other sinks.
func OverridesOf(c sinks.Config) override.Options {
	if o := OfOptions(c).Overridable; o != nil {
		return o.TableOptions()
	}
	return override.Options{}
}

// KeyingFor is sinks.KeyingOf for the table of one topic.
func KeyingFor(c sinks.Config, topic string) sinks.Keying {
	k, _ := sinks.KeyingOf(c)
	if o := OverridesOf(c); o.ReplacesKeys() {
		k = withKey(k, o.For(topic))
	}
	return k
}

// Keyings returns every result that KeyingFor can have, that of the sink's own options first. Some may be equal.
func Keyings(c sinks.Config) []sinks.Keying {
	k, _ := sinks.KeyingOf(c)
	all := []sinks.Keying{k}
	o := OverridesOf(c)
	for _, rule := range o.Rules {
		if rule.Key != nil {
			all = append(all, withKey(k, rule.ApplyTo(o.Sink)))
		}
	}
	return all
}

func withKey(k sinks.Keying, t override.Table) sinks.Keying {
	k.Columns = t.Key
	k.FromValue = t.FromValue
	return k
}

// DeletesByValue reports whether any table of a sink finds the keys of deletes in the fields of values.
func DeletesByValue(c sinks.Config) bool {
	return len(sinks.DeletesBy(c)) > 0 || slices.ContainsFunc(Keyings(c), func(k sinks.Keying) bool { return k.FromValue && !k.IgnoreDeletes })
}
