package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// forgetFlags are the flags of `forget`.
type forgetFlags struct {
	keys           []string
	file           string
	from, to       string
	reason         string
	yes, noWaiting bool
}

func forgetCommand() *cobra.Command {
	var f forgetFlags
	cmd := reading(&cobra.Command{
		Use: "forget -c FILE [--key K | --keys FILE] [--yes]", Short: "Remove a person's records everywhere",
		Long: "Removes the records with these keys from raw, from all sinks and from the quarantine. Without --yes it only counts them.\n" +
			"The nodes do the work, each for the partitions that it reads. The command shows how far they are, and may be ended:\n" +
			"without --key, --keys, --from and --to it shows all requests.",
		Example: "  twgd forget -c twgd.yaml --stream orders --key customer-17 --reason \"request 4711\" --yes",
	}, func(cmd *cobra.Command, r *pipeline.RawReader, partitions []record.Partition) error {
		s, asked, err := f.selection(cmd)
		switch {
		case err != nil:
			return fail(exitUsage, err)
		case !asked:
			return showForgotten(cmd, r, partitions)
		case !f.yes:
			return countForgotten(cmd, r, partitions, s)
		}
		request, err := forget.Add(cmd.Context(), r.Bucket, r.Config.Name, f.reason, *s)
		if err != nil {
			return err
		}
		if f.noWaiting {
			return show(cmd, map[string]string{"id": request.ID}, func(to io.Writer) error {
				_, err := fmt.Fprintf(to, "the nodes carry out request %s; `%s forget` without a key shows how far they are\n", request.ID, cmd.Root().Name())
				return err
			})
		}
		return followForgotten(cmd, r, request.ID)
	})
	flags := cmd.Flags()
	flags.StringArrayVar(&f.keys, "key", nil, "a key of the records, as text; may be repeated")
	flags.StringVar(&f.file, "keys", "", "a file with a key in each line")
	flags.StringVar(&f.from, "from", "", "only records with this time or a later one, such as 2026-01-31 or 2026-01-31T12:00:00Z")
	flags.StringVar(&f.to, "to", "", "only records before this time")
	flags.StringVar(&f.reason, "reason", "", "why; it is kept for audits, so do not name the person")
	flags.BoolVar(&f.yes, "yes", false, "remove them; this cannot be undone")
	flags.BoolVar(&f.noWaiting, "no-wait", false, "with --yes: do not wait until they are removed")
	return cmd
}

// selection returns what the flags select. asked is false if they select nothing.
func (f *forgetFlags) selection(cmd *cobra.Command) (s *forget.Selection, asked bool, err error) {
	s = &forget.Selection{}
	s.Topic, _ = cmd.Flags().GetString("topic")
	if n, err := cmd.Flags().GetInt32("partition"); err == nil && n >= 0 {
		s.Partition = &n
	}
	for _, k := range f.keys {
		s.Keys = append(s.Keys, []byte(k))
	}
	if f.file != "" {
		body, err := os.ReadFile(f.file)
		if err != nil {
			return nil, false, fmt.Errorf("--keys: %w", err)
		}
		for line := range bytes.Lines(bytes.TrimPrefix(body, []byte("\ufeff"))) {
			if k := bytes.TrimRight(line, "\r\n"); len(k) > 0 {
				s.Keys = append(s.Keys, k)
			}
		}
		if len(s.Keys) == 0 {
			return nil, false, fmt.Errorf("--keys: %s has no key", f.file)
		}
	}
	if s.From, err = parseTime("--from", f.from); err != nil {
		return nil, false, err
	}
	if s.To, err = parseTime("--to", f.to); err != nil {
		return nil, false, err
	}
	if !s.From.IsZero() && !s.To.IsZero() && !s.From.Before(s.To) {
		return nil, false, errors.New("--from must be before --to")
	}
	asked = len(s.Keys) > 0 || !s.From.IsZero() || !s.To.IsZero()
	if f.yes && !asked {
		return nil, false, errors.New("--yes needs to know which records: --key, --keys, --from or --to")
	}
	return s, asked, nil
}

func parseTime(flag, text string) (t time.Time, err error) {
	if text == "" {
		return t, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err = time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return t, fmt.Errorf("%s %q: it must be a date such as 2026-01-31, or a time such as 2026-01-31T12:00:00Z", flag, text)
}

// forgetCount is what a request would remove. Its rows are those that are older than raw.
type forgetCount struct {
	forget.Totals
	Partitions map[string]int64 `json:"partitions"`            // records in raw
	Keys       int              `json:"keys"`                  // 0: records of all keys match
	Absent     []string         `json:"absent_keys,omitempty"` // without a record in raw
}

// countForgotten counts what would be removed: in raw, and below its beginning in the sinks. If a
// sink cannot be searched, it shows the rest and fails.
func countForgotten(cmd *cobra.Command, r *pipeline.RawReader, partitions []record.Partition, s *forget.Selection) error {
	ctx, filter := cmd.Context(), s.Filter()
	count, older := forgetCount{Partitions: map[string]int64{}, Keys: len(filter.Keys)}, map[record.Partition]sinks.Query{}
	absent := maps.Clone(filter.Keys)
	for _, p := range partitions {
		head, err := r.Raw.Head(ctx, p)
		if err == nil {
			err = r.Raw.Read(ctx, p, record.Span{From: head.Genesis, To: head.Next}, func(b *record.Batch) error {
				for i := range b.Records {
					if filter.Matches(&b.Records[i]) {
						count.Partitions[p.String()]++
						count.Records++
						delete(absent, string(b.Records[i].Key))
					}
				}
				return nil
			})
		}
		if err == nil {
			head, err = r.Raw.Head(ctx, p) // retention may have moved the beginning
		}
		if err != nil {
			return damagedExit(err)
		}
		if head.Genesis > 0 {
			older[p] = sinks.Query{Filter: filter, Below: head.Genesis}
		}
	}
	count.Absent = slices.Sorted(maps.Keys(absent))
	var failed error
	for i := range r.Config.Sinks {
		if err := count.addOlder(ctx, r, i, older); err != nil && !errors.Is(err, sinks.ErrNotCreated) {
			failed = errors.Join(failed, fmt.Errorf("sink %s: rows that are older than raw were not counted: %w", r.Config.Sinks[i].Name, err))
		}
	}
	return errors.Join(failed, show(cmd, count, count.write))
}

// addOlder searches sink i.
func (c *forgetCount) addOlder(ctx context.Context, r *pipeline.RawReader, i int, older map[record.Partition]sinks.Query) error {
	if len(older) == 0 {
		return nil
	}
	sink, err := r.NewSink(ctx, i)
	if err != nil {
		return err
	}
	defer sink.Close()
	eraser, ok := sink.(sinks.Eraser)
	if !ok {
		return errors.New("the sink cannot remove rows")
	}
	if !sink.Traits().Files { // Open of a file sink would write a probe
		err = sink.Open(ctx)
	}
	if err != nil {
		return err
	}
	for _, p := range slices.SortedFunc(maps.Keys(older), record.Partition.Compare) {
		got, err := eraser.Search(ctx, p, older[p])
		if err != nil {
			return err
		}
		c.AddSink(r.Config.Sinks[i].Name, p, got)
	}
	return nil
}

func (c *forgetCount) write(to io.Writer) error {
	for _, p := range slices.Sorted(maps.Keys(c.Partitions)) {
		fmt.Fprintf(to, "%s: %d records\n", p, c.Partitions[p])
	}
	if c.Keys == 0 {
		fmt.Fprintln(to, "no key is given, so this selects the records of all keys in that time")
	}
	if n := len(c.Absent); n > 0 {
		fmt.Fprintf(to, "%d of %d keys have no record in raw, such as %.60q; -o json lists all\n", n, c.Keys, c.Absent[:min(n, 3)])
	}
	older := ""
	if len(c.Rows) > 0 {
		older = fmt.Sprintf(", and rows that are older than raw (%s; the quarantine is not counted)", rowsBySink(c.Rows))
	}
	fmt.Fprintf(to, "%d records would be removed%s; nothing was changed. Add --yes to remove them permanently\n", c.Records, older)
	writeRemaining(to, "", c.Totals)
	return nil
}

// writeRemaining lists what the operator has to remove.
func writeRemaining(to io.Writer, prefix string, t forget.Totals) {
	for _, u := range t.Unsearched {
		fmt.Fprintf(to, "%ssink %s cannot be searched in %s at offsets %v: raw no longer has them, and the rows "+
			"lack the columns that identify the records (see `metadata`); remove them there\n", prefix, u.Sink, u.Partition, u.Offsets)
	}
	for _, key := range t.Others {
		fmt.Fprintf(to, "%s%s may have rows of them, and was written by another program: remove them there\n", prefix, key)
	}
}

// forgotten is a request with how far it is.
type forgotten struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Ended   time.Time `json:"ended,omitzero"`
	Reason  string    `json:"reason"`
	forget.Totals
	Steps map[forget.Step][]string `json:"steps,omitempty"` // the partitions, while it is open
}

func readForgotten(ctx context.Context, r *pipeline.RawReader, q *forget.Request, partitions []record.Partition) (forgotten, error) {
	sum, steps, err := q.Status(ctx, r.Bucket, r.Config.Name, partitions)
	return forgotten{q.ID, q.Created, q.Ended, q.Reason, sum, steps}, err
}

func showForgotten(cmd *cobra.Command, r *pipeline.RawReader, partitions []record.Partition) error {
	requests, err := forget.List(cmd.Context(), r.Bucket, r.Config.Name)
	if err != nil {
		return err
	}
	all := make([]forgotten, len(requests))
	for i := range requests {
		if all[i], err = readForgotten(cmd.Context(), r, &requests[i], partitions); err != nil {
			return err
		}
	}
	return show(cmd, all, func(to io.Writer) error {
		w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
		fmt.Fprintln(w, "request\treason\trecords\trows\tstate")
		for _, f := range all {
			fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", f.ID, cmp.Or(f.Reason, "-"), f.Records, rowsBySink(f.Rows), f.state())
		}
		for _, f := range all {
			writeRemaining(w, f.ID+": ", f.Totals)
		}
		return w.Flush()
	})
}

func rowsBySink(rows map[string]int64) string {
	var parts []string
	for _, sink := range slices.Sorted(maps.Keys(rows)) {
		parts = append(parts, fmt.Sprintf("%s %d", sink, rows[sink]))
	}
	return cmp.Or(strings.Join(parts, ", "), "-")
}

// state says what the request waits for.
func (f *forgotten) state() string {
	if !f.Ended.IsZero() {
		if f.Incomplete() {
			return "ended on " + f.Ended.Format(time.DateOnly) + ", but rows may be left: see below"
		}
		return "removed everywhere on " + f.Ended.Format(time.DateOnly)
	}
	waits := f.Steps
	of := func(s forget.Step) string {
		some := waits[s]
		if len(some) > 3 {
			return fmt.Sprintf("%s and %d others", strings.Join(some[:3], ", "), len(some)-3)
		}
		return strings.Join(some, ", ")
	}
	switch {
	case len(waits) == 0:
		return "waiting for a node, since raw has no records yet"
	case len(waits[forget.Searching]) > 0:
		return "waiting for a node that reads " + of(forget.Searching)
	case len(waits[forget.Found]) > 0:
		return "removing records from raw: " + of(forget.Found)
	case len(waits[forget.Raw]) > 0:
		return "removed from raw; waiting for a sink that is away or behind, or for the next file (roll.age) of " + of(forget.Raw)
	case len(waits[forget.Sinks]) == 0:
		return "waiting for the end of earlier requests, which may have the same records, and for the search of the quarantine"
	}
	return "what was found is removed from raw and sinks; waiting some seconds for late writers, and for two to three days if raw is on object storage or shared, until its logs are deleted"
}

// followForgotten shows how far a request is until it has ended. It polls less often as time
// passes, because a request may take days and each poll reads an object for each partition.
func followForgotten(cmd *cobra.Command, r *pipeline.RawReader, id string) error {
	progress := newProgress(cmd)
	defer progress.done()
	for began := time.Now(); ; {
		partitions, err := r.Raw.Partitions(cmd.Context())
		if err != nil {
			return damagedExit(err)
		}
		request, err := forget.Get(cmd.Context(), r.Bucket, r.Config.Name, id)
		if err != nil {
			return err
		}
		f, err := readForgotten(cmd.Context(), r, &request, partitions)
		if err != nil {
			return err
		}
		if !f.Ended.IsZero() {
			return cmp.Or(show(cmd, f, f.write), f.outcome())
		}
		progress.tell(f.state() + "; this command may be ended, the nodes go on")
		select {
		case <-time.After(min(max(time.Since(began)/30, time.Second), 5*time.Minute)):
		case <-cmd.Context().Done():
			return fmt.Errorf("request %s has not ended yet; it is stored, and the nodes work on it whenever they run", id)
		}
	}
}

// outcome returns an error if an ended request has left rows, so that no script takes it for done.
func (f *forgotten) outcome() error {
	if f.Incomplete() {
		return fail(exitAudit, errors.New("rows may be left that twgd cannot remove; remove them from the places named above"))
	}
	return nil
}

func (f *forgotten) write(to io.Writer) error {
	fmt.Fprintf(to, "%d records were removed from raw, and their rows from the sinks: %s (with any that are older than raw)\n",
		f.Records, rowsBySink(f.Rows))
	writeRemaining(to, "", f.Totals)
	return nil
}
