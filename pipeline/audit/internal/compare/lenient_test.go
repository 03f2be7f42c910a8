package compare

import (
	"slices"
	"testing"
)

func TestLenientAllowsOnlyItsOwnConversions(t *testing.T) {
	config := jsonValues()
	config.Conversions, config.Lenient = nil, true
	for _, c := range []struct {
		value, stored string
		differs       bool
	}{
		{`{"price":59.970000000000006,"n":2.9999999999999996,"at":""}`, `{"price":59.97,"n":3,"at":null}`, false},
		{`{"price":5.551115123125783e-17}`, `{"price":0}`, false},
		{`{"price":1.255}`, `{"price":null,"_extra":{"price":1.255}}`, false},
		{`{"price":59.970000000000006}`, `{"price":60}`, true},
		{`{"price":1.255}`, `{"price":1.26}`, true},
		{`{"price":1.255}`, `{"price":null}`, true},
		{`{"price":0.00000001}`, `{"price":0}`, true},
	} {
		var keys []Key
		for _, tally := range compareWith(t, New(config, false), c.value, c.stored).Tallies() {
			keys = append(keys, tally.Key)
		}
		if slices.ContainsFunc(keys, func(k Key) bool { return k != Key{Misfit, "price"} }) != c.differs {
			t.Errorf("%s stored as %s: %v", c.value, c.stored, keys)
		}
	}
}
