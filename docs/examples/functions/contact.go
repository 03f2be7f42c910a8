//go:build wasip1

// Two functions for twgd. Build them with
//
//	GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -ldflags=-s -o contact.wasm contact.go
//
// and configure them as
//
//	{name: contact, wasm: contact.wasm, takes: [text], returns: json}
//	{name: words, wasm: contact.wasm, takes: [text], returns: integer}
package main

import (
	"encoding/json"
	"net/mail"
	"regexp"
	"structs"
	"unsafe"
)

// Statuses of a function.
const (
	statusValue = iota
	statusNull
	statusError
)

// result is where a function puts its text or its message.
type result struct {
	_             structs.HostLayout
	address, size uint32
}

func (r *result) set(status int32, text string) int32 {
	r.address, r.size = uint32(uintptr(unsafe.Pointer(unsafe.StringData(text)))), uint32(len(text))
	return status
}

// contact turns "Maria <maria@example.com>" into {"address":"maria@example.com","name":"Maria"}.
//
//go:wasmexport contact
func contact(header string, out *result) int32 {
	if header == "" {
		return statusNull
	}
	parsed, err := mail.ParseAddress(header)
	if err != nil {
		return out.set(statusError, "not an email address")
	}
	document, err := json.Marshal(map[string]string{"name": parsed.Name, "address": parsed.Address})
	if err != nil {
		return out.set(statusError, "the address cannot be written as JSON")
	}
	return out.set(statusValue, string(document))
}

// Package variables are initialized once, before the snapshot from which each row starts.
var word = regexp.MustCompile(`\pL+`)

// words counts the words of a text. It cannot fail, so it returns its value directly.
//
//go:wasmexport words
func words(text string) int32 { return int32(len(word.FindAllStringIndex(text, -1))) }

func main() {}
