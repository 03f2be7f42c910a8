package format

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
	"github.com/stream-arrow/twgd/sources/internal/keyfield"
	"github.com/stream-arrow/twgd/sources/internal/split"
)

// JSONOptions is the section source.files.json of the configuration.
type JSONOptions struct {
	Records string `yaml:"records" default:"" example:"data.items" doc:"Path of the array of records in each JSON object, as field names separated by dots or as a JSON Pointer. If empty, each object is a record."`
}

// document returns the records of a JSON or XML document. Since a position does not say what
// encloses it, reading always begins at the start, and skips the records up to the position.
type document struct {
	next   func() (split.Record, error)
	stream io.Closer
	remedy string // for a record that is too long

	at      text.Position
	number  int64 // of record
	record  split.Record
	pending bool  // record has not been returned
	err     error // follows record
}

// start reads the first record, so that a file which has none to offer is refused when it is opened.
func (d *document) start() error {
	if d.at.Offset > 0 {
		return nil
	}
	if err := d.advance(); err != nil && err != io.EOF {
		d.Close()
		return err
	}
	d.pending = d.err == nil
	return nil
}

func (d *document) advance() error {
	for d.err == nil {
		if d.record, d.err = d.next(); d.err == nil {
			if d.number++; d.record.End > d.at.Offset {
				return nil
			}
		} else if errors.As(d.err, new(split.TooLongError)) {
			d.err = fmt.Errorf("%w; %s", d.err, d.remedy)
		}
	}
	return d.err
}

// read moves to the next record.
func (d *document) read() error {
	if !d.pending {
		if err := d.advance(); err != nil {
			return err
		}
	}
	d.pending, d.at = false, text.Position{Offset: d.record.End, Line: d.record.Line}
	return nil
}

func (d *document) Position() text.Position { return d.at }
func (d *document) Schema() string          { return "" }
func (d *document) Close()                  { d.stream.Close() }

// bufferFor returns the size of a read buffer for the text after an offset.
func (c *content) bufferFor(offset int64) int {
	if IsCompressed(c.magic) {
		return SampleBytes
	}
	end := c.Size
	if c.Limit > 0 {
		end = c.Limit
	}
	return int(min(int64(c.Buffer), end-offset+1))
}

// jsonDocument returns each record as an object on one line.
type jsonDocument struct {
	document
	encoding text.Encoding
	key      string
	wrapper  wrapperCheck
	scratch  []byte
	value    jsontext.Value
}

func openJSON(c *content, at text.Position, o Options) (Decoder, error) {
	path, err := jsonpath.Parse(o.JSON.Records)
	if err != nil {
		return nil, err
	}
	stream, err := c.stream(0, c.Limit, c.Buffer)
	if err != nil {
		return nil, err
	}
	r, encoding := c.encoding(o).Narrow(stream)
	d := &jsonDocument{encoding: encoding, key: o.Key, wrapper: wrapperCheck{off: path != nil},
		document: document{next: split.NewJSON(r, path, o.MaxLine, c.bufferFor(0)).Next, stream: stream, at: at, remedy: jsonRemedy}}
	return d, d.start()
}

const jsonRemedy = "set json.records if it wraps an array of records, or raise max_line"

func (d *jsonDocument) Text() []byte       { return d.value }
func (d *jsonDocument) Warnings() []string { return d.wrapper.warnings }

func (d *jsonDocument) Next(row *Row) error {
	if err := d.read(); err != nil {
		return err
	}
	if value := d.encoding.UTF8(d.record.Text, &d.scratch); value[0] == '{' {
		d.value = append(d.value[:0], value...)
	} else {
		d.value = append(append(append(d.value[:0], `{"value":`...), value...), '}')
	}
	*row = Row{Number: d.number, Invalid: d.compact()}
	row.Value, row.Key = d.value, keyfield.Of(d.value, d.key)
	d.wrapper.observe(d.value)
	return nil
}

// compact puts the value on one line, and returns why it is invalid. Strings and numbers stay as they are written.
func (d *jsonDocument) compact() (problem string) {
	if d.value.Compact() != nil {
		// Typed sinks accept NaN and Infinity, which Python writes.
		finite := jsontext.Value(bytes.ReplaceAll(bytes.ReplaceAll(d.value, []byte("NaN"), []byte("0")), []byte("Infinity"), []byte("0")))
		if invalid, ok := errors.AsType[*jsontext.SyntacticError](finite.Compact()); ok {
			before := finite[:min(invalid.ByteOffset, int64(len(finite)))]
			problem = fmt.Sprintf("invalid JSON on line %d", d.record.Line+int64(bytes.Count(before, []byte("\n"))))
		}
		for i, c := range d.value {
			if c == '\n' || c == '\r' {
				d.value[i] = ' '
			}
		}
	}
	if !utf8.Valid(d.value) {
		return fmt.Sprintf("the record on line %d is %s", d.record.Line, text.NotUTF8)
	}
	return problem
}

// wrapperCheck warns if the only record of a file seems to wrap the real ones.
type wrapperCheck struct {
	off      bool
	warnings []string
}

func (w *wrapperCheck) observe(value []byte) {
	if w.warnings = nil; w.off {
		return
	}
	w.off = true
	switch path, ok := wrappedArray(value); {
	case ok && path == "":
		w.warnings = []string{"its only line is an array, which is read as one record; set format: json to read its elements"}
	case ok:
		w.warnings = []string{fmt.Sprintf("it is read as one record, which wraps the array %.80q; "+
			"set json.records to that path to read its elements, or to \".\" to keep the one record", path)}
	}
}

// wrappedArray returns the path of an array of objects that is most of a value, or has several elements and is a third
// of it. The path is empty if the value is an array.
func wrappedArray(value jsontext.Value) (path string, ok bool) {
	const deepest = 4
	if value.Kind() == '[' {
		return "", true
	}
	var finder jsonpath.Finder
	for total, depth := len(value), 0; depth < deepest && value.Kind() == '{'; depth++ {
		var name string
		if name, value = largestMember(finder.Decoder(value), value); len(value)*3 < total {
			break
		}
		if path += "." + name; value.Kind() == '[' {
			return path[1:], value[1:].Kind() == '{' && (len(value)*4 >= total*3 || hasSeveral(finder.Decoder(value)))
		}
	}
	return "", false
}

// hasSeveral reports whether an array has a second element.
func hasSeveral(d *jsontext.Decoder) bool {
	_, err := d.ReadToken()
	return err == nil && d.SkipValue() == nil && d.PeekKind() != ']'
}

// largestMember reads an object with its decoder.
func largestMember(d *jsontext.Decoder, object []byte) (name string, largest jsontext.Value) {
	for _, err := d.ReadToken(); err == nil && d.PeekKind() == '"'; {
		quoted, _ := d.ReadValue() // an error is repeated by the next call
		next := jsonpath.Text(quoted)
		var value jsontext.Value
		if value, err = d.ReadValue(); len(value) > len(largest) {
			name, largest = next, object[d.InputOffset()-int64(len(value)):d.InputOffset()]
		}
	}
	return name, largest
}
