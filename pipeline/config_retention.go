package pipeline

import (
	"cmp"
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/sinks"
)

// This file checks the retention of raw against the quarantine and the sinks.

// checkQuarantineRetention refuses a period for a quarantine that gets no records.
func (s *Config) checkQuarantineRetention(d *config.File, path string) {
	if s.Quarantine.Retain > 0 && len(s.Sinks) == 0 && !d.Noted(path+".sinks") {
		d.Problem(path+".quarantine.retain", config.Problem{Text: "has no effect, because a stream without sinks rejects no records; remove it"})
	}
}

// retentionNotes says which data outlives raw's retention, and which rows cannot be rebuilt because of it.
func (s *Config) retentionNotes() (out []string) {
	note := func(format string, args ...any) {
		out = append(out, "stream "+s.DisplayName()+": "+fmt.Sprintf(format, args...))
	}
	if q := &s.Quarantine; q.Retain > 0 && q.Options != nil {
		note("quarantine.retain deletes only the quarantine's files; set the retention of the topic of quarantine.%s in the broker", q.Kind)
	}
	if s.Sole() || !s.Raw.Retains() {
		return out
	}
	key := s.Raw.retentionKey()
	if s.Quarantine.Retain == 0 && len(s.Sinks) > 0 {
		period := "quarantine.retain"
		if age := cmp.Or(s.Raw.Retain, s.Raw.RetainAtMost); age > 0 {
			period += ": " + age.String()
		}
		note("rejected records outlive %s, because the quarantine keeps its copies forever; set %s", key, period)
	}
	resend := "have the source send every key again"
	if _, copies := s.Source.Options.(tabledef.Source); copies {
		resend = "set copy_mode: replace and run `twgd source copy " + s.DisplayName() + "`"
	}
	for _, k := range s.Sinks {
		if sinks.KeepsLatest(k.Options) {
			note("sink %s is a replica, and %s deletes the latest record of a key that rarely changes, so a dropped or damaged table "+
				"cannot be rebuilt with such keys; remove raw's retention, or %s each time before raw deletes the previous copy", k.DisplayName(), key, resend)
		}
	}
	return out
}

// retentionKey returns one of the keys that make raw delete records.
func (r *RawConfig) retentionKey() string {
	switch {
	case r.Retain > 0:
		return "raw.retain"
	case r.RetainAtMost > 0:
		return "raw.retain_at_most"
	}
	return "raw.retain_bytes"
}
