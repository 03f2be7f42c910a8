package earlier

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources"
)

// untaggedSource is a custom source that declares no classes.
type untaggedSource struct {
	sources.Config
	URL    sources.Secret `yaml:"url"`
	Topics []string       `yaml:"topics"`
	Slot   string         `yaml:"slot"`
	Group  string         `yaml:"group"`
}

func (*untaggedSource) Describe() sources.Description { return sources.Description{} }

// taggedSource declares the same origin. Its other options have names that would count without their tags.
type taggedSource struct {
	sources.Config
	URL    sources.Secret `yaml:"url" reach:"none" origin:"true"`
	Topics []string       `yaml:"topics" reach:"new_records" origin:"true"`
	Path   string         `yaml:"path" reach:"none"`
}

func (*taggedSource) Describe() sources.Description { return sources.Description{} }

// Origins are stored, so this one must stay as it is.
func TestOriginHasOnlyTheOptionsThatNameAPlace(t *testing.T) {
	const want = "1 4783b8b0d55445a1"
	for name, source := range map[string]sources.Config{
		"by name":           &untaggedSource{URL: "amqp://host/a", Topics: []string{"t"}},
		"by tags":           &taggedSource{URL: "amqp://host/a", Topics: []string{"t"}, Path: "/cache"},
		"with other values": &untaggedSource{URL: "amqp://user:password@host/a?x=1", Topics: []string{"t"}, Group: "g"},
	} {
		if got := strings.TrimSpace(string(Origin("custom", source))); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
