package starter

import (
	"strings"
	"testing"
)

func TestDeltaTableDoesNotContainRaw(t *testing.T) {
	for to, want := range map[string]string{"/data/lake": "file:///data/lake", "s3://bucket": "s3://bucket/orders", "postgres://localhost/shop": ""} {
		o := options("kafka://localhost/orders", to)
		o.Delta = true
		d, err := newDraft(o)
		if err == nil {
			_, err = d.load()
		}
		if (err != nil) != (want == "") || err == nil && !strings.Contains(d.render(), "delta: {to: "+scalar(want)) {
			t.Errorf("%s: got %v, want a table at %q", to, err, want)
		}
	}
}
