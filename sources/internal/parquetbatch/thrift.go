package parquetbatch

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
)

// Types of Thrift's compact protocol, in which Parquet stores its footer and page headers.
const (
	typeTrue = iota + 1
	typeFalse
	typeByte
	typeI16
	typeI32
	typeI64
	typeDouble
	typeBinary
	typeList
	typeSet
	typeMap
	typeStruct
	typeUUID
)

const maxThriftDepth = 32

var errThrift = errors.New("invalid Thrift data")

// object is a Thrift struct whose values stay encoded, so that it can be changed without knowing all its fields.
type object []member

type member struct {
	id    int64
	kind  byte
	value []byte
}

// parseObject returns io.ErrUnexpectedEOF if b ends before the struct.
func parseObject(b []byte) (o object, rest []byte, err error) {
	s := scanner{b: b}
	s.members(0, func(m member) { o = append(o, m) })
	return o, s.b, s.err
}

func (o object) get(id int64) (member, bool) {
	for _, m := range slices.Backward(o) {
		if m.id == id {
			return m, true
		}
	}
	return member{}, false
}

func (o object) has(id int64) bool {
	_, ok := o.get(id)
	return ok
}

// number returns -1 unless the field is a 32-bit integer.
func (o object) number(id int64) int64 {
	m, _ := o.get(id)
	if n, _ := binary.Varint(m.value); m.kind == typeI32 && n == int64(int32(n)) {
		return n
	}
	return -1
}

// child returns nil unless the field is a struct.
func (o object) child(id int64) (child object) {
	if m, _ := o.get(id); m.kind == typeStruct {
		child, _, _ = parseObject(m.value) // parsing o has checked it
	}
	return child
}

// children returns nil unless the field is a list of structs.
func (o object) children(id int64) (all []object) {
	m, _ := o.get(id)
	if m.kind != typeList {
		return nil
	}
	s := scanner{b: m.value}
	for n, kind := s.listHeader(); n > 0 && kind == typeStruct; n-- {
		var child object
		child, s.b, _ = parseObject(s.b) // parsing o has checked it
		all = append(all, child)
	}
	return all
}

func (o object) without(id int64) object {
	return slices.DeleteFunc(slices.Clone(o), func(m member) bool { return m.id == id })
}

func (o object) with(m member) object { return append(o.without(m.id), m) }

func (o object) appendTo(b []byte) []byte {
	for _, m := range o {
		b = append(binary.AppendVarint(append(b, m.kind), m.id), m.value...)
	}
	return append(b, 0)
}

func numberMember(id, n int64) member { return member{id, typeI32, binary.AppendVarint(nil, n)} }

func textMember(id int64, text string) member {
	return member{id, typeBinary, append(binary.AppendUvarint(nil, uint64(len(text))), text...)}
}

func childMember(id int64, child object) member { return member{id, typeStruct, child.appendTo(nil)} }

func childrenMember(id int64, all []object) member {
	b := binary.AppendUvarint([]byte{0xf0 | typeStruct}, uint64(len(all)))
	for _, child := range all {
		b = child.appendTo(b)
	}
	return member{id, typeList, b}
}

// scanner finds the ends of values. After an error it returns zeros.
type scanner struct {
	b   []byte
	err error
}

func (s *scanner) fail(err error) {
	if s.err == nil {
		s.b, s.err = nil, err
	}
}

func (s *scanner) skip(n uint64) {
	if n > uint64(len(s.b)) {
		s.fail(io.ErrUnexpectedEOF)
		return
	}
	s.b = s.b[n:]
}

func (s *scanner) byte() (b byte) {
	if len(s.b) > 0 {
		b = s.b[0]
	}
	s.skip(1)
	return b
}

func (s *scanner) uvarint() uint64 {
	v, n := binary.Uvarint(s.b)
	switch {
	case n == 0:
		s.fail(io.ErrUnexpectedEOF)
	case n < 0:
		s.fail(errThrift)
	default:
		s.b = s.b[n:]
	}
	return v
}

func (s *scanner) listHeader() (n uint64, kind byte) {
	head := s.byte()
	if n = uint64(head >> 4); n == 15 {
		n = s.uvarint()
	}
	return n, head & 15
}

func (s *scanner) members(depth int, visit func(member)) {
	id := int64(0)
	for head := s.byte(); head&15 != 0; head = s.byte() {
		if id += int64(head >> 4); head>>4 == 0 {
			zigzag := s.uvarint()
			id = int64(zigzag>>1) ^ -int64(zigzag&1)
		}
		if id < math.MinInt16 || id > math.MaxInt16 {
			s.fail(errThrift)
		}
		start, kind := s.b, head&15
		if kind != typeTrue && kind != typeFalse { // these have no value
			s.value(kind, depth+1)
		}
		if s.err == nil {
			visit(member{id, kind, start[:len(start)-len(s.b)]})
		}
	}
}

// value passes at least one byte, or fails.
func (s *scanner) value(kind byte, depth int) {
	if depth > maxThriftDepth {
		s.fail(errThrift)
		return
	}
	switch kind {
	case typeTrue, typeFalse, typeByte:
		s.skip(1)
	case typeI16, typeI32, typeI64:
		s.uvarint()
	case typeDouble:
		s.skip(8)
	case typeUUID:
		s.skip(16)
	case typeBinary:
		s.skip(s.uvarint())
	case typeList, typeSet:
		for n, element := s.listHeader(); n > 0 && s.err == nil; n-- {
			s.value(element, depth+1)
		}
	case typeMap:
		n, kinds := s.uvarint(), byte(0)
		if n > 0 {
			kinds = s.byte()
		}
		for ; n > 0 && s.err == nil; n-- {
			s.value(kinds>>4, depth+1)
			s.value(kinds&15, depth+1)
		}
	case typeStruct:
		s.members(depth, func(member) {})
	default:
		s.fail(errThrift)
	}
}
