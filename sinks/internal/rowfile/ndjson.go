package rowfile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// ndjsonCodec writes one JSON object per line. Each chunk is a gzip member or zstd frame of its own.
type ndjsonCodec struct{ compression string }

type ndjsonWriter struct {
	ndjsonCodec
	layout *layout
	out    io.Writer
	begun  bool
}

func (c ndjsonCodec) newWriter(l *layout, out io.Writer) (chunkWriter, error) {
	return &ndjsonWriter{ndjsonCodec: c, layout: l, out: out}, nil
}

func (w *ndjsonWriter) write(c *chunk) error {
	s := borrow()
	defer s.giveBack()
	names := make([][]byte, len(w.layout.columns))
	for k := range names {
		names[k] = append(column.AppendQuoted([]byte{','}, []byte(w.layout.columns[k].Name)), ':')
	}
	names[0][0] = '{'
	for i := range c.rows() {
		for k, name := range names {
			s.plain = appendJSON(append(s.plain, name...), c.column(&w.layout.columns[k]), i)
		}
		s.plain = append(s.plain, '}', '\n')
	}
	return w.emit(s)
}

var gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// emit compresses and writes s.plain, and empties it.
func (w *ndjsonWriter) emit(s *scratch) (err error) {
	lines := s.plain
	s.plain, w.begun = s.plain[:0], true
	switch w.compression {
	case "gzip":
		z := gzipWriters.Get().(*gzip.Writer)
		defer gzipWriters.Put(z)
		packed := bytes.NewBuffer(s.packed[:0])
		z.Reset(packed)
		_, err = z.Write(lines)
		err = errors.Join(err, z.Close())
		s.packed = packed.Bytes()
		z.Reset(nil)
		lines = s.packed
	case "zstd":
		codec, _ := avrofile.NewCodec("zstd") // which shares one encoder in the process
		s.packed, err = codec.Compress(s.packed[:0], lines)
		lines = s.packed
	}
	if err == nil {
		_, err = w.out.Write(lines)
	}
	return err
}

// close gives a compressed file without rows a header.
func (w *ndjsonWriter) close() error {
	if w.begun {
		return nil
	}
	return w.emit(&scratch{})
}

func (*ndjsonWriter) memory() int64 { return 0 }

// appendJSON appends value i of c. Unlike column.Value.AppendJSON, it keeps null fields, marks floats as such and
// stays on one line.
func appendJSON(dst []byte, c *column.Column, i int) []byte {
	v := c.Value(i)
	if v.Null() {
		return append(dst, "null"...)
	}
	switch t, begin := c.Type(), len(dst); t.Kind {
	case column.Float32, column.Float64:
		return markFloat(v.AppendJSON(dst), begin)
	case column.JSON:
		dst = v.AppendJSON(dst)
		for k := begin; k < len(dst); k++ {
			if dst[k] == '\n' || dst[k] == '\r' { // white space, since a string has them escaped
				dst[k] = ' '
			}
		}
		return dst
	case column.Struct:
		for k := range t.Fields {
			dst = append(column.AppendQuoted(append(dst, ','), []byte(t.Fields[k].Name)), ':')
			dst = appendJSON(dst, c.Child(k), i)
		}
		return enclose(dst, begin, "{}")
	case column.List:
		for k := c.Offsets()[i]; k < c.Offsets()[i+1]; k++ {
			dst = appendJSON(append(dst, ','), c.Child(0), int(k))
		}
		return enclose(dst, begin, "[]")
	case column.Map:
		for k := range v.Len() {
			dst = append(column.AppendQuoted(append(dst, ','), v.Key(k)), ':')
			dst = appendJSON(dst, c.Child(1), int(c.Offsets()[i])+k)
		}
		return enclose(dst, begin, "{}")
	}
	return v.AppendJSON(dst)
}

// enclose puts brackets around dst[begin:], in which each item follows a comma.
func enclose(dst []byte, begin int, brackets string) []byte {
	if len(dst) == begin {
		return append(dst, brackets...)
	}
	dst[begin] = brackets[0]
	return append(dst, brackets[1])
}

// markFloat appends .0 if dst[begin:] is an integer, so that readers infer the same type for all values of a column.
func markFloat(dst []byte, begin int) []byte {
	if bytes.ContainsAny(dst[begin:], `.e"`) {
		return dst
	}
	return append(dst, ".0"...)
}

func (c ndjsonCodec) copy(out io.Writer, in *io.SectionReader, keep func() bool) error {
	r, err := openLines(in)
	if err != nil {
		return err
	}
	w, s := &ndjsonWriter{ndjsonCodec: c, out: out}, borrow()
	defer s.giveBack()
	for {
		line, err := r.line()
		if err == nil && keep() {
			s.plain = append(append(s.plain, line...), '\n')
		}
		if len(s.plain) >= chunkBytes || len(s.plain) > 0 && err == io.EOF {
			if err := w.emit(s); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return w.close()
		} else if err != nil {
			return err
		}
	}
}

// lineReader reads lines that are plain, or compressed with gzip or zstd.
type lineReader struct {
	in     *bufio.Reader
	buffer []byte
	number int
}

func openLines(in *io.SectionReader) (*lineReader, error) {
	stored := buffered(in)
	var plain io.Reader
	var err error
	switch magic, _ := stored.Peek(4); {
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		plain, err = gzip.NewReader(stored)
	case string(magic) == "\x28\xb5\x2f\xfd":
		plain, err = zstd.NewReader(stored, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20)) // starts no goroutine
	default:
		return &lineReader{in: stored}, nil
	}
	if err != nil {
		return nil, err
	}
	return &lineReader{in: bufio.NewReaderSize(plain, 64<<10)}, nil
}

// line returns the next line that is not blank, or io.EOF. It is valid until the next call.
func (r *lineReader) line() ([]byte, error) {
	for r.buffer = r.buffer[:0]; ; {
		part, err := r.in.ReadSlice('\n')
		if r.buffer = append(r.buffer, part...); len(r.buffer) > maxUnit {
			return nil, fmt.Errorf("line %d has more than %d bytes", r.number+1, maxUnit)
		}
		if err == bufio.ErrBufferFull {
			continue
		}
		r.number++
		if line := bytes.TrimSpace(r.buffer); len(line) > 0 && (err == nil || err == io.EOF) {
			return line, nil
		} else if err != nil {
			return nil, err
		}
		r.buffer = r.buffer[:0]
	}
}

type ndjsonReader struct {
	*lineReader
	wanted  func(string) bool
	decoder jsontext.Decoder
	names   []string
	values  []datum.Value
}

func (ndjsonCodec) newReader(in *io.SectionReader, wanted func(string) bool) (rowReader, error) {
	lines, err := openLines(in)
	return &ndjsonReader{lineReader: lines, wanted: wanted}, err
}

func (r *ndjsonReader) columns() []string { return r.names }

var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

func (r *ndjsonReader) next() ([]datum.Value, error) {
	line, err := r.line()
	if err != nil {
		return nil, err
	}
	r.decoder.Reset(bytes.NewBuffer(line), lenient...)
	if !r.object() { // the decoder's errors quote the data
		return nil, fmt.Errorf("line %d is not a JSON object", r.number)
	}
	return r.values, nil
}

// object reads a line's members.
func (r *ndjsonReader) object() bool {
	d := &r.decoder
	r.names, r.values = r.names[:0], r.values[:0]
	if t, err := d.ReadToken(); err != nil || t.Kind() != '{' {
		return false
	}
	for d.PeekKind() == '"' {
		t, err := d.ReadToken()
		if err != nil {
			return false
		}
		name, v := t.String(), datum.Value{}
		if r.wanted(name) {
			v, err = readJSON(d)
		} else {
			err = d.SkipValue()
		}
		if err != nil {
			return false
		}
		r.names, r.values = append(r.names, name), append(r.values, metadataOf(name, v))
	}
	_, err := d.ReadToken()
	_, end := d.ReadToken()
	return err == nil && end == io.EOF
}

// readJSON reads one value. The decoder bounds its depth.
func readJSON(d *jsontext.Decoder) (v datum.Value, err error) {
	t, err := d.ReadToken()
	if err != nil {
		return v, err
	}
	kind := t.Kind()
	switch kind {
	case 'n':
		return v, nil
	case 't', 'f':
		return datum.OfBool(t.Bool()), nil
	case '"':
		return textOf(t.String()), nil
	case '0':
		return numberOf(t.String()), nil
	}
	for next := d.PeekKind(); next != '}' && next != ']'; next = d.PeekKind() {
		name := ""
		if kind == '{' {
			if t, err = d.ReadToken(); err != nil {
				return v, err
			}
			name = t.String()
		}
		item, err := readJSON(d)
		if err != nil {
			return v, err
		}
		v.Items = append(v.Items, item.Named(name))
	}
	if v.Kind = datum.List; kind == '{' {
		v = datum.OfMembers(v.Items)
	}
	_, err = d.ReadToken()
	return v, err
}

// numberOf returns a float for what a float column writes, because such a column rounds, and otherwise an exact number.
func numberOf(text string) datum.Value {
	if strings.ContainsAny(text, ".e") {
		f, err := strconv.ParseFloat(text, 64)
		if err == nil && !math.IsInf(f, 0) && string(markFloat(strconv.AppendFloat(nil, f, 'g', -1, 64), 0)) == text {
			return datum.OfFloat(datum.Float64, f)
		}
	}
	return datum.Value{Kind: datum.Number, Text: text}
}

// textOf returns a local timestamp for midnight, because such a column also takes a date.
func textOf(text string) datum.Value {
	if len(text) == len(time.DateTime) && strings.HasSuffix(text, "T00:00:00") {
		if v, ok := datum.ParseTime(datum.LocalTimestamp, text); ok {
			return v
		}
	}
	return datum.OfText(text)
}

// metadataOf restores the type of a metadata column. It returns any other value unchanged.
func metadataOf(name string, v datum.Value) datum.Value {
	switch name {
	case idColumn:
		if id, ok := column.ParseUUID([]byte(v.Text)); ok {
			return datum.Value{Kind: datum.UUID, Text: string(id[:])}
		}
	case timestampColumn:
		if ms, ok := integer(v); ok {
			return datum.OfEpoch(datum.Timestamp, ms, time.Millisecond)
		}
	case keyColumn, valueColumn:
		if b, err := base64.StdEncoding.DecodeString(v.Text); err == nil && v.Kind == datum.Text {
			return datum.Value{Kind: datum.Bytes, Text: string(b), Name: v.Name}
		}
	case headersColumn:
		for _, h := range v.Items {
			if i := slices.IndexFunc(h.Items, func(m datum.Value) bool { return m.Name == "value" }); i >= 0 {
				h.Items[i] = metadataOf(valueColumn, h.Items[i])
			}
		}
	}
	return v
}
