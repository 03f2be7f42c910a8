package sql

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
)

func jsonFunctions() map[string][]overload {
	return map[string][]overload{
		"->":            {fn2(jsonText, text, jsonText, member), fn2(jsonText, bigint, jsonText, item)},
		"->>":           {fn2(jsonText, text, text, unquoted(member)), fn2(jsonText, bigint, text, unquoted(item))},
		"json_elements": {with((*compiler).jsonElements, jsonText)},
		"json_valid":    {fn1(text, boolean, func(_ *frame, s string) (int64, error) { return fromBool(json.Valid(bytesOf(s))), nil })},
	}
}

// member returns the last member of an object with this name.
func member(_ *frame, object, name string) (found string, err error) {
	err = errNull
	for key, value := range jsoncodec.Members(bytesOf(object)) {
		if string(key) == name {
			found, err = view(value), nil
		}
	}
	return found, err
}

// item returns an element of an array. The first has index 0, and the last -1.
func item(f *frame, array string, index int64) (string, error) {
	var items []json.RawMessage
	if !strings.HasPrefix(strings.TrimLeft(array, spaces), "[") || json.Unmarshal(bytesOf(array), &items) != nil {
		return "", errNull
	}
	if index < 0 {
		index += int64(len(items))
	}
	if index < 0 || index >= int64(len(items)) {
		return "", errNull
	}
	return view(items[index]), f.spend(int64(len(items[index])))
}

var errNUL = errors.New(`\u0000 cannot be converted to text`)

// unquoted turns a function that extracts JSON into one that extracts text.
func unquoted[K cell](extract func(*frame, string, K) (string, error)) func(*frame, string, K) (string, error) {
	return func(f *frame, document string, key K) (string, error) {
		value, err := extract(f, document, key)
		switch {
		case err != nil:
			return "", err
		case value == "null":
			return "", errNull
		case value[0] != '"':
			return value, nil
		case !strings.Contains(value, `\`):
			return value[1 : len(value)-1], nil
		}
		var s string
		if json.Unmarshal(bytesOf(value), &s) != nil {
			return "", errJSON
		}
		if strings.Contains(s, "\x00") {
			return "", errNUL
		}
		return s, f.spend(int64(len(s)))
	}
}

// toJSON converts any value, including lists, maps and structs, as `twgd tap` prints it.
func (c *compiler) toJSON(args []*expr) *expr {
	e := c.materialized(args[0])
	return ofReference(c, jsonText, e, func(f *frame, v column.Value) (string, error) {
		out := v.AppendJSON(nil)
		if len(out) > MaxValue {
			return "", errTooLong
		}
		return view(out), f.spend(int64(cap(out)))
	})
}

var errArray = errors.New("the JSON value is not an array")

// jsonElements turns a JSON array into a list of JSON values, for unnest and the list functions.
func (c *compiler) jsonElements(args []*expr) *expr {
	t := column.ListOf(jsonText)
	out := &vector{column: column.New(t)}
	e := c.made(t, func(f *frame, rows []int32) *vector {
		v := args[0].eval(f, rows)
		out.column.Truncate(0)
		out.rows = resize(out.rows, f.n)
		for _, i := range rows {
			out.rows[i] = -1
			if v.null[i] || f.spend(listOverhead*int64(len(v.texts[i]))) != nil {
				continue
			}
			var items []json.RawMessage
			if json.Unmarshal(bytesOf(v.texts[i]), &items) != nil {
				f.fail(i, errArray)
				continue
			}
			for _, item := range items {
				out.column.Child(0).AppendBytes(item)
			}
			out.rows[i] = int32(out.column.Rows())
			out.column.End()
		}
		return out
	})
	e.reference = true
	return e
}

// listOverhead bounds the memory of a list by the length of its JSON text.
const listOverhead = 3
