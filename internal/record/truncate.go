package record

// HeaderTruncate marks the record that begins a snapshot, and that removes the rows of all earlier records.
const HeaderTruncate = "__twg_truncate"

// NewTruncate returns such a record. Its value has no fields, and is not a tombstone.
func NewTruncate(origin string) Record {
	return Record{Value: []byte("{}"), Headers: []Header{{HeaderOrigin, []byte(origin)}, {HeaderTruncate, []byte("1")}}}
}

// IsTruncate reports whether r is from NewTruncate.
func IsTruncate(r *Record) bool {
	return string(r.Value) == "{}" && r.Key == nil && len(r.Headers) == 2 && r.Headers[0].Key == HeaderOrigin && r.Headers[1].Key == HeaderTruncate
}
