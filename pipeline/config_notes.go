package pipeline

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/sources"
)

// warningsTimeout limits how long Warnings waits for raw, and KeyWarnings for the source.
const warningsTimeout = 10 * time.Second

// Warnings describes the edits and findings that wait for `twgd apply`. It connects only to raw's bucket.
func (s *Config) Warnings(ctx context.Context) (out []string) {
	if MustExist(s.Raw.To, "raw") != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	steps, err := s.storedSteps(ctx)
	for _, text := range change.Warnings(steps) {
		out = append(out, "stream "+s.DisplayName()+": "+termtext.Line(text))
	}
	if err != nil {
		out = append(out, fmt.Sprintf("stream %s: the configuration was not compared with the stored state: %s", s.Name, objstore.Describe(err)))
	}
	return out
}

// Notes returns advice on a valid stream.
func (s *Config) Notes(clustered bool) []string {
	notes := slices.Concat(s.dedupNotes(clustered), s.deliveryNotes(), s.retentionNotes())
	if len(s.Decode.Value.Mask) > 0 && slices.ContainsFunc(s.Sinks, func(k SinkConfig) bool { return s.TableOf(&k) == "" }) {
		notes = append(notes, "stream "+s.Name+": decode.value.mask hides fields only in the output of commands; "+
			"to mask them in a sink, give it a table whose query replaces them, and run `twgd apply`")
	}
	for _, note := range s.Decode.Value.Notes() {
		notes = append(notes, "stream "+s.Name+": "+note)
	}
	for i := range s.Sinks {
		for _, note := range s.omissionNotes(&s.Sinks[i]) {
			notes = append(notes, "stream "+s.Name+": sink "+s.Sinks[i].Name+": "+note)
		}
	}
	return notes
}

// dedupNotes says how much memory dedup needs, and why it has no effect.
func (s *Config) dedupNotes(clustered bool) []string {
	switch d := s.Dedup; {
	case !d.Active() && len(d.Fields)+len(d.KeyFields) > 0:
		return []string{fmt.Sprintf("stream %s: dedup.fields are set, but dedup.mode is none, so nothing is compared; mode: measure counts duplicates", s.Name)}
	case !d.Active():
		return nil
	case !clustered:
		return []string{fmt.Sprintf("stream %s: dedup.mode is %s, but cluster.size is 0, so nothing is compared; set it to 1 for a single node", s.Name, d.Mode)}
	default:
		return []string{fmt.Sprintf("stream %s: dedup stores up to %s entries, %s of memory on every voter and standby; "+
			"that covers the %s window at up to %s records per second", s.Name, grouped(int64(d.MaxEntries)), inMiB(dedupset.Memory(int64(d.MaxEntries))),
			d.Window, grouped(int64(float64(d.MaxEntries)/time.Duration(d.Window).Seconds())))}
	}
}

// inMiB formats a number of bytes.
func inMiB(bytes int64) string { return fmt.Sprintf("%s MiB", grouped((bytes+1<<20-1)>>20)) }

// grouped formats a number with commas between the thousands.
func grouped(n int64) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

// deliveryNotes returns what users should know about the stream's durability and acknowledgements.
func (s *Config) deliveryNotes() (out []string) {
	note := func(format string, args ...any) {
		out = append(out, "stream "+s.Name+": "+fmt.Sprintf(format, args...))
	}
	if advice := sources.Describe(s.Source.Options).Note; advice != "" {
		note("%s", advice)
	}
	if source, ok := s.Source.Options.(sources.Sharded); ok && source.Unordered() && s.keepsLatest() {
		note("shards are read in no particular order, so keep: latest may keep an older row of a key that is in several files; to prevent that, remove shards")
	}
	for _, k := range s.Sinks {
		if r := ability.OfOptions(k.Options).Relaxable; r != nil && k.relaxed {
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
