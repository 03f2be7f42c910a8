package pipeline

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// StateConfig configures a stream without raw.
type StateConfig struct {
	To     config.Location `yaml:"to" required:"set the location of the stream's state" example:"file:///var/lib/twgd/state" doc:"A directory or a bucket, as in raw.to. It holds first offsets, schemas and the reject log, but no records."`
	Shared bool            `yaml:"shared" default:"false" doc:"Set to true if every node mounts this directory."`
}

// Sole reports whether the stream has no raw store, so that its only sink gates the source.
func (s *Config) Sole() bool { return s.State.To != "" }

// storeKey returns the key that has the location of the stream's own store.
func (s *Config) storeKey() string {
	if s.Sole() {
		return "state"
	}
	return "raw"
}

// origin says where a rejected record remains in full.
func (s *Config) origin() string {
	if s.Sole() {
		return "the source until its retention deletes them"
	}
	return "raw"
}

// perRecord reports whether each record is acknowledged as soon as it is durable.
func (s *Config) perRecord() bool { return s.Ack == "record" }

// checkDurability refuses combinations in which an acknowledged record could be lost.
func (s *Config) checkDurability(d *config.File, path string) {
	problem := func(key, text string) { d.Problem(path+"."+key, config.Problem{Text: text}) }
	if d.Given(path+".raw.durable") && !s.Raw.Durable {
		problem("raw.durable", "raw must be durable, because offsets are committed once it has the records; only a sink that raw can refill may set durable: false")
	}
	if s.perRecord() && d.Given(path+".raw.flush.age") {
		problem("raw.flush.age", "has no effect with ack: record, which stores records without waiting; remove one of the two")
	}
	if s.Sole() {
		s.checkSole(problem)
	}
}

func (s *Config) checkSole(problem func(key, text string)) {
	const useRaw = "; use raw instead of state"
	if n := len(s.Sinks); n != 1 {
		problem("sinks", fmt.Sprintf("a stream without raw needs exactly one sink, whose commits gate the source, and has %d%s", n, useRaw))
	} else if s.Sinks[0].relaxed {
		problem("sinks[0].durable", "the only sink of a stream without raw must be durable, because offsets are committed once it has the rows")
	}
	if _, ok := s.Source.Options.(sources.Rereadable); !ok && s.Source.Options != nil {
		why := "twgd numbers its records itself, so only raw knows the position that belongs to a sink's coverage"
		if !sources.Describe(s.Source.Options).Traits.Replayable {
			why = "it cannot deliver a record again after the sink has lost it"
		}
		problem("state", fmt.Sprintf("source %s requires raw: %s%s", s.Source.Kind, why, useRaw))
	}
	if s.Dedup.Mode == "drop" {
		problem("dedup.mode", "drop requires raw, which keeps the dropped records; use mode: measure, or raw instead of state")
	}
}

// deliveryNotes returns what users should know about the stream's durability and acknowledgements.
func (s *Config) deliveryNotes() (out []string) {
	note := func(format string, args ...any) {
		out = append(out, "stream "+s.Name+": "+fmt.Sprintf(format, args...))
	}
	if advice := sources.Describe(s.Source.Options).Note; advice != "" {
		note("%s", advice)
	}
	for _, k := range s.Sinks {
		if r, ok := k.Options.(sinks.Relaxable); ok && k.relaxed {
			note("sink %s is not durable: %s", k.Name, r.Relaxed())
		} else if k.relaxed {
			note("durable: false has no effect on sink %s, because a %s sink is always durable", k.Name, k.Kind)
		}
		if s.Sole() && s.perRecord() && k.Options.RollAge() > 0 {
			note("with ack: record, sink %s writes a file as soon as a record arrives; for larger files, use ack: batch and a short roll.age", k.Name)
		}
	}
	return out
}

// Guarantee states how often a record of the source is stored.
func (s *Config) Guarantee() string {
	if s.Sole() {
		return "no raw store: offsets are committed when sink " + s.Sinks[0].Name + " has the rows, and its guarantee applies"
	}
	return sources.Describe(s.Source.Options).Guarantee()
}
