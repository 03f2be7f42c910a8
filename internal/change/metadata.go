package change

import "slices"

// This file makes existing rows follow an option metadata that was narrowed to key or offset.
//
// The option is among the Forward settings, and not among those of its sink, because the latter are part of the digests
// that earlier releases have stored. An edit that such a release has applied is therefore not pending.

const metadataKey = "metadata"

// OptionalMetadata names the columns that metadata: key and offset omit.
var OptionalMetadata = []string{"__kafka_key", "__kafka_headers", "__kafka_timestamp", "__kafka_timestamp_type",
	"__kafka_leader_epoch", "__kafka_producer_id", "__kafka_producer_epoch"}

// IsOptionalMetadata reports whether a column is one of OptionalMetadata.
func IsOptionalMetadata(name string) bool { return slices.Contains(OptionalMetadata, name) }

// kindsWithMetadata are the kinds of sinks that have the option metadata, and can rewrite their rows.
var kindsWithMetadata = []string{"parquet", "files", "postgres", "iceberg", "delta"}

// metadataOf returns the kind and the option metadata of a sink, given Forward settings. The kind is empty if they lack the sink.
func metadataOf(forward Settings, sink string) (kind, option string) {
	return forward["sinks."+sink], forward["sinks."+sink+"."+metadataKey]
}

func isNarrow(option string) bool { return option == "key" || option == "offset" }

// ExposedByKeys returns a warning for each column whose values the tried edit of a query changes, although the sink's
// rows would still have them in their keys.
func (f *Facts) ExposedByKeys(k *Sink) (warnings []string) {
	kind, option := metadataOf(f.Forward.Settings, k.Name)
	if !slices.Contains(kindsWithMetadata, kind) || isNarrow(option) || k.Effect == nil || k.Settings[Query] == "" {
		return nil
	}
	columns := k.Effect.Columns
	if k.Masking != nil {
		columns = slices.Concat(columns, k.Masking.Effect.Columns)
	}
	for _, c := range columns {
		if c.InKey {
			warnings = appendNew(warnings, "the keys of the records have the values of column "+c.Name+", and __kafka_key keeps them; "+
				"set metadata: key in the sink to remove them")
		}
	}
	return warnings
}

// canStrip reports whether the configuration omits the OptionalMetadata of a sink whose rows an apply can rewrite.
func (f *Facts) canStrip(k *Sink) bool {
	kind, option := metadataOf(f.Forward.Settings, k.Name)
	return slices.Contains(kindsWithMetadata, kind) && isNarrow(option) && !f.NoRaw && len(k.Written) > 0
}

// narrowing describes the edit that has narrowed the option metadata of a sink since the last apply, or returns "".
func (f *Facts) narrowing(k *Sink) string {
	if !f.canStrip(k) {
		return ""
	}
	kind, option := metadataOf(f.Forward.Settings, k.Name)
	for _, old := range f.Forward.Written {
		oldKind, oldOption := metadataOf(old, k.Name)
		if oldKind == kind && !isNarrow(oldOption) {
			return describe(metadataKey, oldOption, option)
		}
	}
	return ""
}

// PlansOption reports whether the edit of a Forward option of a sink is part of that sink's own step.
func (f *Facts) PlansOption(k *Sink, key string) bool {
	return key == metadataKey && f.narrowing(k) != ""
}

// Omitted names the metadata columns that the configuration omits, and in which the rows of a sink may have values.
func (f *Facts) Omitted(k *Sink) []string {
	if f.narrowing(k) != "" || f.canStrip(k) && slices.ContainsFunc(k.Remains.Columns, IsOptionalMetadata) {
		return OptionalMetadata
	}
	return nil
}

// addOmitted adds those columns to an edit. If an earlier apply has left their values, any other edit clears them,
// because a rewritten row cannot keep them.
func (f *Facts) addOmitted(e *Edit, k *Sink) {
	omitted := f.Omitted(k)
	reason := f.narrowing(k)
	switch {
	case reason != "":
		e.addConversion(reason, false)
	case len(omitted) > 0 && (e.Pending() || f.Clears):
		e.addConversion("an earlier apply has left the metadata that the sink now omits", false)
	default:
		return
	}
	e.Cleared = append(e.Cleared, omitted...)
}

// describeCleared adds the values that the edit of a step removes. Raw still has the metadata of its own records.
func (k *Sink) describeCleared(s *Step) {
	for _, name := range s.Edit.Cleared {
		if !IsOptionalMetadata(name) {
			s.Loss = appendNew(s.Loss, "the stored values of column "+name+" are removed")
		}
	}
	if !slices.ContainsFunc(s.Edit.Cleared, IsOptionalMetadata) {
		return
	}
	s.Effects = append(s.Effects, "the values of __kafka_key, __kafka_headers, __kafka_timestamp and the other omitted columns are removed from existing rows")
	if k.Older {
		s.Loss = appendNew(s.Loss, "the rows older than raw permanently lose their keys, headers and timestamps")
	}
}
