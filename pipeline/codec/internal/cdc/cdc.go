// Package cdc has the rules for Debezium's change events that do not depend on their encoding.
package cdc

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// NotEvent is the error for a value without an operation.
func NotEvent() error {
	return &codec.Error{Reason: codec.Malformed, Detail: "not a Debezium change event: the field op is missing; for flattened events, set unwrap to connect or remove it"}
}

// Operation checks the field op of an event. hasRow reports whether its field after holds a row.
func Operation(op []byte, hasRow bool) (byte, error) {
	switch string(op) {
	case "c", "u", "r":
		if !hasRow {
			return 0, &codec.Error{Reason: codec.Malformed, Path: "after", Detail: "the change event has no row"}
		}
		fallthrough
	case "d", "t":
		return op[0], nil
	}
	return 0, &codec.Error{Reason: codec.Unfit, Path: "op", Detail: "the event does not change a table; expected c, u, r, d or t"}
}

// Bound interprets the field source.snapshot of an event whose operation is r.
func Bound(snapshot []byte) codec.SnapshotBound {
	switch string(snapshot) {
	case "first", "first_in_data_collection":
		return codec.FirstOfSnapshot
	case "last", "last_in_data_collection":
		return codec.LastOfSnapshot
	}
	return codec.NoBound
}

// AppendEmpty appends the row of a delete or a truncate.
func AppendEmpty(to *column.Batch, op byte) error {
	if op == 'd' {
		to.AppendNull()
		return nil
	}
	for i := range to.Shape().Fields {
		to.Column(i).AppendNull()
	}
	return to.EndRow()
}

// IsNamed reports whether a field has one of the names, in any case.
func IsNamed(field string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, field) })
}

// IsBlank reports whether a text is empty, or an empty JSON object or array. Such a value is too short
// to have been left out, so in the field before it is the default of a column that was not logged.
func IsBlank(text []byte) bool {
	return len(text) == 0 || string(text) == "{}" || string(text) == "[]"
}

// Unfit lists the paths of the values that have failed to decode.
type Unfit []string

// maxUnfit limits the attempts to decode one row.
const maxUnfit = 16

// Has reports whether a top-level field is or contains one of the values.
func (u Unfit) Has(field string) bool {
	return slices.ContainsFunc(u, func(path string) bool { return path == field || strings.HasPrefix(path, field+".") })
}

// Retry calls decode, which must omit the fields in u, until it succeeds or fails without naming
// another field. u is empty afterwards.
func (u *Unfit) Retry(decode func() error) error {
	defer func() { *u = nil }()
	for {
		err := decode()
		e, ok := errors.AsType[*codec.Error](err)
		if !ok || e.Path == "" || len(*u) == maxUnfit || slices.Contains(*u, e.Path) {
			return err
		}
		*u = append(*u, e.Path)
	}
}

// Placeholder recognizes what Debezium sends instead of a value that an update did not change and
// that the database left out of its log. Its form depends on the type of the column:
//
//   - Text and binary columns have one of the forms that IsText accepts.
//   - A map has one entry, with such a text as both key and value.
//   - An array has one element that IsElement accepts, or a number for each of Bytes.
type Placeholder struct {
	Bytes []byte
	texts [][]byte
	uuid  string
}

// NewPlaceholder returns the forms of a connector's unavailable.value.placeholder.
func NewPlaceholder(text string) *Placeholder {
	b := []byte(text)
	quoted := column.AppendQuoted(nil, b)
	id := md5.Sum(b) // a version 3 UUID without a namespace
	id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80
	return &Placeholder{
		Bytes: b,
		texts: [][]byte{b, base64.StdEncoding.AppendEncode(nil, b), base64.URLEncoding.AppendEncode(nil, b), hex.AppendEncode(nil, b), fmt.Appendf(nil, "{%s:%s}", quoted, quoted)},
		uuid:  fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]),
	}
}

// IsText reports whether s is the placeholder itself, in one of the encodings for binary columns, or
// as an hstore in JSON.
func (p *Placeholder) IsText(s []byte) bool {
	return len(s) >= len(p.Bytes) && slices.ContainsFunc(p.texts, func(t []byte) bool { return bytes.Equal(t, s) })
}

// IsElement is like IsText for the only element of an array, which may also be a UUID.
func (p *Placeholder) IsElement(s []byte) bool { return p.IsText(s) || string(s) == p.uuid }

// MayBeIn reports whether JSON text may have one of the forms. It is quicker than testing each value.
func (p *Placeholder) MayBeIn(text []byte) bool {
	return bytes.IndexByte(text, '\\') >= 0 || bytes.IndexByte(text, '[') >= 0 ||
		slices.ContainsFunc(p.texts, func(t []byte) bool { return bytes.Contains(text, t) })
}
