package txlog

import (
	"encoding/binary"

	"github.com/stream-arrow/twgd/internal/format/binenc"
)

// This file encodes the schema, txn actions, times, files and recent tombstones of a parked state. Only the process that
// wrote them reads them.

func appendState(b []byte, s *State) []byte {
	if s.Metadata != nil {
		b = binenc.AppendText(b, s.Metadata.Schema)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Txns)))
	for _, txn := range s.Txns {
		b = binenc.AppendText(b, txn.App)
		b = binary.AppendVarint(b, txn.Version)
		b = appendOptionalInt(b, txn.Updated)
	}
	b = binenc.AppendBool(b, s.Times != nil)
	b = binary.AppendUvarint(b, uint64(len(s.Times)))
	for key, value := range s.Times {
		b = binenc.AppendText(binenc.AppendText(b, key), value)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Files)))
	for _, a := range s.Files {
		b = appendAdd(b, a)
	}
	b = binary.AppendUvarint(b, uint64(len(s.removed.recent)))
	for _, r := range s.removed.recent {
		b = binary.AppendVarint(appendRemove(b, r.Remove), r.version)
	}
	return b
}

// readState completes the head of a parked state.
func readState(data []byte, s *State) error {
	r := binenc.NewReader(data)
	if s.Metadata != nil {
		s.Metadata.Schema = readText(r)
	}
	n := readCount(r)
	s.Txns = make(map[string]*Txn, n)
	for range n {
		txn := &Txn{App: readText(r), Version: r.Varint(), Updated: readOptionalInt[int64](r)}
		s.Txns[txn.App] = txn
	}
	if r.Bool() {
		s.Times = map[string]string{}
	}
	for n = readCount(r); n > 0 && s.Times != nil; n-- {
		key := readText(r)
		s.Times[key] = readText(r)
	}
	n = readCount(r)
	s.Files = make(map[string]*Add, n)
	for range n {
		a := readAdd(r)
		s.Files[identify(a.Path, nil).Path] = a
	}
	n = readCount(r)
	s.removed.recent = make(map[FileID]tombstone, n)
	for range n {
		removed := readRemove(r)
		s.removed.recent[identify(removed.Path, removed.Vector)] = tombstone{removed, r.Varint()}
	}
	return r.End()
}

func appendAdd(b []byte, a *Add) []byte {
	b = binenc.AppendText(b, a.Path)
	b = appendTexts(b, a.Partition)
	b = binary.AppendVarint(b, a.Size)
	b = binary.AppendVarint(b, a.Modified)
	b = binenc.AppendBool(b, a.DataChange)
	b = binenc.AppendText(b, a.Stats)
	b = appendTexts(b, a.Tags)
	b = appendVector(b, a.Vector)
	b = appendOptionalInt(b, a.BaseRowID)
	b = appendOptionalInt(b, a.RowVersion)
	return appendOptionalText(b, a.ClusteredWith)
}

func readAdd(r *binenc.Reader) *Add {
	return &Add{
		Path:          readText(r),
		Partition:     readTexts(r),
		Size:          r.Varint(),
		Modified:      r.Varint(),
		DataChange:    r.Bool(),
		Stats:         readText(r),
		Tags:          readTexts(r),
		Vector:        readVector(r),
		BaseRowID:     readOptionalInt[int64](r),
		RowVersion:    readOptionalInt[int64](r),
		ClusteredWith: readOptionalText(r),
	}
}

func appendRemove(b []byte, r *Remove) []byte {
	b = binenc.AppendText(b, r.Path)
	b = appendOptionalInt(b, r.Deleted)
	b = binenc.AppendBool(b, r.DataChange)
	b = binenc.AppendBool(b, r.Extended)
	b = appendTexts(b, r.Partition)
	b = appendOptionalInt(b, r.Size)
	b = appendVector(b, r.Vector)
	b = appendOptionalInt(b, r.BaseRowID)
	return appendOptionalInt(b, r.RowVersion)
}

func readRemove(r *binenc.Reader) *Remove {
	return &Remove{
		Path:       readText(r),
		Deleted:    readOptionalInt[int64](r),
		DataChange: r.Bool(),
		Extended:   r.Bool(),
		Partition:  readTexts(r),
		Size:       readOptionalInt[int64](r),
		Vector:     readVector(r),
		BaseRowID:  readOptionalInt[int64](r),
		RowVersion: readOptionalInt[int64](r),
	}
}

func appendVector(b []byte, v *Vector) []byte {
	b = binenc.AppendBool(b, v != nil)
	if v == nil {
		return b
	}
	b = binenc.AppendText(b, v.Storage)
	b = binenc.AppendText(b, v.Text)
	b = appendOptionalInt(b, v.Offset)
	b = binary.AppendVarint(b, int64(v.Size))
	return binary.AppendVarint(b, v.Cardinality)
}

func readVector(r *binenc.Reader) *Vector {
	if !r.Bool() {
		return nil
	}
	return &Vector{Storage: readText(r), Text: readText(r), Offset: readOptionalInt[int32](r), Size: int32(r.Varint()), Cardinality: r.Varint()}
}

// appendTexts distinguishes a nil map from an empty one, as the log does.
func appendTexts(b []byte, texts map[string]*string) []byte {
	b = binenc.AppendBool(b, texts != nil)
	b = binary.AppendUvarint(b, uint64(len(texts)))
	for key, text := range texts {
		b = appendOptionalText(binenc.AppendText(b, key), text)
	}
	return b
}

func readTexts(r *binenc.Reader) (texts map[string]*string) {
	if r.Bool() {
		texts = map[string]*string{}
	}
	for n := readCount(r); n > 0 && texts != nil; n-- {
		key := readText(r)
		texts[key] = readOptionalText(r)
	}
	return texts
}

func appendOptionalInt[T int32 | int64](b []byte, n *T) []byte {
	b = binenc.AppendBool(b, n != nil)
	if n == nil {
		return b
	}
	return binary.AppendVarint(b, int64(*n))
}

func readOptionalInt[T int32 | int64](r *binenc.Reader) *T {
	if !r.Bool() {
		return nil
	}
	return new(T(r.Varint()))
}

func appendOptionalText(b []byte, text *string) []byte {
	b = binenc.AppendBool(b, text != nil)
	if text == nil {
		return b
	}
	return binenc.AppendText(b, *text)
}

func readOptionalText(r *binenc.Reader) *string {
	if !r.Bool() {
		return nil
	}
	return new(readText(r))
}

// readText accepts invalid UTF-8, which another engine may have written.
func readText(r *binenc.Reader) string { return string(r.Take(r.Uvarint())) }

// readCount returns a number of items, each of which takes at least one byte.
func readCount(r *binenc.Reader) int {
	n := r.Uvarint()
	r.Check(n <= uint64(r.Len()), "%d items in %d bytes", n, r.Len())
	return int(min(n, uint64(r.Len())))
}
