package forget

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestConditions(t *testing.T) {
	for _, c := range []struct{ where, document, want string }{
		{"a.b=x", `{"a":{"b":"x"}}`, "match"},
		{"a.b=x", `{"a.b":"x"}`, "match"},
		{"a.b=x", `{"a":[{"b":"y"},{"b":["x"]}]}`, "match"},
		{"a.b=x", `{"b":"x","a":{"bb":"x","b":"X"},"c":{"a":{"b":"x"}}}`, "none"},
		{"a.email=x", `{"A":{"Email":"x"}}`, "match"},
		{"*.b=x", `{"b":"x"}`, "match"},
		{"a.*.b=x", `{"a":{"c":{"d":{"b":"x"}}}}`, "match"},
		{"*.b=x", `{"ab":"x"}`, "none"},
		{"a=ö=", "\ufeff" + `{"a":"\u00f6=","a":1}`, "match"},
		{"a=17 b=17 c=true", `{"a":1.70e1,"b":"17","c":true}`, "match"},
		{"a=17 b=17", `{"a":17,"b":18}`, "none"},
		{"a=007", `{"a":7}`, "none"},
		{"a=9007199254740993", `{"a":9007199254740992}`, "none"},
		{"a=null", `{"a":null}`, "none"},
		{"a=x", `{"a":"x"`, "undecodable"},
		{"a=x", `{"a":"y"} {"a":"x"}`, "undecodable"},
		{"a=x", `"{\"a\":\"x\"}"`, "undecodable"},
	} {
		var all []condition
		for text := range strings.FieldsSeq(c.where) {
			one, err := ParseCondition(text)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, one.compile())
		}
		if ok, err := holds(all, []byte(c.document)); ok != (c.want == "match") || (err != nil) != (c.want == "undecodable") {
			t.Errorf("%s in %s: %v, %v, want %s", c.where, c.document, ok, err, c.want)
		}
	}
}

func FuzzCondition(f *testing.F) {
	f.Add("*.a=1e3", `{"b":[{"a":1000}]}`)
	f.Fuzz(func(t *testing.T, text, document string) {
		c, err := ParseCondition(text)
		if err != nil {
			return
		}
		if _, err := holds([]condition{c.compile()}, []byte(document)); err == nil && !json.Valid([]byte(strings.TrimPrefix(document, "\ufeff"))) {
			t.Error("invalid JSON counts as searched")
		}
	})
}
