package files

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/csv"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

// headerKept marks a CSV row in which columns that look like numbers or booleans were kept as text, because the table
// has them as text. Declarations and samples change over time, so only the row can tell an audit how it was read.
// The value is the id of the file, a colon, and the names as a JSON array.
const headerKept = "__twg_text"

// headerRespelled marks a CSV row in which csv.ignore_case has changed names. It lists the new ones, in the form of headerKept.
const headerRespelled = "__twg_names"

// keptHeaders returns the headers that say how the table's columns have changed the rows of a decoder.
func keptHeaders(file uint64, d format.Decoder) []sources.Header {
	return append(namesHeader(headerKept, file, format.Kept(d)), namesHeader(headerRespelled, file, format.Respelled(d))...)
}

func namesHeader(key string, file uint64, names []string) []sources.Header {
	if len(names) == 0 {
		return nil
	}
	list, _ := json.Marshal(names) // cannot fail for strings
	return []sources.Header{{Key: key, Value: fmt.Appendf(nil, "%d:%s", file, list)}}
}

// parseNames reads the value of a namesHeader. It returns the file 0, which does not exist, if that is missing or malformed.
func parseNames(header []byte) (file uint64, names []string) {
	id, list, _ := bytes.Cut(header, []byte(":"))
	file, err := strconv.ParseUint(string(id), 10, 64)
	if err != nil || json.Unmarshal(list, &names) != nil {
		return 0, nil
	}
	return file, names
}

// Declare implements sources.Declarable.
func (c *Config) Declare(columns map[string]string) { c.declared = columns }

// csvOptions returns Config.CSV with the columns that the configuration names.
func (c *Config) csvOptions() csv.Options {
	declared := slices.Sorted(maps.Keys(c.declared))
	return c.CSV.Declaring(c.declaredText()).Knowing(declared).Knowing(c.CSV.TextColumns).Knowing([]string{c.Key})
}

// declaredText returns the columns whose declared type takes a value as it is written.
func (c *Config) declaredText() (names []string) {
	for name, declared := range c.declared {
		if declared == "text" || declared == "bytes" || declared == "json" {
			names = append(names, name)
		}
	}
	return names
}

// keptLines has the lines of one file that raw stores with headerKept or headerRespelled.
type keptLines []*keptGroup

// keptGroup is the lines with the same headers.
type keptGroup struct {
	names     []string // of headerKept
	respelled []string
	lines     map[int64]uint64 // a bit for each line, by its number divided by 64
}

// find returns the index of a line's group, or -1.
func (k keptLines) find(line int64) int {
	return slices.IndexFunc(k, func(g *keptGroup) bool { return g.lines[line/64]>>(line%64)&1 != 0 })
}

// keptIn reads raw when it is first asked about a CSV file.
func (v *review) keptIn(f *catalog.File) (keptLines, error) {
	if v.Raw == nil || cmp.Or(v.opt.Format, f.Format) != format.CSV {
		return nil, nil
	}
	if v.kept != nil {
		return v.kept[f.ID], nil
	}
	byFile, byHeader := map[uint64]keptLines{}, map[[2]string]*keptGroup{}
	err := v.Raw(func(r *sources.Record) {
		headers := [2]string{string(r.Header(headerKept)), string(r.Header(headerRespelled))}
		if headers == [2]string{} {
			return
		}
		g := byHeader[headers]
		if g == nil {
			// A row with a malformed header is reported as changed.
			keptFile, names := parseNames(r.Header(headerKept))
			respelledFile, respelled := parseNames(r.Header(headerRespelled))
			g = &keptGroup{names: names, respelled: respelled, lines: map[int64]uint64{}}
			byHeader[headers] = g
			file := cmp.Or(keptFile, respelledFile)
			byFile[file] = append(byFile[file], g)
		}
		origin := r.Header(sources.HeaderOrigin)
		if line, err := strconv.ParseInt(string(origin[bytes.LastIndexByte(origin, ':')+1:]), 10, 64); err == nil && line > 0 {
			g.lines[line/64] |= 1 << (line % 64)
		}
	})
	if err != nil {
		return nil, stoppedError{err}
	}
	v.kept = byFile
	return byFile[f.ID], nil
}

// replay reads each row of a file with the text columns and names that it had when raw stored it. It has a decoder for each
// group of lines, and a last one for the lines without a header. They all read every row, until they fail.
type replay struct {
	format.Decoder // that of the last row
	kept           keptLines
	decoders       []format.Decoder
	errs           []error
	rows           []format.Row
}

func (k keptLines) open(content format.File, current format.Options) (format.Decoder, error) {
	if content.Format != format.CSV {
		return format.Open(content, text.Position{}, current)
	}
	r := &replay{kept: k, rows: make([]format.Row, len(k)+2)}
	add := func(o format.Options) {
		d, err := format.Open(content, text.Position{}, o)
		if err != nil {
			d = nil
		} else {
			r.Decoder = d
		}
		r.decoders, r.errs = append(r.decoders, d), append(r.errs, err)
	}
	plain := current
	plain.CSV = current.CSV.Undeclared()
	for _, g := range k {
		o := plain
		o.CSV.IgnoreCase = true
		o.CSV = o.CSV.Keeping(g.names).Knowing(g.respelled)
		add(o)
	}
	if add(plain); r.Decoder == nil { // only a declaration makes it readable, and raw no longer has its rows
		add(current)
	}
	if r.Decoder == nil {
		return nil, r.errs[len(r.errs)-1]
	}
	return r, nil
}

func (r *replay) Next(row *format.Row) error {
	chosen := -1
	for i, d := range r.decoders {
		if r.errs[i] != nil {
			continue
		}
		if r.errs[i] = d.Next(&r.rows[i]); r.errs[i] == nil {
			chosen = i
		}
	}
	if chosen < 0 && slices.Contains(r.errs, io.EOF) {
		return io.EOF
	} else if chosen < 0 {
		return r.errs[0]
	}
	if i := r.kept.find(r.rows[chosen].Number); i >= 0 && r.errs[i] == nil {
		chosen = i
	}
	r.Decoder, *row = r.decoders[chosen], r.rows[chosen]
	return nil
}

func (r *replay) Close() {
	for _, d := range r.decoders {
		if d != nil {
			d.Close()
		}
	}
}
