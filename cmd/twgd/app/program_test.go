package app

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files"
)

func newFiles() sources.Config { return new(files.Config) }
func newParquet() sinks.Config { return new(parquet.Config) }

type channelOption struct {
	sinks.Config
	Rows chan int `yaml:"rows" doc:"Cannot be written in YAML."`
}

func TestInvalidConnectorsAreRefused(t *testing.T) {
	for want, add := range map[string]func(*Program) error{
		`source "kafka": the program already has a source`: func(p *Program) error { return p.AddSource("kafka", "", newFiles) },
		`sink "mine": the program already has a sink`: func(p *Program) error {
			p.AddSink("mine", "", newParquet)
			return p.AddSink("mine", "", newParquet)
		},
		`sink "queue": every sink has a key`: func(p *Program) error { return p.AddSink("queue", "", newParquet) },
		`source "My.Files": the name must`:   func(p *Program) error { return p.AddSource("My.Files", "", newFiles) },
		"non-nil pointer to a struct":        func(p *Program) error { return p.AddSink("mine", "", func() sinks.Config { return channelOption{} }) },
		"no option can be a chan int": func(p *Program) error {
			return p.AddSink("mine", "", func() sinks.Config { return new(channelOption) })
		},
	} {
		p := Standard()
		added := add(p)
		_, once := p.Once(t.Context(), nil, Options{})
		for _, err := range []error{added, once, p.Run(t.Context(), nil, Options{})} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
}

func TestAddedConnectorsBelongToOneProgram(t *testing.T) {
	t.Parallel()
	p := Standard()
	must(t, p.AddSource("inbox", "Files under another name.", newFiles))
	must(t, p.AddSink("archive", "Parquet under another name.", newParquet))
	s := newSite(t, "a", 3)
	yaml := s.yaml("files:", "inbox:", "parquet:", "archive:")
	if loads, err := p.Once(t.Context(), yaml, s.options()); err != nil || loads[0].Sinks[0].Rows != 3 {
		t.Errorf("got %+v, %v, want 3 rows", loads, err)
	}
	_, err := p.Once(t.Context(), s.yaml("files: {", "inbox: {shards: many, "), s.options())
	wantError(t, err, "configuration:5:", "source.inbox.shards")
	_, err = Standard().Once(t.Context(), yaml, s.options())
	wantError(t, err, "inbox", "archive")
}
