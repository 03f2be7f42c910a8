package sql

import (
	"strings"
	"testing"
)

func TestFollowFindsWhatAQueryDoesWithAFlag(t *testing.T) {
	for query, want := range map[string]string{
		"select * from s where id > 1":                                  "gone",
		"select lower(name) as name from s":                             "",
		"select * exclude (gone) from s":                                "",
		"select id > 1 as gone from s":                                  "",
		"select t.gone as a, gone, t.id + 1 as n from s t":              "a gone",
		"select * rename (gone as a) from s":                            "a",
		"select a as b from (select gone as a from s) t":                "b",
		"select id from s where id > 1 and not s.gone":                  "dropped",
		"select id from s where coalesce(gone, false) = false":          "dropped",
		"select * from (select gone as a from s) t where a is not true": "dropped",
		"select id from s where gone":                                   "computed",
		"select id from s where not gone or id = 1":                     "computed",
		"select id from s where not gone or __kafka_offset > 5":         "computed",
		"select not gone as here from s":                                "computed",
		"select * replace (not gone as gone) from s":                    "computed",
		"select to_json(s) as whole from s":                             "computed",
	} {
		q, err := Parse(query, nil)
		if err != nil {
			t.Fatalf("%s: %v", query, err)
		}
		f := q.Follow(Flag{Names: []string{"gone"}})
		got := strings.Join(f.Names, " ")
		if f.Dropped {
			got = "dropped"
		} else if f.Computed {
			got = "computed"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
