package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	flightsink "github.com/stream-arrow/twgd/sinks/flight"
	"github.com/stream-arrow/twgd/sinks/iceberg"
	kafkasink "github.com/stream-arrow/twgd/sinks/kafka"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/postgres"
	"github.com/stream-arrow/twgd/sinks/zerobus"
)

// keyNotes names the sinks of derived tables that still get the keys of records, which a query that drops
// or masks a field does not suggest.
func keyNotes(s *pipeline.Config, checked []checkedTable) (notes []string) {
	var asMetadata, asColumn []string
	for i := range s.Sinks {
		k := &s.Sinks[i]
		table := s.TableOf(k)
		if table != "" && metadataOf(k.Options) != "key" {
			asMetadata = append(asMetadata, k.Name)
		}
		if slices.ContainsFunc(checked, func(t checkedTable) bool { return t.Stream == s.Name && t.Table == table && t.has(column.Key) }) {
			asColumn = append(asColumn, k.Name)
		}
	}
	note := func(names []string, text string) {
		if len(names) > 0 {
			notes = append(notes, fmt.Sprintf("stream %s: %s (%s) %s", s.Name, plural.Count(int64(len(names)), "sink"), strings.Join(names, ", "), text))
		}
	}
	note(asMetadata, "will get each record's key and headers, whatever the query selects; set metadata: key in a sink to omit them")
	note(asColumn, "will get each record's key in the column _key; list the table's columns without it to omit it")
	return notes
}

// checkQuarantineMetadata refuses metadata: key for a quarantine topic, which needs its headers.
func (c *Config) checkQuarantineMetadata(d *config.File) {
	for i := range c.Streams {
		if q := &c.Streams[i].Quarantine; metadataOf(q.Options) == "key" {
			d.Problem(fmt.Sprintf("streams[%d].quarantine.%s.metadata", i, q.Kind), config.Problem{
				Text: "the quarantine publishes whole records, with the reason in their headers; remove this option, and restrict access to the topic"})
		}
	}
}

func (t checkedTable) has(name string) bool {
	return slices.ContainsFunc(t.Columns, func(c shownColumn) bool { return c.Name == name })
}

// metadataOf returns the option metadata of a sink, or "" if it has none.
func metadataOf(options sinks.Config) string {
	switch c := options.(type) {
	case *parquet.Config:
		return c.Metadata
	case *postgres.Config:
		return c.Metadata
	case *iceberg.Config:
		return c.Metadata
	case *kafkasink.Config:
		return c.Metadata
	case *flightsink.Config:
		return c.Metadata
	case *zerobus.Config:
		return c.Metadata
	}
	return ""
}
