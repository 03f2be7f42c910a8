package jsonb

import jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"

// extent is the place of a value in its document.
type extent struct{ from, to int32 }

// extentOf returns the place of a value that is a slice of bytesOf(document).
func extentOf(document string, value []byte) extent {
	from := len(document) - cap(value)
	return extent{int32(from), int32(from + len(value))}
}

// IndexMembers returns a function that gives the results of Member in constant time.
func IndexMembers(object string) func(string) (string, bool) {
	parts := map[string]extent{}
	for name, value := range jsoncodec.Members(bytesOf(object)) {
		parts[string(name)] = extentOf(object, value)
	}
	return func(name string) (string, bool) {
		if p, ok := parts[name]; ok {
			return object[p.from:p.to], true
		}
		return "", false
	}
}

// IndexElements returns a function that gives the results of Element in constant time.
func IndexElements(array string) func(int64) (string, bool) {
	var parts []extent
	for value := range jsoncodec.Elements(bytesOf(array)) {
		parts = append(parts, extentOf(array, value))
	}
	return func(index int64) (string, bool) {
		if index < 0 {
			index += int64(len(parts))
		}
		if index < 0 || index >= int64(len(parts)) {
			return "", false
		}
		return array[parts[index].from:parts[index].to], true
	}
}
