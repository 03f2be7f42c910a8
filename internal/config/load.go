package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Load decodes the files of a configuration into v, a pointer to a struct of the format's type. env
// looks up environment variables, as os.LookupEnv does. complete sets defaults that depend on other
// keys, and reports problems that no single key shows. The error is of type Problems and has all
// mistakes of the files.
func (f Format) Load(files []Text, env func(string) (string, bool), v any, complete func(*File)) (*Loaded, error) {
	read := f.ReadFile
	if read == nil {
		read = ReadFile
	}
	d := newFile(f, expander{env, read})
	l := &Loaded{spec: f.spec(), hidden: d.hidden, value: reflect.ValueOf(v).Elem()}
	all := texts{files: files}
	d.source, d.loaded, l.file = &all, l, d
	root, faults := all.parse()
	d.problems = faults
	if root != nil {
		if f.Only != "" {
			root.Content = slices.Clone(section(root, f.Only))
		}
		d.decode(l.spec, root, l.value, "")
		complete(d)
	}
	if len(d.problems) > 0 {
		return nil, d.finish(&all)
	}
	l.Warnings = d.warnings
	return l, nil
}

// section returns a section's key and value.
func section(root *yaml.Node, name string) []*yaml.Node {
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value == name {
			return root.Content[i : i+2]
		}
	}
	return nil
}

// finish returns the problems for the user: without secrets, sorted, and with the names of the files.
// Positions after the end, which the library uses for missing values, are moved to the end.
func (d *File) finish(all *texts) Problems {
	d.problems.scrub(d.secrets)
	for i := range d.problems {
		p := &d.problems[i]
		p.Line = min(max(p.Line, 1), len(all.lines))
		p.Column = min(max(p.Column, 1), 1+utf8.RuneCount(all.lines[p.Line-1]))
	}
	sorted := d.problems.sort()
	for i := range sorted {
		sorted[i].File, sorted[i].Line = all.place(sorted[i].Line)
	}
	return sorted
}

// parse parses the file's single document. root is nil if the file cannot be parsed at all. A fault
// together with a root means that something follows the document.
func parse(data []byte) (root *yaml.Node, fault *Problem) {
	if isUTF16(data) {
		return nil, &Problem{Line: 1, Column: 1, Text: "the file is UTF-16; save it as UTF-8"}
	}
	if at := invalid(data); at >= 0 {
		line, column := locate(data, at)
		return nil, &Problem{Line: line, Column: column, Text: "the file is not UTF-8"}
	}
	var doc, next yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(data))
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF) || err == nil && len(doc.Content) == 0:
		return &yaml.Node{Kind: yaml.MappingNode, Line: 1, Column: 1}, nil
	case err != nil:
		return nil, notYAML(data, err)
	}
	switch err := dec.Decode(&next); {
	case errors.Is(err, io.EOF):
		return doc.Content[0], nil
	case err != nil:
		return nil, notYAML(data, err)
	}
	return doc.Content[0], &Problem{Line: next.Line, Column: next.Column, Text: "unexpected second YAML document"}
}

// invalid returns the index of the first byte that is not valid UTF-8, or -1.
func invalid(data []byte) int {
	for i := 0; i < len(data); {
		r, n := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && n <= 1 {
			return i
		}
		i += n
	}
	return -1
}

// locate returns the line and column of an index.
func locate(data []byte, at int) (line, column int) {
	lines := split(data[:at])
	return len(lines), 1 + utf8.RuneCount(lines[len(lines)-1])
}

var lineBreak = regexp.MustCompile("\r\n|[\r\n\u0085\u2028\u2029]")

// split splits data after each line break, which in YAML is more than a line feed. The last line is
// the rest after the last break.
func split(data []byte) (lines [][]byte) {
	from := 0
	for _, at := range lineBreak.FindAllIndex(data, -1) {
		lines = append(lines, data[from:at[1]])
		from = at[1]
	}
	return append(lines, data[from:])
}

var syntaxLine = regexp.MustCompile(`^yaml: (?:line ([0-9]+): )?(.*)$`)

// notYAML returns the problem of a file that is not YAML. The library reports the line where the
// invalid construct began, or none. The last line up to which the file is valid is more helpful.
func notYAML(data []byte, err error) *Problem {
	m := syntaxLine.FindStringSubmatch(strings.ReplaceAll(err.Error(), "\n", " "))
	if m == nil {
		m = []string{"", "", "parse error"}
	}
	line, _ := strconv.Atoi(m[1])
	lines := split(data)
	if broken := brokenLine(lines); broken > 0 {
		line = broken
	}
	line = min(max(line, 1), len(lines))
	text := lines[line-1]
	indent := len(text) - len(bytes.TrimLeft(text, " "))
	return &Problem{Line: line, Column: indent + 1, Text: "invalid YAML: " + m[2] + invisibleCause(lines[:line])}
}

// invisibleCause names white space that may have broken the last of the lines. The parser notices a
// no-break space only in a later line.
func invisibleCause(lines [][]byte) string {
	if bytes.HasPrefix(bytes.TrimLeft(lines[len(lines)-1], " "), []byte("\t")) {
		return "; indent with spaces, not tabs"
	}
	for n := len(lines); n > 0; n-- {
		if bytes.ContainsRune(lines[n-1], '\u00a0') {
			return "; line " + strconv.Itoa(n) + " has a no-break space (U+00A0), which YAML does not treat as a space"
		}
	}
	return ""
}

// effort is the maximum number of bytes that brokenLine parses, because even a short file can take
// long if it is nested deeply.
const effort = 1 << 20

// brokenLine returns the number of the line after the longest valid beginning of the file, or 0 if
// it takes too long to find.
func brokenLine(lines [][]byte) int {
	data := bytes.Join(lines, nil)
	end, read := len(data), 0
	for n := len(lines) - 1; n > 0; n-- {
		end -= len(lines[n])
		if read += end; read > effort {
			return 0
		}
		var doc yaml.Node
		if yaml.Unmarshal(data[:end], &doc) == nil {
			return n + 1
		}
	}
	return 1
}

// expander replaces ${NAME}, ${NAME:-default} and ${file:/path} in the text of one scalar. It works
// after YAML parsing, so an inserted text can never become a key, a list or a second value. $${ is
// a literal ${.
type expander struct {
	env  func(string) (string, bool)
	read func(path string) ([]byte, error)
}

var variable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// expand returns the text with all references replaced. secret is true if a part came from a file,
// because files are where secrets are.
func (e expander) expand(s string) (out string, secret bool, err error) {
	var b strings.Builder
	for {
		at := strings.Index(s, "${")
		if at < 0 {
			return b.String() + s, secret, nil
		}
		if at > 0 && s[at-1] == '$' {
			b.WriteString(s[:at-1] + "${")
			s = s[at+2:]
			continue
		}
		inner, rest, closed := strings.Cut(s[at+2:], "}")
		if !closed {
			return "", secret, errors.New("${ is not closed by }; a literal ${ is written $${")
		}
		value, file, err := e.lookup(inner)
		if err != nil {
			return "", secret || file, err
		}
		b.WriteString(s[:at] + value)
		s, secret = rest, secret || file
	}
}

func (e expander) lookup(inner string) (value string, file bool, err error) {
	if path, ok := strings.CutPrefix(inner, "file:"); ok {
		value, err = e.content(path)
		return value, true, err
	}
	name, fallback, has := strings.Cut(inner, ":-")
	if !variable.MatchString(name) {
		return "", false, errors.New("expected ${NAME}, ${NAME:-default} or ${file:/path}; a literal ${ is written $${")
	}
	value, ok := e.env(name)
	switch {
	case has && value == "":
		return fallback, false, nil
	case !ok && name == "topic":
		return "", false, errors.New(`environment variable topic is not set; for the name of a record's topic, write "{topic}" without the $`)
	case !ok:
		return "", false, unsetError(name)
	}
	return value, false, nil
}

// unsetError is the name of an environment variable that is not set.
type unsetError string

func (e unsetError) Error() string {
	return fmt.Sprintf("environment variable %[1]s is not set; use ${%[1]s:-...} for a default", string(e))
}

func (e expander) content(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", errors.New("the path after file: must be absolute")
	}
	data, err := e.read(path)
	if err != nil {
		return "", fmt.Errorf("the file cannot be read: %w", err)
	}
	if line, ok := strings.CutSuffix(string(data), "\n"); ok {
		return strings.TrimSuffix(line, "\r"), nil
	}
	return string(data), nil
}

// largest is the maximum size of a file that is inserted into a scalar.
const largest = 1 << 20

// ReadFile reads a regular file. A device or a pipe could block the start forever.
func ReadFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > largest:
		return nil, fmt.Errorf("%s is larger than 1MiB", path)
	}
	return os.ReadFile(path)
}

// literal escapes a text so that expand returns it unchanged.
func literal(s string) string { return strings.ReplaceAll(s, "${", "$${") }

// Problem is one mistake in a file. Line and Column count from 1, columns in characters.
type Problem struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Path    string `json:"path,omitempty"` // path of the key, as in streams[0].raw.to
	Text    string `json:"problem"`
	Found   string `json:"found,omitempty"`
	Allowed string `json:"allowed,omitempty"`
	Meant   string `json:"meant,omitempty"` // probable correction
}

// String returns the line for the user.
func (p Problem) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s:%d:%d: ", p.File, p.Line, p.Column)
	if p.Path != "" {
		b.WriteString(p.Path + ": ")
	}
	b.WriteString(p.Text)
	for _, part := range []struct{ word, text string }{{"found", p.Found}, {"did you mean", p.Meant}, {"allowed:", p.Allowed}} {
		if part.text != "" {
			b.WriteString("; " + part.word + " " + part.text)
		}
	}
	return b.String()
}

// Problems is the error of a file with mistakes, sorted by position.
type Problems []Problem

func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// sort sorts the problems by position and removes duplicates, which an alias causes.
func (ps Problems) sort() Problems {
	slices.SortStableFunc(ps, func(a, b Problem) int {
		if a.Line != b.Line {
			return a.Line - b.Line
		}
		return a.Column - b.Column
	})
	return slices.Compact(ps)
}

// scrub removes secrets from the quoted parts, in case a check has quoted one. The message texts
// stay, because they come from the program.
func (ps Problems) scrub(secrets []string) {
	for _, s := range secrets {
		if len(s) < 4 { // replacing such short texts would reveal the secret
			continue
		}
		for i := range ps {
			for _, text := range []*string{&ps[i].Path, &ps[i].Found, &ps[i].Meant} {
				*text = strings.ReplaceAll(*text, s, hidden)
			}
		}
	}
}

// hidden replaces a secret.
const hidden = "(hidden)"

// Quote quotes a value for a message: short, on one line, without credentials.
func Quote(value string) string {
	value = withoutCredentials(value)
	if r := []rune(value); len(r) > 60 {
		value = string(r[:57]) + "..."
	}
	return strconv.Quote(value)
}

// withoutCredentials hides what comes before the @ of a URL, or of a text like user:password@host.
func withoutCredentials(s string) string {
	at := strings.LastIndexByte(s, '@')
	if at < 0 {
		return s
	}
	start := strings.Index(s[:at], "//")
	if start < 0 && !strings.Contains(s[:at], ":") {
		return s
	}
	if start >= 0 {
		start += 2
	}
	return s[:max(start, 0)] + hidden + s[at:]
}

// join returns the path of key below path.
func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// word returns a key for use in a path, quoted if it has unusual characters.
func word(key string) string {
	for _, r := range key {
		if !strings.ContainsRune("_.-<", r) && (r < '0' || r > '9' && r < 'A' || r > 'Z' && r < 'a' || r > 'z') {
			return Quote(key)
		}
	}
	if key == "" || len(key) > 60 {
		return Quote(key)
	}
	return key
}

// Near returns the candidate that a misspelled word probably means, or "". It is the closest one,
// if the distance is small for the word's length and no other is as close.
func Near(text string, candidates []string) string {
	best, meant := 1+max(1, min(len(text), 12)/3), ""
	for _, c := range candidates {
		switch d := Distance(strings.ToLower(text), c); {
		case d < best:
			best, meant = d, c
		case d == best:
			meant = ""
		}
	}
	return meant
}

// Distance counts the insertions, deletions, replacements and swaps of adjacent letters that turn a
// into b.
func Distance(a, b string) int {
	if len(a) > 64 {
		return len(a)
	}
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			rows[i][j] = step(rows, a, b, i, j)
		}
	}
	return rows[len(a)][len(b)]
}

func step(rows [][]int, a, b string, i, j int) int {
	change := 1
	if a[i-1] == b[j-1] {
		change = 0
	}
	d := min(rows[i-1][j]+1, rows[i][j-1]+1, rows[i-1][j-1]+change)
	if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
		d = min(d, rows[i-2][j-2]+1)
	}
	return d
}
