package pipeline

import (
	"cmp"
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
)

// DisplayName returns the name that users see. Name is the id, under which everything is stored.
func (s *Config) DisplayName() string { return cmp.Or(s.Label, s.Name) }

// DisplayName returns the name that users see. Name is the id, under which everything is stored.
func (k *SinkConfig) DisplayName() string { return cmp.Or(k.Label, k.Name) }

// Named reports whether the stream has this name or id.
func (s *Config) Named(name string) bool { return name == s.Name || name == s.DisplayName() }

// SinkID returns the id of the sink with this name. It returns any other argument unchanged.
func (s *Config) SinkID(name string) string {
	for i := range s.Sinks {
		if s.Sinks[i].DisplayName() == name {
			return s.Sinks[i].Name
		}
	}
	return name
}

// SinkDisplayName returns the name of the sink with this id. It returns any other argument unchanged.
func (s *Config) SinkDisplayName(id string) string {
	for i := range s.Sinks {
		if s.Sinks[i].Name == id {
			return s.Sinks[i].DisplayName()
		}
	}
	return id
}

func (s *Config) completeIDs() {
	s.Name = cmp.Or(s.Name, s.Label)
	for i := range s.Sinks {
		s.Sinks[i].Name = cmp.Or(s.Sinks[i].Name, s.Sinks[i].Label)
	}
}

// checkNames finds a name or id that two streams use, or two sinks of one stream. Commands accept both.
func checkNames(d *config.File, streams []Config) {
	check := func(seen map[string]string, path, what, name, id string) {
		once(d, seen, name, path+".name", "duplicate "+what+" name")
		if id != name {
			once(d, seen, id, path+".id", "duplicate "+what+" id")
		}
	}
	names := map[string]string{}
	for i, s := range streams {
		path := fmt.Sprintf("streams[%d]", i)
		check(names, path, "stream", s.DisplayName(), s.Name)
		sinks := map[string]string{}
		for j, k := range s.Sinks {
			check(sinks, fmt.Sprintf("%s.sinks[%d]", path, j), "sink", k.DisplayName(), k.Name)
		}
	}
}
