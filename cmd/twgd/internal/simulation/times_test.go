package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// This file checks each time through which twgd says that a table is complete against the producers' ledger.

// storedTime returns the time in a table as the manual tells its readers to find it, or the zero time.
func (r *reader) storedTime(t table) time.Time {
	key := "twgd.complete-through." + t.Stream + "." + t.Sink
	switch t.Format {
	case delta:
		return r.deltaTime(t, key)
	case iceberg:
		if snapshot := r.catalog.tables.Current(t.String()); snapshot != nil && snapshot.Summary[key] != "" {
			return must(time.Parse(time.RFC3339, snapshot.Summary[key]))
		}
	}
	return time.Time{}
}

func (r *reader) deltaTime(t table, key string) time.Time {
	next := 0
	if log := r.logs[t]; log != nil {
		next = log.version
	}
	for r.store.commit(t.Folder(), next) != nil {
		next++
	}
	for version := next - 1; version >= 0; version-- {
		var action struct {
			CommitInfo struct {
				Operation           string
				OperationParameters map[string]string
			}
		}
		first, _, _ := bytes.Cut(r.store.commit(t.Folder(), version), []byte("\n"))
		check(json.Unmarshal(first, &action))
		if action.CommitInfo.Operation == "RESTORE" {
			break
		}
		if text := action.CommitInfo.OperationParameters[key]; text != "" {
			return must(time.Parse(time.RFC3339, text))
		}
	}
	return time.Time{}
}

// folderTimes returns the times in the folders of a Parquet sink, by topic.
func (r *reader) folderTimes(t table) map[string]time.Time {
	times := map[string]time.Time{}
	for _, e := range r.store.list(t.Folder()) {
		if folder, ok := strings.CutSuffix(e.Key, "/_twg_complete"); ok {
			topic, _, _ := strings.Cut(folder[strings.LastIndex(folder, "/")+1:], "~")
			times[topic] = must(time.Parse(time.RFC3339, strings.TrimSpace(string(r.store.objects.Get(e.Key)))))
		}
	}
	return times
}

// arrivedBefore reports whether the source is known to have had a record before a time.
func (e *entry) arrivedBefore(t time.Time) bool { return !e.arrived.IsZero() && e.arrived.Before(t) }

// inspectClaim returns a violation unless a table has the records that arrived before the time that through gives for them.
func (w *world) inspectClaim(who string, t table, rows []row, through func(*entry) time.Time) *violation {
	if w.damaged[t] { // a time does not show rows that a user has deleted
		return nil
	}
	v := w.compare(t, rows, func(e *entry) bool { return e.arrivedBefore(through(e)) && !w.beyondRepair(t, e) })
	if v == nil {
		return nil
	}
	return &violation{overclaimed, fmt.Sprintf("according to %s, but %s", who, v.Text)}
}

// inspectStoredTime checks the time that a table has itself.
func (w *world) inspectStoredTime(t table, rows []row) *violation {
	stored, folders := w.reader.storedTime(t), map[string]time.Time{}
	if t.Format == parquet {
		folders = w.reader.folderTimes(t)
	}
	for _, at := range folders {
		if t.Stream == clicks { // it has a single topic
			stored = at
		}
	}
	if stored.IsZero() && len(folders) == 0 {
		return nil
	}
	w.timesChecked++
	return w.inspectClaim(fmt.Sprintf("the table, whose times are %v and %v", stored, folders), t, rows, func(e *entry) time.Time {
		if at, ok := folders[e.topic]; ok {
			return at
		}
		return stored
	})
}

// verifyClaim ends the run unless the tables of a sink are complete through a time. topic may be empty.
func (w *world) verifyClaim(who, sink, topic string, through time.Time) {
	w.verify(running) // after which nothing else runs
	for _, t := range w.current().Tables() {
		rows, err := w.reader.rows(t)
		if t.sinkName() != sink || err != nil {
			continue
		}
		v := w.inspectClaim(fmt.Sprint(who, ", which says ", through), t, rows, func(e *entry) time.Time {
			if topic != "" && e.topic != topic {
				return time.Time{}
			}
			return through
		})
		if v != nil {
			w.fail(v.Kind, "%s", v.Text)
		}
	}
}

// publishedTime is what the status says of a sink or a table.
type publishedTime struct {
	Through time.Time `json:"complete_through"`
	HeldBy  string    `json:"complete_held_by"`
	Topics  []string
}

// publishedTimes returns the times in a machine's status by the names of their sinks. Each sink's own comes first, and has no topics.
func (w *world) publishedTimes(m *machine) map[string][]publishedTime {
	var status struct {
		Streams []struct {
			Name  string
			Sinks []struct {
				Name string
				publishedTime
				Tables struct{ Listed []publishedTime }
			}
		}
	}
	if json.Unmarshal(w.query(m, "status"), &status) != nil {
		return nil
	}
	times := map[string][]publishedTime{}
	for _, s := range status.Streams {
		for _, k := range s.Sinks {
			times[s.Name+"/"+k.Name] = slices.Concat([]publishedTime{k.publishedTime}, k.Tables.Listed)
		}
	}
	return times
}

// verifyStatusTimes checks the times in the status. It accepts any if a table was damaged, which a node notices only later.
func (o *operator) verifyStatusTimes() {
	for sink, times := range o.publishedTimes(o.anyMachine()) {
		for i, published := range times {
			if published.Through.IsZero() || o.accidents > 0 {
				continue
			}
			topic := ""
			if i > 0 {
				topic = published.Topics[0]
			}
			o.verifyClaim("the status", sink, topic, published.Through)
		}
	}
}

// scheduleJob waits as a scheduler would, and checks what its job would read.
func scheduleJob(o *operator) {
	o.verifyStatusTimes()
	o.waitForTable(o.anyTable(), "2m")
}

// waitLine returns the command that waits until a table is complete through a time.
func waitLine(t table, through time.Time, timeout string) string {
	line := fmt.Sprintf("wait %s --through %s --timeout %s", t.sinkName(), through.UTC().Format(time.RFC3339), timeout)
	if t.Topic != "" {
		line += " --topic " + t.Topic
	}
	return line
}

// waitForTable runs `twgd wait`, and reports whether it has succeeded.
func (o *operator) waitForTable(t table, timeout string) bool {
	through, accidents := time.Now().Truncate(time.Second), o.accidents
	code := o.twgd(o.anyMachine(), waitLine(t, through, timeout))
	if code == exit.Done && o.accidents == accidents {
		o.verifyClaim("twgd wait", t.sinkName(), t.Topic, through)
	}
	return code == exit.Done
}
