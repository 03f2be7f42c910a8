package change

import (
	"reflect"

	"github.com/stream-arrow/twgd/internal/config"
)

// Section is a part of a stream's configuration.
type Section string

// The sections. Those of connectors are named like their choices in package config.
const (
	OfStream Section = "stream"
	OfSource Section = "source" // the options of any kind of source
	OfSink   Section = "sink"   // an entry of sinks, and the options of any kind of sink
	OfDecode Section = "decode" // decode, decode.value and decode.key
)

// class returns the class above the keys of the section.
func (s Section) class() config.Class { return config.OptionsOf(string(s)) }

// Structs classifies the stored settings of the section by the fields of some structs. The first that has a key decides.
func (s Section) Structs(structs ...reflect.Type) config.Structs {
	return config.Structs{Above: s.class(), Types: structs}
}
