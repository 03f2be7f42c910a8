package connect

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
	"math/big"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// AppendAvro appends a well-formed payload in the encoding of s.Avro. The error is a *codec.Error.
func (s *Schema) AppendAvro(dst, payload []byte) ([]byte, error) {
	return s.append(dst, s.root, payload)
}

func (n *node) malformed(detail string) error {
	return &codec.Error{Reason: codec.Malformed, Path: n.path, Detail: detail}
}

func (n *node) mismatch() error {
	return n.malformed("the payload does not match the type in its Connect schema")
}

// append translates a value. A missing one is nil.
func (s *Schema) append(dst []byte, n *node, value []byte) ([]byte, error) {
	if s.NullDefaults && (value == nil || value[0] == 'n') {
		value = n.forNull
	}
	switch null := value == nil || value[0] == 'n'; {
	case null && n.nullable:
		return append(dst, 0), nil
	case null:
		return dst, n.mismatch()
	case n.nullable:
		dst = append(dst, 2)
	}
	switch n.avro.Type {
	case "record":
		return s.appendRecord(dst, n, value)
	case "array", "map":
		return s.appendItems(dst, n, value)
	}
	dst, ok := s.appendScalar(dst, n, value)
	if !ok {
		return dst, n.mismatch()
	}
	return dst, nil
}

func (s *Schema) appendRecord(dst []byte, n *node, value []byte) (_ []byte, err error) {
	defer clear(n.members)
	if err := n.collect(value); err != nil {
		return dst, err
	}
	for i, f := range n.fields {
		if dst, err = s.append(dst, f, n.members[i]); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// collect puts the members of a value in the order of the record's fields.
func (n *node) collect(value []byte) error {
	if n.pair {
		count := 0
		for element := range json.Elements(value) {
			n.members[count%2] = element
			count++
		}
		if count != 2 {
			return n.mismatch()
		}
		return nil
	}
	if value[0] != '{' {
		return n.mismatch()
	}
	for name, member := range json.Members(value) {
		switch i, known := n.index[string(name)]; {
		case !known && member[0] != 'n':
			return n.malformed("the payload has a field that is not in its Connect schema")
		case known && i >= 0:
			n.members[i] = member
		}
	}
	return nil
}

func (s *Schema) appendItems(dst []byte, n *node, value []byte) (_ []byte, err error) {
	isMap, count := n.avro.Type == "map", int64(0)
	if isMap && value[0] != '{' || !isMap && value[0] != '[' {
		return dst, n.mismatch()
	}
	for range json.Members(value) {
		count++
	}
	for range json.Elements(value) {
		count++
	}
	if count > 0 {
		dst = binary.AppendVarint(dst, count)
	}
	for name, member := range json.Members(value) {
		if dst, err = s.append(appendSized(dst, name), n.item, member); err != nil {
			return dst, err
		}
	}
	for element := range json.Elements(value) {
		if dst, err = s.append(dst, n.item, element); err != nil {
			return dst, err
		}
	}
	return append(dst, 0), nil
}

func appendSized(dst, b []byte) []byte { return append(binary.AppendVarint(dst, int64(len(b))), b...) }

func (s *Schema) appendScalar(dst []byte, n *node, value []byte) (_ []byte, ok bool) {
	var quoted bool
	s.text, quoted = json.AppendUnquoted(s.text[:0], value)
	switch n.avro.Type {
	case "boolean":
		if value[0] == 't' {
			return append(dst, 1), true
		}
		return append(dst, 0), value[0] == 'f'
	case "int", "long":
		v, err := strconv.ParseInt(string(value), 10, n.bits)
		return binary.AppendVarint(dst, v), err == nil
	case "float", "double":
		if text := string(s.text); text == "NaN" || text == "Infinity" || text == "-Infinity" {
			value = s.text
		}
		return appendFloat(dst, n, value)
	case "string":
		return appendSized(dst, s.text), quoted
	}
	if n.decimal && !quoted { // decimal.format=NUMERIC
		unscaled, ok := unscale(value, n.scale)
		return appendSized(dst, unscaled), ok
	}
	var err error
	s.binary, err = base64.StdEncoding.AppendDecode(s.binary[:0], s.text)
	return appendSized(dst, s.binary), quoted && err == nil
}

func appendFloat(dst []byte, n *node, number []byte) (_ []byte, ok bool) {
	if n.avro.Type == "float" {
		f, err := strconv.ParseFloat(string(number), 32)
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f))), err == nil
	}
	f, err := strconv.ParseFloat(string(number), 64)
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f)), err == nil
}

// unscale returns number × 10^scale in two's complement. ok is false unless that is an integer.
func unscale(number []byte, scale int) (_ []byte, ok bool) {
	digits, exponent := number, 0
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(string(number[i+1:])); err != nil {
			return nil, false
		}
		digits = number[:i]
	}
	if len(digits) > 2*maxScale || exponent > 2*maxScale || exponent < -2*maxScale {
		return nil, false
	}
	r, ok := new(big.Rat).SetString(string(digits) + "e" + strconv.Itoa(exponent+scale))
	if !ok || !r.IsInt() {
		return nil, false
	}
	n := r.Num()
	size := n.BitLen()/8 + 1
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return n.FillBytes(make([]byte, size)), true
}
