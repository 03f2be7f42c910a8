package nodeconfig

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/change"
)

// schemaNode is the part of a JSON Schema that lists keys.
type schemaNode struct {
	Properties map[string]*schemaNode
	Items      *schemaNode
}

func TestEveryKeyOfAStreamSaysWhichRowsItsEditAffects(t *testing.T) {
	var root schemaNode
	if err := json.Unmarshal(Format(builtin.Kinds()).Schema(), &root); err != nil {
		t.Fatal(err)
	}
	check := func(section change.Section, n *schemaNode, except ...string) {
		if len(n.Properties) == 0 {
			t.Fatalf("the schema has no keys of a %s", section)
		}
		for key := range n.Properties {
			if change.ReachOf(section, key) == change.Unclassified && !slices.Contains(except, key) {
				t.Errorf("the %s key %s is not classified; add it to internal/change/keys.go, so that a plan lists its edits", section, key)
			}
		}
	}
	stream := root.Properties["streams"].Items
	check(change.OfStream, stream, "source", "sinks", "decode")
	decode := stream.Properties["decode"]
	check(change.OfDecode, decode, "value", "key")
	check(change.OfDecode, decode.Properties["value"])
	for _, options := range stream.Properties["source"].Properties {
		check(change.OfSource, options)
	}
	sink := stream.Properties["sinks"].Items
	var kinds []string
	for _, kind := range builtin.Kinds()["sink"] {
		check(change.OfSink, sink.Properties[kind.Name])
		kinds = append(kinds, kind.Name)
	}
	check(change.OfSink, sink, kinds...)
}
