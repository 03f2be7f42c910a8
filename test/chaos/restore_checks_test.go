//go:build linux && e2e

package chaos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// require ends the test unless look succeeds in time.
func (r *restoreRun) require(what string, look func() (seen string, ok bool)) {
	if !r.await(what, time.Now().Add(catchUpWithin), look) {
		r.t.FailNow()
	}
}

// catchUp waits until the sinks have all records that are due. A lost, doubled or changed row is a finding at once.
func (r *restoreRun) catchUp(selects func(target) bool) {
	waiting := r.targets(selects)
	r.require(fmt.Sprintf("%d sinks to catch up", len(waiting)), func() (seen string, ok bool) {
		r.responsiveNodes() // notices an exit
		waiting = slices.DeleteFunc(waiting, func(k target) bool {
			got := r.check(check{Stream: k.stream, Sink: k.Name, Restored: true})
			if got.Error == "" && len(got.Pending) == 0 {
				return true
			}
			seen += fmt.Sprintf("\n%v: %s%.500v", k, got.Error, got.Pending)
			return false
		})
		return seen, len(waiting) == 0
	})
}

// read checks a sink without the checker's cache of files.
func (r *restoreRun) read(k target) result {
	got := r.check(check{Stream: k.stream, Sink: k.Name, Restored: true, Final: true})
	if got.Error != "" {
		r.report(finding{Kind: "unreadable", Where: k.String(), Text: got.Error})
	}
	return got
}

// verify requires all sinks to be complete now.
func (r *restoreRun) verify() {
	rows := map[string]int{}
	for _, k := range r.targets(anySink) {
		got := r.read(k)
		rows[k.String()] = got.Rows
		for _, f := range got.Pending {
			f.Where = k.String()
			r.report(f)
		}
	}
	r.step("compared rows: %s", counts(rows))
}

// command runs twgd. Codes other than 0 and the allowed ones are findings.
func (r *restoreRun) command(args []string, allowed ...int) (code int) {
	code, printed := r.nodes[0].AskWithin(patience, args...)
	r.journal.logf("%s exited with code %d:\n%s", args, code, printed)
	if code != 0 && !slices.Contains(allowed, code) {
		r.report(finding{Kind: "command", Where: strings.Join(args, " "), Text: fmt.Sprintf("exited with code %d: %s", code, printed)})
	}
	return code
}

// sinkCommand pauses or resumes sinks, and repeats that until the running nodes have confirmed it.
func (r *restoreRun) sinkCommand(verb string, selects func(target) bool) {
	each(r, r.targets(selects), func(k target) {
		r.await(fmt.Sprintf("sink %s %v", verb, k), time.Now().Add(catchUpWithin), func() (string, bool) {
			code := r.command([]string{"sink", verb, k.String()}, exitUnconfirmed)
			return "not confirmed", code != exitUnconfirmed || len(r.responsiveNodes()) == 0
		})
	})
}

func (r *restoreRun) rebuild() {
	r.step("rebuilding the sinks")
	each(r, r.streams, func(st *stream) {
		var allowed []int
		if st.source.server != broker { // only Kafka refills raw completely
			allowed = []int{exitPartial}
		}
		for _, k := range r.targets(func(k target) bool { return k.stream == st.Name && !k.Forwards }) {
			r.command([]string{"sink", "rebuild", k.String(), "--partial"}, allowed...)
		}
	})
	r.verify()
}

func (r *restoreRun) audit() {
	r.step("auditing")
	r.require("the status to show no backlog", r.noBacklog)
	each(r, r.streams, func(st *stream) {
		args := []string{"audit", "--stream", st.Name, "--values", "--accept-gaps"}
		for _, k := range st.Sinks {
			if k.Forwards {
				args = append(args, "--skip-sink", k.Name)
			}
		}
		r.command(args)
	})
}

func (r *restoreRun) noBacklog() (seen string, ok bool) {
	o, err := r.nodes[0].overview()
	for _, k := range r.targets(anySink) {
		status := o.stream(k.stream)
		if !slices.ContainsFunc(status.Sinks, func(s harness.SinkStatus) bool { return s.Name == k.Name && s.Behind != nil && *s.Behind == 0 }) {
			return fmt.Sprintf("%v is behind: %q %v", k, status.Verdict.Text, err), false
		}
	}
	return "", true
}
