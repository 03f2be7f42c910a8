package format

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

func numberedValues(rows []result) string {
	var out []string
	for i, v := range values(rows) {
		out = append(out, fmt.Sprint(rows[i].Number, v))
	}
	return strings.Join(out, " ")
}

func TestMixedLineEndings(t *testing.T) {
	const two = `2{"n":"Ann","c":"Paris"} 3{"n":"Bob","c":"Oslo"}`
	for _, c := range []struct{ format, file, want string }{
		{CSV, "n,c\rAnn,Paris\rBob,Oslo\n", two},
		{CSV, "n,c\rAnn,Paris\rBob,Oslo\r\n", two},
		{CSV, "n,c\rAnn,Paris\rBob,Oslo\r\n\n\n", two},
		{CSV, "n,c\nAnn,Paris\rBob,Oslo\r", two},
		{CSV, "n,c\rAnn,Paris\nBob,Oslo\n", two},
		{CSV, "\"n\",\"c\"\r\"Ann\",\"Paris\"\r\"Bob\",\"Oslo\"\n", two},
		{CSV, "n,c\rAnn,Paris\rBob,Oslo\r\nCy,Rome\r\n", two + ` 4{"n":"Cy","c":"Rome"}`},
		{CSV, "n,c\rAnn,\"Pa\nris\"\rBob,Oslo\r", `2{"n":"Ann","c":"Pa\nris"} 4{"n":"Bob","c":"Oslo"}`},
		{CSV, "\"n\nm\",c\rAnn,\"Pa\r\nris\"\r", `3{"n\nm":"Ann","c":"Pa\r\nris"}`},
		{CSV, "n,c\r,Paris\r,Oslo\n", `2{"n":null,"c":"Paris"} 3{"n":null,"c":"Oslo"}`},
		{CSV, "n\rAnn\rBob\n", `2{"n":"Ann"} 3{"n":"Bob"}`},
		{NDJSON, "{\"a\":1}\r{\"a\":2}\n", `1{"a":1} 2{"a":2}`},
		{NDJSON, "1\n2\r3\r\n4\r", `11 22 33 44`},

		// These carriage returns end no line.
		{CSV, "n,c\r\r\nAnn,Paris\r\r\nBob,Oslo\r\r\n", two},
		{CSV, "n,c\nAnn,\"P\ra\rr\ri\rs\"\nBob,Oslo\n", `2{"n":"Ann","c":"P\ra\rr\ri\rs"} 3{"n":"Bob","c":"Oslo"}`},
		{CSV, "n,c\nAnn,Pa\rris\nBob,Oslo\n", `2{"n":"Ann","c":"Pa\rris"} 3{"n":"Bob","c":"Oslo"}`},
		{CSV, "n\r,c\r\nAnn\r,Paris\r\n", `2{"n":"Ann\r","c":"Paris"}`},
		{NDJSON, "{\"a\":1,\r\"b\":2\r}\n{}\n", "1{\"a\":1,\r\"b\":2\r} 2{}"},
	} {
		for _, file := range []string{c.file, text.BOM + c.file, utf16(c.file, unicode.BigEndian, unicode.UseBOM)} {
			if rows, err := readAll(t, []byte(file), c.format, defaults()); err != nil || numberedValues(rows) != c.want {
				t.Errorf("%q: %s, %v; want %s", file, numberedValues(rows), err, c.want)
			}
		}
	}
}

func TestRowsThatEndWithCRAmongLFRowsAreRejectedWithTheCause(t *testing.T) {
	for _, file := range []string{"n,c\nA,x\nB,y\nC,z\rD,w\n", "n\nA\nB\nC\rD\n"} {
		rows, err := readAll(t, []byte(file), CSV, defaults())
		if err != nil || len(rows) != 3 || !strings.Contains(rows[2].Invalid, "carriage return") {
			t.Errorf("%q: %q, %v", file, values(rows), err)
		}
	}
}

// Release 0.2.0 ended the lines of these files only at line feeds, or only at carriage returns.
func TestPositionsFromASingleLineEndingRepeatNoRow(t *testing.T) {
	for _, c := range []struct {
		read, rest string
		lines      int64
	}{
		{"n,c\rAnn,Paris\r\n", "Bob,Oslo\r\n", 1},
		{"n,c\rAnn,Paris\r", "Bob,Oslo\r", 2},
		{"n,c\rAnn,Paris\r", "\nBob,Oslo\r", 2},
	} {
		rows, err := readFrom([]byte(c.read+c.rest), CSV, text.Position{Offset: int64(len(c.read)), Line: c.lines}, defaults())
		if got := strings.Join(values(rows), " "); err != nil || got != `{"n":"Bob","c":"Oslo"}` {
			t.Errorf("after %q: %s, %v", c.read, got, err)
		}
	}
}
