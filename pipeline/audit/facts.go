// Package audit checks that every offset in raw is accounted for in every sink, and that raw has
// what the source had. Gather collects the facts from the stores, and Judge turns them into a
// report without I/O.
//
// It checks for each partition, up to the end of raw's chain when the audit began:
//
//   - raw's chain is contiguous from its genesis on, and can be read;
//   - no sink has offsets that raw has not;
//   - every offset of raw is in the sink's coverage, or in the reject log, or pending: younger than
//     the sink's deadline;
//   - if a record was dropped as a duplicate, the sink has not rejected its original, or has one of
//     the two.
//
// A recorded gap is a loss. The coverage comes from the sink itself. If the sink is down,
// what raw notes of it is used, and the audit is incomplete.
package audit

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sources"
)

// Facts are what an audit has found about one stream.
type Facts struct {
	Stream     string
	File       string // the configuration file, for commands in the report; empty: FILE
	Program    string // the name of the program; empty: twgd
	At         time.Time
	Broker     string // why the source could not be read; empty if it could
	Trail      string // why the reject log could not be read; empty if it could
	Notes      string // why the duplicate log could not be read; empty if it could
	Sinks      []SinkFacts
	Partitions []PartitionFacts
	Damage     []string // damage that belongs to no partition
	Forgotten  []Forgotten
	untraced   []string // see forget.UntracedWarning

	Sole          bool // the stream has no raw store
	SoleNumbered  bool // and twgd numbers its records, so the source's range ends with what was read
	Rows          bool // rows were counted
	Values        bool // values were compared
	SourceSkipped bool
	SinksSkipped  []string

	SourceWithoutOffsets bool                  // why it was skipped
	Topics               []*sources.TopicError // configured topics that are missing or unauthorized
	Archived             []ArchivedRange
	ForgetLog            string // why the forget requests could not be read; empty if they could

	inNode, incremental bool // see Options.Budget and Options.Incremental
	erasing             bool // a forget request has run during a confirmed audit

	restored int64 // when raw was last found to have gone back, in Unix milliseconds; 0 if never

	possibleGaps []string // in the histories of the source's tables
	stale        []string // source tables whose rows may have changed without change events

	dedupUnreadable string // why the history of duplicate checks could not be read

	source    *sourceFacts // nil if the source's records were not compared
	undeleted []*undeletedRows
	columns   map[string]*column.Shape // of the topics that have misfits
}

// Forgotten is a request to remove a person's records.
type Forgotten struct {
	At         time.Time
	Reason     string
	Records    int64 // removed so far
	Rows       int64 // removed from sinks so far
	Waits      bool  // raw or a sink may still have some
	Incomplete bool  // sinks may have rows that twgd cannot remove

	ended bool
}

// SinkFacts are the facts about a whole sink.
type SinkFacts struct {
	Name   string
	Away   string // why the sink does not answer; what raw notes of its coverage is used then
	Fresh  string // what does not exist yet because the sink has never written; it covers nothing
	Refuse string // why the sink answers but cannot be used: a table is missing, access is denied
	Files  bool   // it writes files, so nothing can be added to a span that it covers
	Noted  string // why raw does not say what the sink has written; no data is missing because of that

	WriteOnly   bool // its coverage is what raw notes, and its rows cannot be read
	Unreadable  bool // its rows cannot be read, even if its coverage can
	Ordered     bool // its coverage starts at 0, and includes offsets that raw deleted before the sink got them
	Uncountable bool // it does not have a row for every record
	Derived     bool // it takes a derived table

	tap *tables.Tap // nil unless Derived

	rewritable     bool         // it can be rebuilt
	replays        bool         // as in sinks.Traits
	earlier        earlier.Rows // its rows from earlier raw stores
	earlierUnknown string       // why they could not be listed

	examination  *ability.Examination // nil if it was not examined
	unexamined   error
	mendable     bool // an apply corrects Refuse
	lacksTable   bool // see Holding.unusable
	keysCounted  bool // instead of its rows
	denied       bool // it has refused access
	edited       bool // as in Sink
	awaitsApply  bool // likewise
	halfEdited   bool // likewise
	damaged      bool // Refuse is due to a loss that no apply corrects
	rewriting    bool // a rebuild has run during the audit
	soundAtFirst bool // this is a second look, for another sink

	expiry *expiryFacts // nil unless its rows can expire
	passes *tablePasses // nil unless it is a replica; a pointer keeps SinkFacts comparable
}

// PartitionFacts are the facts about one partition.
type PartitionFacts struct {
	Partition       record.Partition
	Log             *record.Span   // what the source has now; nil if unknown
	Chain           *Chain         // nil if raw has none
	Dropped         int64          // records that were dropped as duplicates, by the duplicate log
	WithoutOriginal record.SpanSet // dropped records without an original in raw; only known if all of raw is read
	Sinks           []Holding      // in the order of Facts.Sinks

	restore       restore.Ledger
	beforeRestore int64 // earlier offsets existed before the latest restore of raw

	routeStart int64 // of a route: its first record ever, before which all offsets belong to other types; otherwise 0

	since       int64     // the first offset that Options.Since selects
	unreadSince time.Time // see dateUnread

	dedup   *DedupReport
	reading *reading // of the chain, while the comparison of values does most of it; otherwise nil
}

// Chain is raw's chain of a partition.
type Chain struct {
	Genesis int64
	Next    int64 // its end when the audit began, which limits the audit
	End     int64 // its end after the sinks were read, which no sink can exceed
	Commits int64
	Records int64
	Gaps    []Gap
	Damage  []string // what cannot be read, with its place
	Expired int64    // in a stream without raw: offsets before Genesis that the source no longer has
}

// Gap is a range that raw recorded as lost.
type Gap struct {
	record.Span
	Reason string `json:"reason"`
}

// Holding is what one sink has of a partition.
type Holding struct {
	Coverage       record.SpanSet // the sink's own; if the sink is down, what raw notes of it
	Noted          record.SpanSet // what the sink has written, as noted beside raw
	Deleted        record.Span    // what the sink has deleted because of its age
	Trail          map[string]record.SpanSet
	LackingContent record.SpanSet // dropped duplicates of which the sink has neither the record nor the original, which it has rejected
	Young          int64          // offsets from here on were stored within the sink's deadline; Never if none were
	Rows           []Rows         // the spans that were counted; nil if rows are not counted
	Uncount        string         // why rows could not be counted
	Repaired       record.SpanSet // rejected records that were written later; they are not in Trail
	RepairsUnknown string         // why the sink could not be asked for them

	corruptFrom   *int64         // set if a corrupt file is the cause of Uncount
	unusable      string         // like SinkFacts.Refuse, for one of several tables
	mendable      bool           // an apply corrects that
	unchecked     record.SpanSet // see restore.Ledger.Doubtful
	waited        record.SpanSet // as in sinks.Waiter
	values        *valueFacts    // nil if values were not compared
	tables        tables.Tally
	misfitQuery   error       // see tryQueries
	tap           *tables.Tap // set by tryQueries
	underivable   error       // why rows were not counted: a query has failed, or a file is archived
	sharesOffsets bool        // with another chain, so that only record ids can tell their rows apart
	unexpected    int64       // the end of the offsets that Sink.ExpectRowsFor excludes
	progress      proof.Progress
	expired       expiredFacts
}

// excused returns Trail itself, so changes to the result apply to h.
func (h *Holding) excused() rowstate.Excused { return h.Trail }

// expected returns the offsets of raw whose rows should not have been deleted.
func (h *Holding) expected(c *Chain) record.Span {
	return rowstate.Retained(record.Span{From: c.Genesis, To: c.Next}, h.Deleted.To)
}

// adopt takes over the comparison of the first look.
func (h *Holding) adopt(first *Holding) {
	h.values, h.progress.Recheck, h.progress.Credit = first.values, first.progress.Recheck, first.progress.Credit
	if h.tables == nil {
		h.tables = first.tables
	}
}

// Never is a value of Young that is above every offset.
const Never = math.MaxInt64

// Rows compares the rows of a span with the records that raw has in it.
type Rows struct {
	record.Span
	Records  int64 `json:"records"`  // in raw, within the sink's coverage
	Rejected int64 `json:"rejected"` // of them, in the reject log
	Dropped  int64 `json:"dropped"`  // of the others, in the duplicate log
	Rows     int64 `json:"rows"`     // in the sink

	// In a derived table a record has any number of rows.
	Derived  int64 `json:"derived,omitempty"` // rows beyond one for each record that needs any; negative if there are fewer
	Optional int64 `json:"-"`                 // the same for rejected and dropped records
}

// missing returns how many rows the sink lacks. A rejected record may have a row, if a later
// attempt was accepted, and so may a logged duplicate, if its batch was passed whole.
func (r Rows) missing() int64 { return max(0, r.needed()-r.Rows) }

// needed returns how many rows the sink must have at least.
func (r Rows) needed() int64 { return r.Records - r.Rejected - r.Dropped + r.Derived }

// extra returns how many rows the sink has more than raw has records.
func (r Rows) extra() int64 { return max(0, r.Rows-r.most()) }

func (r Rows) most() int64 { return r.Records + r.Derived + r.Optional }

// WriteText writes the report for people.
func (r *Report) WriteText(to io.Writer) error {
	fmt.Fprintf(to, "stream %s: %s\n", r.Stream, r.headline()+r.extent())
	if len(r.SourceTables) > 0 {
		fmt.Fprintln(to, r.Source.tablesSummary(r.SourceTables))
	} else if r.Source != nil {
		fmt.Fprintln(to, r.Source.summary())
	}
	if r.Values != nil {
		fmt.Fprintln(to, r.Values.summary(r.Sole, len(r.Sinks)))
	}
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	if r.Sole {
		r.writeSolePartitions(w)
	} else {
		r.writePartitions(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	r.writeSinks(w)
	r.writeTables(w)
	r.Values.writeFields(w)
	if err := w.Flush(); err != nil {
		return err
	}
	for _, n := range r.Notes {
		fmt.Fprintf(to, "\nnote: %s\n", termtext.Lines(n))
	}
	for _, f := range r.Unchecked {
		fmt.Fprintf(to, "\nnot checked: %s\n", termtext.Lines(f.Text))
	}
	for _, f := range r.Findings {
		fmt.Fprintf(to, "\n%s: %s\n", f.Kind, termtext.Lines(f.Text))
	}
	return nil
}

func (r *Report) writePartitions(w io.Writer) {
	rows := [][]string{{"partition", "broker", "raw", "commits", "records", "gaps", "unread"}}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		rows = append(rows, slices.Concat([]string{p.name(), span(p.Broker)}, p.Raw.columns(), []string{number(p.Unread)}))
	}
	writeTable(w, rows)
}

// unknown is the cell for a figure that the audit has not looked up.
const unknown = "unknown"

// writeTable writes the rows below a header, without the columns in which all cells are unknown.
func writeTable(w io.Writer, rows [][]string) {
	if len(rows) == 1 {
		return
	}
	fmt.Fprintln(w)
	for _, row := range rows {
		var cells []string
		for i, cell := range row {
			if slices.ContainsFunc(rows[1:], func(other []string) bool { return i == 0 || other[i] != unknown }) {
				cells = append(cells, cell)
			}
		}
		fmt.Fprintln(w, "  "+strings.Join(cells, "\t"))
	}
}

// rejected counts what sinks have refused, once for each sink.
func (r *Report) rejected() (n int64) {
	for _, p := range r.Partitions {
		for i := range p.Sinks {
			n += p.Sinks[i].Rejected()
		}
	}
	return n
}

func (r *Report) writeSinks(w io.Writer) {
	rows := [][]string{{"partition", "sink", "covered", "excluded", "pending", "unaccounted", "rows", "compared", "coverage from"}}
	for i := range r.Partitions {
		for _, s := range r.Partitions[i].Sinks {
			counted, compared := unknown, unknown
			if s.Rows != nil {
				counted = s.Rows.String()
			}
			if s.Values != nil {
				compared = fmt.Sprint(s.Values.Rows)
			}
			rows = append(rows, []string{r.Partitions[i].name(), s.Name, fmt.Sprint(s.Covered), reasons(s.LeftOut), fmt.Sprint(s.Pending),
				fmt.Sprint(s.Unaccounted), counted, compared, s.From})
		}
	}
	writeTable(w, rows)
}

func (p *PartitionReport) name() string {
	name := fmt.Sprintf("%s/%d", p.Topic, p.Partition)
	if p.Generation > 0 {
		name += fmt.Sprintf(".%d", p.Generation)
	}
	return name
}

func (r *RawReport) columns() []string {
	if r == nil {
		return []string{"none", "", "", ""}
	}
	var lost int64
	for _, g := range r.Gaps {
		lost += g.Len()
	}
	gaps := "none"
	if lost > 0 {
		gaps = fmt.Sprintf("%d (%s)", len(r.Gaps), plural.Count(lost, "offset"))
	}
	return []string{span(&record.Span{From: r.Genesis, To: r.Next}), fmt.Sprint(r.Commits), fmt.Sprint(r.Records), gaps}
}

// String returns a cell of the table: the rows that were found, and those that should exist.
func (r *RowsReport) String() string {
	if r == nil {
		return "not counted"
	}
	return fmt.Sprintf("%d of %d", r.Rows, r.Records-r.Rejected-r.Dropped+r.Derived)
}

func reasons(counts map[string]int64) string {
	if len(counts) == 0 {
		return "none"
	}
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", k, counts[k]))
	}
	return strings.Join(parts, ", ")
}

func span(s *record.Span) string {
	if s == nil {
		return unknown
	}
	if *s == (record.Span{}) {
		return "empty"
	}
	return s.String()
}

func number(n *int64) string {
	if n == nil {
		return unknown
	}
	return fmt.Sprint(*n)
}
