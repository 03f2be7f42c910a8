package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// addPlaces completes each diagnosis to a summary. o is nil if the stream is not open yet.
func (s *Config) addPlaces(st *Status, o *openStream) {
	switch {
	case st.Summary == "":
	case o == nil: // the error need not be raw's
		st.Summary = "cannot start: " + st.Summary
	default:
		st.Summary = "cannot write to " + s.storeKey() + ": " + located(string(s.Raw.To), st.Summary)
	}
	for i := range st.Sinks {
		if k := &st.Sinks[i]; k.Summary != "" {
			k.Summary = located(o.sinks[i].Traits().Target, k.Summary)
		}
	}
}

// located puts a place before a diagnosis, unless that names a location itself, as a privilege does.
func located(place, diagnosis string) string {
	place, _, _ = strings.Cut(place, "?")
	if place == "" || strings.Contains(diagnosis, "://") {
		return diagnosis
	}
	return place + ": " + diagnosis
}

// addExtents says which of several nodes have the stream's problem, and that of each sink.
func (st *Status) addExtents(all []NodeStatus) {
	prefix := func(summary, reason *string, has func(n *NodeStatus, problem string) bool) {
		if *reason == "" {
			return
		}
		problem := cmp.Or(*summary, *reason)
		nodes := extent(all, func(n *NodeStatus) bool { return has(n, problem) })
		*reason = nodes + ": " + *reason
		if *summary != "" {
			*summary = nodes + ": " + *summary
		}
	}
	prefix(&st.Summary, &st.Reason, func(n *NodeStatus, problem string) bool { return cmp.Or(n.Summary, n.Reason) == problem })
	for i := range st.Sinks {
		k := &st.Sinks[i]
		if k.State == "paused" {
			continue
		}
		prefix(&k.Summary, &k.LastError, func(n *NodeStatus, problem string) bool {
			return slices.ContainsFunc(n.Sinks, func(own SinkStatus) bool {
				// Each node reports the error of another table, so their texts differ.
				ofTables := own.Tables != nil && own.failing() && own.State == k.State && own.Summary == k.Summary
				return own.id() == k.id() && (ofTables || cmp.Or(own.Summary, own.LastError) == problem)
			})
		})
	}
}

// extent names the affected nodes, or counts them if they are many.
func extent(all []NodeStatus, affected func(*NodeStatus) bool) string {
	var names []string
	for i := range all {
		if affected(&all[i]) {
			names = append(names, all[i].Node)
		}
	}
	slices.Sort(names)
	switch {
	case len(names) <= 2:
		return strings.Join(names, " and ")
	case len(names) == len(all):
		return fmt.Sprintf("all %d nodes", len(all))
	}
	return fmt.Sprintf("%d of %d nodes, including %s", len(names), len(all), names[0])
}
