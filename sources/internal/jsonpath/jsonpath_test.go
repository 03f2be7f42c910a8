package jsonpath

import (
	"bytes"
	"encoding/json"
	"testing"
)

var cases = []struct{ document, path, want string }{
	{`{"a":{"x":[{"b":1}],"b" : "two"}}`, "a.b", `"two"`},
	{`{"\u0061":{"b":[1, 2]}}`, "a.b", `[1, 2]`},
	{`{"a":null}`, "a.b", `null`},
	{`{"a":[{"b":1}]}`, "a.b", ``},
	{`{"a":{},"b":1}`, "a.b", ``},
	{`{"a":{"b":"cut`, "a.b", ``},
	{`{"@odata.nextLink":"u","a/b":2}`, "/@odata.nextLink", `"u"`},
	{`{"a/b":2}`, "/a~1b", `2`},
	{` 17 `, ".", `17`},
	{`{"":1}`, "", ``},
}

func TestFind(t *testing.T) {
	var f Finder
	for _, c := range cases {
		path, err := Parse(c.path)
		if got := f.Find([]byte(c.document), path); err != nil || string(got) != c.want {
			t.Errorf("%q in %s: got %s, %v; want %s", c.path, c.document, got, err, c.want)
		}
	}
}

func TestParseRejectsOtherSyntaxes(t *testing.T) {
	for _, text := range []string{"$.data", ".data", "a..b", "data[*]", "/a~2"} {
		if path, err := Parse(text); err == nil {
			t.Errorf("%q was accepted as %q", text, path)
		}
	}
}

func FuzzFind(f *testing.F) {
	for _, c := range cases {
		f.Add([]byte(c.document))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		got := new(Finder).Find(document, Path{"a"})
		var fields map[string]json.RawMessage
		if json.Unmarshal(document, &fields) != nil || fields == nil {
			return
		}
		unique := bytes.Count(document, []byte(`"a"`))+bytes.Count(document, []byte(`\u0061`)) <= 1
		if want := fields["a"]; (got == nil) != (want == nil) || unique && !bytes.Equal(got, want) {
			t.Fatalf("got %q, encoding/json has %q", got, want)
		}
	})
}
