package format

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"regexp"
	"slices"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

var jsonStart = regexp.MustCompile(`^(\{\s*("|\}|$)|\[\s*(\{|$))`)

// Recognize returns the format that the beginning of a file suggests, or an empty string.
func Recognize(f File) string {
	f.Format = CSV // so that text is sampled
	c, err := inspect(f)
	if err != nil {
		return ""
	}
	for _, s := range signatures {
		if bytes.HasPrefix(c.head, []byte(s.magic)) {
			return s.format
		}
	}
	var lines [][]byte
	r := text.NewLines(bytes.NewReader(c.head), c.encoding(Options{}), text.Position{}, len(c.head), 512)
	for line, err := r.Next(); err == nil; line, err = r.Next() {
		if len(bytes.TrimSpace(line)) > 0 {
			lines = append(lines, bytes.Clone(bytes.TrimRight(line, "\r\n")))
		}
	}
	if len(lines) == 0 {
		return ""
	}
	switch first := bytes.TrimSpace(lines[0]); {
	case jsonStart.Match(first), len(lines) > 1 && jsonStart.Match(lines[1]) && json.Valid(lines[1]): // a log may begin with a banner
		return NDJSON
	case bytes.HasPrefix(first, []byte("<?xml")):
		return XML
	case isDelimited(lines):
		return CSV
	}
	return ""
}

var quotedField = regexp.MustCompile(`"[^"]*"`)

// isDelimited reports whether most lines have the same number of one delimiter.
func isDelimited(lines [][]byte) bool {
	lines = bytes.Split(quotedField.ReplaceAll(bytes.Join(lines, []byte("\n")), nil), []byte("\n"))
	return slices.ContainsFunc([]string{"\t", ",", ";", "|"}, func(delimiter string) bool {
		byCount := map[int]int{}
		for _, line := range lines {
			n := bytes.Count(line, []byte(delimiter))
			byCount[n]++
			if n > 0 && byCount[n] > 1 && 3*byCount[n] > 2*len(lines) {
				return true
			}
		}
		return false
	})
}

// HasCodePage reports whether the first megabytes of a text file are in a legacy code page.
func HasCodePage(f File) bool {
	f.Sample = 16 << 20
	c, err := inspect(f)
	if err != nil || IsBinary(c.head) {
		return false
	}
	if len(c.head) == int(f.Sample) { // its last character may be incomplete
		c.head = c.head[:bytes.LastIndexAny(c.head, ",\n")+1]
	}
	return c.encoding(Options{}).Unknown(c.head)
}

var (
	wrapperName = regexp.MustCompile(`(?i)(^|\.)(records|data|items|results?|features|rows|value|entries|events|hits|docs)$`)
	idName      = regexp.MustCompile(`(?i:(^|_)(id|number|no))$|[a-z](I[dD]|Number)$`)
)

// Wrapped returns the path of the records in a JSON file that is one object around them, or an empty string.
// An object with an id is taken to be a record, such as an order with its items.
func Wrapped(f File, o Options) string {
	o.MaxLine = 64 << 20
	d, err := Open(f, text.Position{}, o)
	if err != nil {
		return ""
	}
	defer d.Close()
	var row Row
	var members map[string]json.RawMessage
	if d.Next(&row) != nil || json.Unmarshal(row.Value, &members) != nil {
		return ""
	}
	path, dominant := wrappedArray(row.Value)
	sole := len(members) == 1 && jsonStart.Match(members[path])
	named := dominant && wrapperName.MatchString(path) && !slices.ContainsFunc(slices.Collect(maps.Keys(members)), idName.MatchString)
	if !sole && !named || d.Next(&row) != io.EOF {
		return ""
	}
	return path
}
