package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// statusReport builds the text of `twgd status`. By default it lists only exceptions, and prints each cause once.
type statusReport struct {
	all      bool // list healthy streams, partitions and tables too
	terminal bool // the reader sees only the end of a long text
	stopping bool // the node that was asked no longer follows its cluster

	bytes.Buffer // the text so far
}

// has reports whether the report already contains a text.
func (r *statusReport) has(text string) bool {
	return bytes.Contains(r.Bytes(), []byte(termtext.Line(text)))
}

// write prints the report.
func (r *statusReport) write(to io.Writer, st *node.Overview, happened []events.Event) error {
	var c *cluster.Status // nil if the node has no cluster
	if len(st.Cluster) > 0 {
		if err := json.Unmarshal(st.Cluster, &c); err != nil {
			return fmt.Errorf("reading the cluster's status: %w", err)
		}
	}
	r.stopping = c != nil && c.State == "stopping"
	streams := problemsFirst(st.Streams)
	writeHeadline(r, streams)
	r.nodes(st)
	if err := r.summary(streams); err != nil {
		return err
	}
	r.cluster(c)
	if err := r.streams(streams, len(st.Nodes) > 1); err != nil {
		return err
	}
	r.events(happened, len(st.Nodes) > 1)
	_, err := r.WriteTo(to)
	return err
}

// nodes prints the node that was asked, and the problems of all nodes.
func (r *statusReport) nodes(st *node.Overview) {
	fmt.Fprintf(r, "node %s, twgd %s, up %s\n", st.Node.ID, st.Version, time.Duration(st.Node.Uptime)*time.Second)
	if st.Node.Memory != nil {
		fmt.Fprintln(r, " ", st.Node.Memory)
	}
	for _, problem := range []func(node.Summary) string{r.silence, waitingKeys, uncomparedConfig, unappliedConfig} {
		for _, same := range groupBy(st.Nodes, problem) {
			var names []string
			for _, n := range same {
				names = append(names, n.ID)
			}
			fmt.Fprintln(r, " ", termtext.Line(strings.Join(names, ", ")+": "+problem(same[0])))
		}
	}
}

// silence describes a node that has not answered, or returns "". The error has the node's address, so only --all shows it.
func (r *statusReport) silence(n node.Summary) string {
	const text = "unreachable, and not included below"
	switch {
	case n.Error == "":
		return ""
	case r.all:
		return text + ": " + n.Error
	case r.stopping:
		return "not included below, because this node is stopping; ask another node"
	}
	return text + "; restart what has failed (--all shows the error)"
}

func waitingKeys(n node.Summary) string {
	if len(n.Waiting) == 0 {
		return ""
	}
	return "restart required to apply " + strings.Join(n.Waiting, ", ")
}

func uncomparedConfig(n node.Summary) string {
	if n.Error != "" || n.Config != node.ConfigUnknown {
		return ""
	}
	return "configuration not compared, because it runs twgd " + n.Version
}

func unappliedConfig(n node.Summary) string {
	if n.Unapplied == "" {
		return ""
	}
	return "configuration not applied: " + n.Unapplied
}

// cluster prints the state of the cluster, if the node has one.
func (r *statusReport) cluster(c *cluster.Status) {
	if c == nil {
		return
	}
	if r.has(c.Mend) {
		c.Mend = ""
	}
	fmt.Fprintln(r)
	writeCluster(r, c)
}

// streams prints the details of the sorted streams. Of several, the healthy ones show only their remarks, if they have any.
func (r *statusReport) streams(streams []pipeline.Status, severalNodes bool) error {
	if r.terminal && !r.all && countTroubled(streams) > mostDetailed {
		fmt.Fprintln(r, "\nfor partitions and sinks, add `| less`")
		return nil
	}
	for i := range streams {
		s := &streams[i]
		if r.all || len(streams) == 1 || s.Verdict.Level != "good" {
			if err := r.stream(s, severalNodes); err != nil {
				return err
			}
			continue
		}
		var remarks strings.Builder
		writeRemarks(&remarks, s)
		if remarks.Len() > 0 {
			fmt.Fprintf(r, "\nstream %s: %s\n%s", s.Name, s.State, &remarks)
		}
	}
	return nil
}

// stream prints the details of a stream.
func (r *statusReport) stream(s *pipeline.Status, severalNodes bool) error {
	fmt.Fprintf(r, "\nstream %s: %s\n", s.Name, s.State)
	if r.all || !r.has(s.Verdict.Text) {
		fmt.Fprintln(r, " ", termtext.Line(s.Verdict.Text))
	}
	if s.Summary != "" && !r.has(s.Reason) {
		fmt.Fprintln(r, "  details:", termtext.Line(s.Reason))
	}
	if err := r.partitions(s, severalNodes); err != nil {
		return err
	}
	if err := r.sinks(s); err != nil {
		return err
	}
	if err := writeTableCounts(r, r.derivedTables(s)); err != nil {
		return err
	}
	if r.all || s.Quarantine.Records > 0 {
		fmt.Fprintf(r, "  rejected rows: %s", s.Quarantine.Records)
		if s.Quarantine.Shed > 0 {
			fmt.Fprintf(r, ", %s of them omitted from the quarantine", s.Quarantine.Shed)
		}
		fmt.Fprintln(r)
	}
	writeDedup(r, s.Dedup)
	writeFlow(r, s, r.all)
	return nil
}

// sinks prints the states of a stream's sinks, their errors, and their tables.
func (r *statusReport) sinks(s *pipeline.Status) error {
	if err := writeSinkStates(r, s); err != nil {
		return err
	}
	for _, k := range s.Sinks {
		if k.LastError != "" && !strings.Contains(s.Verdict.Text, k.LastError) {
			fmt.Fprintf(r, "  %s: %s\n", k.Name, termtext.Line(k.LastError))
		}
	}
	writeRemarks(r, s)
	for _, line := range completenessLines(s, time.Now()) {
		fmt.Fprintln(r, " ", line)
	}
	for _, line := range auditLines(s) {
		fmt.Fprintln(r, " ", line.Text)
	}
	return r.sinkTables(s, "")
}

// derivedTables returns those to print: by default, the ones that have rejected records, have remarks, or are not computed.
func (r *statusReport) derivedTables(s *pipeline.Status) []tables.Status {
	return slices.DeleteFunc(slices.Clone(s.Tables), func(t tables.Status) bool {
		return !r.all && t.Rejected == 0 && len(t.Remarks()) == 0 && len(t.BySink) > 0
	})
}

// How many events the report ends with, by default and with --all.
const (
	fewEvents  = 3
	manyEvents = 20
)

// events prints the latest events.
func (r *statusReport) events(happened []events.Event, severalNodes bool) {
	if len(happened) == 0 {
		return
	}
	most := fewEvents
	if r.all {
		most = manyEvents
	}
	fmt.Fprintln(r, "\nrecent events")
	for _, e := range happened[:min(len(happened), most)] {
		if !r.all {
			e.About = r.withoutKnownCause(e.About)
		}
		fmt.Fprintf(r, "  %s  %s\n", e.Time.Local().Format(time.DateTime), eventText(&e, severalNodes))
	}
}

// withoutKnownCause returns the attributes of an event, except for an error that the report already has.
func (r *statusReport) withoutKnownCause(about map[string]string) map[string]string {
	rest := maps.Clone(about)
	for _, key := range []string{"reason", "error"} {
		cause := afterTable(afterTable(about[key], about["table"]), about["failed_table"])
		if r.has(cause) {
			delete(rest, key)
		}
	}
	return rest
}

// groupBy groups the items that have the same key, in the order of the list. It leaves out those whose key is empty.
func groupBy[T any](items []T, keyOf func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		key := keyOf(item)
		if key == "" {
			continue
		}
		if _, known := index[key]; !known {
			index[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], item)
	}
	return groups
}

// andMore adds to the name of a group's first item how many others it has.
func andMore(first string, others int) string {
	if others == 0 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, others)
}
