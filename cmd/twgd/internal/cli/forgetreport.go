package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/keylist"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// forgetCount is what a request would remove. Its rows are those that are older than raw.
type forgetCount struct {
	forget.Totals
	Partitions map[string]int64 `json:"partitions"`              // records in raw
	Keys       int              `json:"keys"`                    // 0: records of all keys match
	Absent     []string         `json:"absent_keys,omitempty"`   // without a match
	Formats    map[string]int64 `json:"other_formats,omitempty"` // further records, by the key format that matches them

	byTime      bool // no keys, conditions, file or records are given
	sole        bool // the stream has no raw
	oldVersions bool // a table may have deleted rows whose records have expired
}

// countForgotten counts what would be removed: in raw, and below its beginning in the sinks. If a
// sink cannot be searched, it shows the rest and fails.
func countForgotten(cmd *cobra.Command, r *pipeline.RawReader, s *forget.Selection, keys []keylist.Entry) error {
	hints := keylist.NewHints(keys, *s)
	ctx, stop := newProgress(cmd).watch(cmd.Context())
	preview, err := r.PreviewForget(ctx, s, hints.Observe)
	stop()
	if err != nil {
		return damagedExit(err)
	}
	count := forgetCount{Totals: preview.Totals, Partitions: preview.Partitions, Keys: len(keys),
		Absent: keyNames(keys, preview.Unmatched), Formats: hints.Records, byTime: len(keys)+len(s.Where)+len(s.Records) == 0 && s.File == "", sole: r.Config.Sole()}
	isLake := func(k pipeline.SinkConfig) bool { return k.Kind == "delta" || k.Kind == "iceberg" }
	count.oldVersions = (r.Config.Raw.Retains() || count.sole) && slices.ContainsFunc(r.Config.Sinks, isLake)
	return cmp.Or(show(cmd, count, count.write), preview.Failed, forgetOutcome(&count.Totals))
}

func (c *forgetCount) write(to io.Writer) error {
	for _, p := range slices.Sorted(maps.Keys(c.Partitions)) {
		fmt.Fprintf(to, "%s: %s\n", p, plural.Count(c.Partitions[p], "record"))
	}
	if c.byTime {
		fmt.Fprintln(to, "no key given: this selects the records of all keys in the time range")
	}
	writeUnmatched(to, "", c.Totals, c.Absent)
	for _, format := range slices.Sorted(maps.Keys(c.Formats)) {
		fmt.Fprintf(to, "%s one of the keys in --key-format %s\n", plural.Phrase(c.Formats[format], "other record has", "other records have"), format)
	}
	found, older := plural.Count(c.Records, "record"), ""
	if c.sole {
		found, older = plural.Count(c.AllRows(), "row"), " from the sink (the quarantine is not counted)"
	} else if len(c.Rows) > 0 {
		older = fmt.Sprintf(", plus rows older than raw (%s; the quarantine is not counted)", rowsBySink(c.Rows))
	}
	fmt.Fprintf(to, "%s would be removed%s; nothing was changed. Add --yes to remove them permanently\n", found, older)
	if c.oldVersions && (c.NoMatch || c.Empty()) {
		fmt.Fprintln(to, "not counted: deleted and replaced rows in the files of Delta and Iceberg tables; --yes erases those too, so use it even without a match")
	}
	writeEarlier(to, c.Totals, "select the keys instead, or use --earlier afterwards")
	writeForeign(to, c.Totals)
	if len(c.Others) > 0 {
		fmt.Fprintln(to, "run the request with --yes before you remove rows from the following files: it may need their rows to find those of other sinks, "+
			"and audits excuse only the rows that a request has found")
	}
	writeRemaining(to, "", c.Totals, c.sole)
	return nil
}

// forgetOutcome returns an error unless everything was found and nothing can be left.
func forgetOutcome(t *forget.Totals) error {
	switch {
	case t.Incomplete():
		return exit.With(exit.Audit, errors.New("incomplete: rows may be left in the places listed"))
	case len(t.Unmatched) > 0:
		return exit.With(exit.Audit, fmt.Errorf("no match for %d of %s; check the spelling and --key-format (a dry run suggests one), "+
			"or use --where if the person is in the value, as with a source whose `key` option is unset", len(t.Unmatched), plural.Count(t.Keys, "key")))
	case t.NoMatch:
		return exit.With(exit.Audit, errors.New("no match for --where, --file or --record; compare the field and value, or the header __twg_origin, with `twgd raw cat --decode`"))
	}
	return nil
}

// writeUnmatched lists the keys without a match: by name if the names are known, else by position.
func writeUnmatched(to io.Writer, prefix string, t forget.Totals, names []string) {
	n := len(t.Unmatched)
	if n == 0 {
		return
	}
	shown := min(n, 20)
	list := fmt.Sprintf("positions %v in the request", t.Unmatched[:shown])
	if len(names) == n {
		list = fmt.Sprintf("%.100q", names[:shown])
	}
	if shown < n {
		list += fmt.Sprintf(" and %d more (-o json lists all)", n-shown)
	}
	fmt.Fprintf(to, "%sno match for %d of %s: %s\n", prefix, n, plural.Count(t.Keys, "key"), list)
}

// warnOfReplicas is for a selection by file or time, whose user may expect it to undo updates.
func warnOfReplicas(cmd *cobra.Command, c *pipeline.Config) {
	for _, k := range c.Sinks {
		if sinks.KeepsLatest(k.Options) {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: replica %s loses the row of each key whose latest record is selected, and does not return to an earlier record; "+
				"to restore such rows, load their correct records again\n", k.Name)
		}
	}
}

// noteOldKeys names the rows of a person that a search can neither select nor point out.
func noteOldKeys(cmd *cobra.Command, c *pipeline.Config, s *forget.Selection) {
	byKey := len(s.Keys)+len(s.Encoded) > 0
	switch {
	case c.Decode.Value.Unwrap == "debezium" && (byKey || len(s.Where) > 0):
		fmt.Fprintln(cmd.ErrOrStderr(), "note: change events need not show that their key was updated; if this person has had another key, erase that too")
	case byKey && c.Raw.Retains():
		fmt.Fprintln(cmd.ErrOrStderr(), "note: rows older than raw that have no key are neither selected nor counted; if this person may be in such rows, also erase with --where")
	}
}

// warnOfRenamedFields names the field to use if a condition has the name that a query has given to it.
func warnOfRenamedFields(cmd *cobra.Command, c *pipeline.Config, s *forget.Selection) {
	for _, condition := range s.Where {
		name, _, _ := strings.Cut(condition.Field, ".")
		var told []string
		for _, table := range c.Tables {
			traits, _ := c.Definitions().TraitsOf(table.Name) // the configuration was checked
			field := traits.Sources([]string{name})[0]
			if field == "" || strings.EqualFold(field, name) || slices.Contains(told, field) {
				continue
			}
			told = append(told, field)
			fmt.Fprintln(cmd.ErrOrStderr(), termtext.Line(fmt.Sprintf("warning: --where names fields of the records, but table %s takes its column %s from the field %s; to select by that column, use --where %s=…",
				table.Name, name, field, field+strings.TrimPrefix(condition.Field, name))))
		}
	}
}

// noteIcebergLimits names the places near an Iceberg table that no request searches.
func noteIcebergLimits(cmd *cobra.Command, c *pipeline.Config) {
	for _, k := range c.Sinks {
		if k.Kind == "iceberg" {
			fmt.Fprintf(cmd.ErrOrStderr(), "not checked in sink %s: unreferenced files outside its tables' data folders, such as those of a dropped table. "+
				"If a table is partitioned by an erased value, other engines may also have left that value in partition statistics, "+
				"earlier metadata files and directory names. Delete such files yourself\n", k.Name)
		}
	}
}

// warnOfExpiry tells the user of a dry run that the request costs history, whatever the counts are.
func warnOfExpiry(cmd *cobra.Command, c *pipeline.Config) {
	for _, k := range c.Sinks {
		switch k.Kind {
		case "delta":
			fmt.Fprintf(cmd.ErrOrStderr(), "note: --yes ends time travel in the tables of sink %s that have a match\n", k.Name)
		case "iceberg":
			fmt.Fprintf(cmd.ErrOrStderr(), "note: where twgd may expire snapshots, --yes ends time travel in the tables of sink %s that have a match. "+
				"Even without a match, it expires the snapshots that still list values of deleted files\n", k.Name)
		}
	}
}

// writeEarlier points out the records that may be the same person's, with another value or without a key.
func writeEarlier(to io.Writer, t forget.Totals, remedy string) {
	if t.Earlier > 0 {
		fmt.Fprintf(to, "%s of the same keys did not match. Raw and the sinks keep such records, except replicas in which an erased record has replaced them; %s\n",
			plural.Count(t.Earlier, "earlier record"), remedy)
	}
	if t.Keyless > 0 {
		fmt.Fprintf(to, "not checked: %s no key; if this person may be in such records, also erase with --where\n", plural.Phrase(t.Keyless, "record has", "records have"))
	}
	if t.Tombstones > 0 {
		fmt.Fprintf(to, "%s this value as the key, and no fields to match; also erase with --key\n", plural.Phrase(t.Tombstones, "tombstone has", "tombstones have"))
	}
	if t.Rekeyed != "" {
		fmt.Fprintf(to, "not checked: the key of a selected row was updated at %s, and its events under the other key count as those of another row; erase that key too. "+
			"`twgd raw cat` shows the update as a delete and a create\n", termtext.Line(t.Rekeyed))
	}
	for _, sink := range t.RestoresUnchecked {
		fmt.Fprintf(to, "not checked: whether sink %s has rows of earlier erasures again, because it has archived files or no index on __kafka_offset; "+
			"if you have restored it from a backup, `twgd audit --values` finds such rows\n", sink)
	}
	if t.EarlierUnchecked {
		fmt.Fprintln(to, "not checked: some records or rows older than raw, whose key or order cannot be determined, or those of other topics in the same replica. They may have the same keys with another value. If the value may have changed, also erase by --key, or by --where on the key's column")
	}
}

const foreignAdvice = "delete the person's rows by their values. In Delta and Iceberg, earlier versions keep them until VACUUM, or snapshot expiry and " +
	"orphan removal, has deleted their files, which happens only after the table's retention period. Then repeat the request"

// writeForeign names the sinks that have rows of other programs, or may have some.
func writeForeign(to io.Writer, t forget.Totals) {
	for _, sink := range t.Foreign {
		fmt.Fprintf(to, "not checked: sink %s has rows that other programs have added; `twgd audit --rows` counts them\n", sink)
	}
	if len(t.Foreign) > 0 {
		fmt.Fprintln(to, "if this person may be in such rows,", foreignAdvice)
	}
	for _, sink := range t.ForeignHistory {
		fmt.Fprintf(to, "not checked: the files of sink %s may still store rows that other programs have added and deleted\n", sink)
	}
	if len(t.ForeignHistory) > 0 {
		fmt.Fprintln(to, "if this person may be in such files, rewrite the files that have deleted rows. After the table's retention period, "+
			"run a full VACUUM, or snapshot expiry and orphan removal. Then repeat the request")
	}
	for _, sink := range t.WithoutIDs {
		fmt.Fprintf(to, "not checked: whether other programs have added rows with the stream's topic to sink %s, because it has rows without record ids. "+
			"Such a row is taken for that of the record at its offset, so both may be erased; give it another __kafka_topic before you erase\n", sink)
	}
	for _, sink := range t.ForeignUnchecked {
		fmt.Fprintf(to, "not checked: whether other programs have added rows to sink %s, because it is large or could not be read completely. "+
			"twgd does not erase such rows; `twgd audit --rows` counts them\n", sink)
	}
}

// writeUnanswered names the processes that may still write erased records.
func writeUnanswered(to io.Writer, t forget.Totals) {
	for _, process := range t.Unanswered {
		fmt.Fprintf(to, "not checked: %s has not answered. If that process has ended, it has left nothing. "+
			"If it is suspended, kill it instead of resuming it, because it could finish a write that has the erased records\n", termtext.Line(process))
	}
}

// writeRemaining lists what the operator has to remove.
func writeRemaining(to io.Writer, prefix string, t forget.Totals, sole bool) {
	written := map[string]bool{} // some causes read the same for all partitions
	noValues := noValuesText(t.Unsearched, sole)
	for _, u := range t.Unsearched {
		line := noValues
		if u.Cause != forget.NoValues {
			line = unsearchedText(u, sole)
		}
		if !written[line] {
			written[line] = true
			fmt.Fprintln(to, prefix+termtext.Line(line))
		}
	}
	for _, key := range t.Others {
		fmt.Fprintf(to, "%s%s may contain matching rows that twgd cannot remove; remove them, and repeat the request\n", prefix, termtext.Quote(key))
	}
	for _, store := range t.Versioned {
		fmt.Fprintf(to, "%s%s: %s\n", prefix, store, versionedAdvice)
	}
}

const versionedAdvice = "the bucket is versioned, so erased data remains in noncurrent object versions until they expire; " +
	"use a lifecycle rule with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker (on GCS and Azure, turn off versioning and soft delete)"

// noValuesText describes all rows with the cause forget.NoValues at once, since it usually applies to every sink and partition.
func noValuesText(all []forget.Unsearched, sole bool) string {
	older := " older than raw"
	if sole {
		older = ""
	}
	bySink := map[string][]forget.Unsearched{}
	for _, u := range all {
		if u.Cause == forget.NoValues {
			bySink[u.Sink] = append(bySink[u.Sink], u)
		}
	}
	var parts []string
	for _, sink := range slices.Sorted(maps.Keys(bySink)) {
		places := bySink[sink]
		var rows int64
		for _, u := range places {
			rows += u.Count
		}
		place := plural.Count(len(places), "partition")
		if len(places) == 1 {
			place = fmt.Sprintf("%s at offsets %v", places[0].Partition, places[0].Offsets)
		}
		parts = append(parts, fmt.Sprintf("sink %s has %s%s in %s", sink, plural.Count(rows, "row"), older, place))
	}
	return strings.Join(parts, ", and ") + ", which --where and --file cannot search, because no sink has the field unchanged in these rows; " +
		"check the spelling of the field, and otherwise select them by key or remove them manually. --where also works on any column that a sink stores unchanged"
}

// unsearchedText describes any cause except forget.NoValues.
func unsearchedText(u forget.Unsearched, sole bool) string {
	olderAnd := "are older than raw and "
	if sole {
		olderAnd = ""
	}
	place := fmt.Sprintf("%s at offsets %v", u.Partition, u.Offsets)
	switch u.Cause {
	case forget.NoEraser:
		return fmt.Sprintf("sink %s does not support deletion and was not searched; remove the rows manually", u.Sink)
	case forget.FormerSink:
		return fmt.Sprintf("former sink %s is no longer configured and was not searched; remove the rows manually, "+
			"or pass --dropped-sink %[1]s if its data has been deleted", u.Sink)
	case forget.FormerPlace:
		return fmt.Sprintf("sink %s has written to %s before, which was not searched; remove the rows there, or pass --dropped-sink %s if its data has been deleted or only its address has changed",
			u.Sink, u.Object, termtext.ShellWord(u.Object))
	case forget.LaggingReplica:
		return fmt.Sprintf("replica %s had not received the erased records, so it may still show an earlier row of their keys in %s; repeat the request with the key", u.Sink, place)
	case forget.CorruptState:
		return fmt.Sprintf("%s is corrupt, so records may have been missed; repeat the request, and then run `twgd audit --values` and `twgd apply`", u.Object)
	case forget.CorruptQuarantine:
		return fmt.Sprintf("quarantine file %s is corrupt and was not searched; restore it, or move it out of the quarantine and review it, and then repeat the request", u.Object)
	case forget.ForeignRows:
		return fmt.Sprintf("sink %s has rows at matching offsets that another program has used too, in %s; "+
			"set __kafka_topic of the added rows to a name of your own, and repeat the request. If this person is in the added rows, %s", u.Sink, place, foreignAdvice)
	case forget.RestoredRaw:
		return fmt.Sprintf("sink %s cannot be searched by value in %s, because one offset may stand for different records after a restore of raw; "+
			"select the rows with --key instead of --where, or remove them manually", u.Sink, place)
	case forget.MissingFiles:
		return fmt.Sprintf("sink %s has no file for %s in %s; if the files were moved or compacted, remove the rows there", u.Sink, plural.Count(u.Count, "offset"), place)
	case forget.Archived:
		return fmt.Sprintf("raw segment %s (%s) is archived, so its records and their rows were not searched; restore it and repeat the request", u.Object, place)
	case forget.SharedTopic:
		return fmt.Sprintf("the table has also been named %s, which was not searched because another table has had that name too; "+
			"repeat the request with --topic %s, and use --from or --to to spare the other table's rows", u.Partition, termtext.ShellWord(u.Partition))
	case forget.Undecodable:
		if u.Object != "" {
			return fmt.Sprintf("record %s could not be decoded or searched by field, and its bytes have a value of the request; review it with `twgd raw cat` or `twgd quarantine cat --all`. "+
				"If it is this person's, `twgd forget --record %s` selects it", u.Object, termtext.ShellWord(u.Object))
		}
		return fmt.Sprintf("%s in %s could not be decoded or searched; see `twgd raw cat --decode` or `twgd quarantine cat`, "+
			"and then use `twgd forget --record` or `twgd quarantine dismiss`", plural.Count(u.Count, "record"), place)
	}
	return fmt.Sprintf("sink %s cannot be searched in %s: the rows %slack identifying columns (see `metadata`); remove them manually", u.Sink, place, olderAnd)
}
