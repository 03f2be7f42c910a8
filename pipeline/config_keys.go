package pipeline

import (
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// kindTypes has the types of the options of all connectors of the program.
type kindTypes struct{ sources, sinks []reflect.Type }

// settingKeys returns the structs that classify the stream's stored settings. The configured kind of a connector comes
// first. The other kinds follow, because a setting may have been stored while the connector had one of those.
func (s *Config) settingKeys() change.Keys {
	source := []reflect.Type{reflect.TypeOf(s.Source.Options)}
	keys := change.Keys{
		Stream: change.OfStream.Structs(reflect.TypeFor[Config]()),
		Source: change.OfSource.Structs(slices.Concat(source, s.kinds.sources)...),
		Decode: change.OfDecode.Structs(reflect.TypeFor[schema.ValueConfig]()),
		Sinks:  map[string]config.Structs{},
	}
	for _, c := range s.Sinks {
		sink := []reflect.Type{reflect.TypeOf(c.Options), reflect.TypeFor[SinkConfig]()}
		keys.Sinks[c.Name] = change.OfSink.Structs(slices.Concat(sink, s.kinds.sinks)...)
	}
	return keys
}
