package node

import "testing"

func TestSummariesAndDifferencesAgree(t *testing.T) {
	stream := func(sole bool, source string) map[string]streamDigest {
		return map[string]streamDigest{"base": {}, "s": {sole, map[string]string{"source": source, "raw": "r"}}}
	}
	base := map[string]streamDigest{"base": {}}
	for name, c := range map[string]struct {
		a, b digests
		want string
	}{
		"equal":                 {digests{Streams: stream(false, "1")}, digests{Streams: stream(false, "1")}, ""},
		"edited":                {digests{Streams: stream(true, "1")}, digests{Streams: stream(true, "2")}, "nodes differ in source (a versus b)"},
		"missing":               {digests{Streams: stream(true, "1")}, digests{Streams: base}, "the stream is not configured on b"},
		"only a voter":          {digests{Streams: stream(false, "1")}, digests{}, ""},
		"recovery needs raw":    {digests{Streams: stream(true, "1")}, digests{Recovery: true, Streams: base}, ""},
		"missing from recovery": {digests{Streams: stream(false, "1")}, digests{Recovery: true, Streams: base}, "the stream is not configured on b"},
	} {
		if got := difference("s", map[string]*digests{"a": &c.a, "b": &c.b}); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		if got := compareSummaries(c.a.summary(), c.b.summary()); got == ConfigUnknown || (got == ConfigSame) != (c.want == "") {
			t.Errorf("%s: the summaries are %s", name, got)
		}
	}
}

func TestOtherVersionsNeverCountAsAgreeing(t *testing.T) {
	own, other := &digests{Version: "1"}, &digests{Version: "2"}
	for _, pair := range [][2]*digests{{own, other}, {own, nil}, {nil, own}, {nil, nil}} {
		if got := compareSummaries(pair[0].summary(), pair[1].summary()); got != ConfigUnknown {
			t.Errorf("%v: %s", pair, got)
		}
	}
	done := NodeReload{Result: &ReloadResult{}}
	for _, b := range []reloadAnswer{{NodeReload: done, Digests: other}, {NodeReload: NodeReload{Error: "not supported"}}} {
		if summarizeReloads("1", map[string]reloadAnswer{"a": {NodeReload: done, Digests: own}, "b": b}).Err() == nil {
			t.Errorf("a reload succeeds with %+v", b)
		}
	}
}
