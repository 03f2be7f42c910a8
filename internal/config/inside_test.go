package config

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestProblemInsideAValue(t *testing.T) {
	type file struct {
		Other string `yaml:"other" default:"" doc:"Other."`
		SQL   string `yaml:"sql" default:"" doc:"Query."`
	}
	for text, want := range map[string]string{
		"sql: select X":                               "f:1:13: sql: wrong",
		"sql: select 'é',\n  X":                       "f:2:3: sql: wrong",
		"sql: | # a comment\n  select a,\n\n     X\n": "f:4:6: sql: wrong",
		"sql: |\r\n  select a,\r\n  b, X\r\n":         "f:3:6: sql: wrong",
		"sql: >-\n  select a,\n  b, X\n":              "f:3:6: sql: wrong",
		`{other: é, sql: 'select ''a'', X'}`:          "f:1:32: sql: wrong",
		`sql: "select\n\"name\",\nX"`:                 "f:1:26: sql: wrong",
		"\ufeffsql: select X":                         "f:1:13: sql: wrong",
		"sql: select X, ${NAME}":                      "f:1:13: sql: wrong",
		"sql: |\n  select a from\n\nother: b":         "f:2:16: sql: wrong",
		"sql: select ${NAME}, X":                      "f:1:6: sql: line 1, column 14 of the value: wrong",
		`sql: "select '\u00e9', X"`:                   "f:1:6: sql: line 1, column 13 of the value: wrong",
		"other: &q |\n  select\n  X\nsql: *q":         "f:4:6: sql: line 2, column 1 of the value: wrong",
	} {
		var f file
		inside := func() Inside { // at the X, or else at the end
			before, _, _ := strings.Cut(f.SQL, "X")
			lines := strings.Split(before, "\n")
			return Inside{"sql", f.SQL, len(lines), 1 + utf8.RuneCountInString(lines[len(lines)-1]), "wrong"}
		}
		load := func(complete func(*File)) (*Loaded, error) {
			files := []Text{{"first", []byte("# another file\n{}\n")}, {"f", []byte(text)}}
			return Format{File: new(file)}.Load(files, func(string) (string, bool) { return "name", true }, &f, complete)
		}
		if _, err := load(func(d *File) { d.ProblemInside(inside()) }); err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
		loaded, err := load(func(*File) {})
		if err != nil {
			t.Fatal(err)
		}
		if got := loaded.Problem(inside()).String(); got != want {
			t.Errorf("%q after loading: got %v, want %s", text, got, want)
		}
	}
}

// FuzzProblemInside checks that any place in a value maps to a position in the file.
func FuzzProblemInside(f *testing.F) {
	for _, seed := range []string{"sql: |\n  a\n  b", "sql: 'a''b\n  c'", `sql: "a\n\"b"`, "sql: >+2\r\n   é b\r\n"} {
		f.Add(seed, 1, 2)
	}
	f.Fuzz(func(t *testing.T, text string, line, column int) {
		var file struct {
			SQL string `yaml:"sql" default:"" doc:"Query."`
		}
		loaded, err := Format{File: &file, ReadFile: func(string) ([]byte, error) { return nil, nil }}.Load([]Text{{"f", []byte(text)}}, func(string) (string, bool) { return "", false }, &file, func(*File) {})
		if err != nil {
			return
		}
		lines := split([]byte(text))
		if p := loaded.Problem(Inside{"sql", file.SQL, line, column, "wrong"}); p.Line < 1 || p.Line > len(lines) || p.Column < 1 || p.Column > 1+utf8.RuneCount(lines[p.Line-1]) {
			t.Errorf("%v is outside the file", p)
		}
	})
}
