package postgres

import (
	"strings"
	"testing"
)

func TestKeepOptions(t *testing.T) {
	for want, c := range map[string]Config{
		"":                    {Keep: "latest", Rows: "typed", Key: &[]string{"id"}, KeyFrom: "value", Deletes: "ignore", Table: "cdc.{topic}"},
		"need keep: latest":   {Keep: "all", Deletes: "ignore"},
		"need rows: typed":    {Keep: "latest", Key: &[]string{"id"}},
		"value needs key":     {Keep: "latest", Rows: "typed", KeyFrom: "value"},
		"replace needs rows":  {NUL: "replace"},
		"empty or repeated":   {Keep: "latest", Rows: "typed", Key: &[]string{"id", "id"}},
		"unknown placeholder": {Keep: "latest", Table: "cdc_{Topic}"},
		"not of its schema":   {Table: "{topic}.rows"},
	} {
		got := ""
		c.Check(func(_, _, problem string) { got += problem })
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v: the problem is %q, want %q", c, got, want)
		}
	}
}
