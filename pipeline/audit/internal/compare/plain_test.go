package compare

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
)

// FuzzShortcutIsNoWeakerThanTheMatcher stores a text as the time or the double that a lenient parser finds in it.
func FuzzShortcutIsNoWeakerThanTheMatcher(f *testing.F) {
	for _, s := range []string{"2026-01-02T03:04:05Z", "2026-01-02T03:04:05.123456Z", "2026-01-02T03:04:05.1234567Z", "2026-01-02T3:04:05.1Z", "2026-01-02T03:04:05,1Z",
		"0000-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z", "1.50", "-0", "1e400", "1e-400", "999999999999999", "9007199254740993", "0.1000000000000000001"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		at, _ := time.Parse(time.RFC3339, text)
		want, got := datum.OfText(text), datum.Value{Kind: datum.Timestamp, Int: at.Unix(), Nanos: int32(at.Nanosecond())}
		if datum.IsNumber(text) {
			n, _ := strconv.ParseFloat(text, 64)
			want.Kind, got = datum.Number, datum.OfFloat(datum.Float64, n)
		}
		if plainlyStores(&want, &got) && (matcher{}).diff(want, got) != nil {
			t.Errorf("only the shortcut accepts %v for %v", got, want)
		}
		if got.Int++; plainlyStores(&want, &got) {
			t.Errorf("%v is accepted for %v", got, want)
		}
	})
}

// FuzzKnownEnvelope compares what follows a known schema with a parse of the whole envelope.
func FuzzKnownEnvelope(f *testing.F) {
	const start = `{ "schema": {"type":"struct","fields":[{"field":"b","type":"bytes"}]}`
	for _, s := range []string{`,"payload":{"b":"eA=="}}`, ` , "payload": null }`, `,"payload":1,"payload":{"b":"?"}}`, `,"payload":{},"schema":null}`, `,"payload":{},"x":1}`, `}`, `,}`, `,"payload":{}} x`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		open := func(known *envelopes, rest string) string {
			v, schema, err := known.open([]byte(start+rest), nil)
			if schema != nil {
				v, err = schema.Apply(v, nil)
			}
			if err != nil {
				return err.Error()
			}
			return v.String() + v.Member("b").Text
		}
		var known envelopes
		if got := open(&known, `,"payload":{"b":"eQ=="}}`); len(known) != 1 || !strings.HasSuffix(got, "}y") {
			t.Fatalf("%s, with %d known envelopes", got, len(known))
		}
		if got, want := open(&known, rest), open(new(envelopes), rest); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
