package pipeline

import (
	"context"
	"log/slog"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables"
)

// renamed reports whether the name of the stream or of a sink differs from its id.
func (s *Config) renamed() bool {
	return s.DisplayName() != s.Name || slices.ContainsFunc(s.Sinks, func(k SinkConfig) bool { return k.DisplayName() != k.Name })
}

// showNames replaces the ids in a status with names.
func (s *Config) showNames(st *Status) {
	if !s.renamed() {
		return
	}
	if name := s.DisplayName(); name != s.Name {
		st.Name, st.ID = name, s.Name
	}
	for i, k := range st.Sinks {
		if name := s.SinkDisplayName(k.Name); name != k.Name {
			st.Sinks[i].Name, st.Sinks[i].ID = name, k.Name
		}
	}
	st.Quarantine.Rejects = slices.Clone(st.Quarantine.Rejects)
	for i, r := range st.Quarantine.Rejects {
		st.Quarantine.Rejects[i].Sink = s.SinkDisplayName(r.Sink)
	}
	if st.Flow != nil {
		st.Flow.Sink = s.SinkDisplayName(st.Flow.Sink)
	}
	for i := range st.Tables {
		s.showNamesOfTable(&st.Tables[i])
	}
}

func (s *Config) showNamesOfTable(t *tables.Status) {
	if t.From == s.Name {
		t.From = s.DisplayName()
	}
	names, counts := []string{}, map[string]tables.Counts{}
	for _, id := range t.Sinks {
		names = append(names, s.SinkDisplayName(id))
	}
	for id, c := range t.BySink {
		counts[s.SinkDisplayName(id)] = c
	}
	t.Sinks, t.BySink = names, counts
}

// logger returns the log of the stream, in which the attributes stream and sink have names instead of ids.
func (s *Config) logger(log *slog.Logger) *slog.Logger {
	if s.renamed() {
		log = slog.New(sinkNamer{log.Handler(), s})
	}
	return log.With("stream", s.DisplayName())
}

type sinkNamer struct {
	slog.Handler
	cfg *Config
}

func (h sinkNamer) rename(a slog.Attr) slog.Attr {
	if a.Key == "sink" {
		return slog.String(a.Key, h.cfg.SinkDisplayName(a.Value.String()))
	}
	return a
}

func (h sinkNamer) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		out.AddAttrs(h.rename(a))
	}
	return h.Handler.Handle(ctx, out)
}

func (h sinkNamer) WithAttrs(attrs []slog.Attr) slog.Handler {
	renamed := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		renamed[i] = h.rename(a)
	}
	return sinkNamer{h.Handler.WithAttrs(renamed), h.cfg}
}
