package node

import (
	"encoding/json"
	"strings"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/pipeline"
)

// showClusterFault makes the verdict of each stream an error while the cluster needs an operator. Without a leader, a node
// cannot ask the others, so a stream's own verdict would blame their partitions. It is kept only if the stream has
// a fault of its own.
func (st *Status) showClusterFault() {
	var c cluster.Status
	if json.Unmarshal(st.Cluster, &c) != nil || c.Mend == "" {
		return
	}
	fault := c.Mend + duplicatesWarning(st.Streams)
	if c.State == "no_quorum" {
		fault = "the cluster has no quorum: " + fault
	}
	for i := range st.Streams {
		s := &st.Streams[i]
		text := fault
		if s.Verdict.Level == "bad" || s.Reason != "" {
			text += "; also: " + s.Verdict.Text
		}
		s.Verdict = pipeline.Verdict{Level: "bad", Text: text}
	}
}

// duplicatesWarning returns a clause that names the streams which drop duplicates, or "" if there are none. A headline
// shows the verdict of only one stream, so each verdict names them all.
func duplicatesWarning(streams []pipeline.Status) string {
	var names []string
	for i := range streams {
		if d := streams[i].Dedup; d != nil && d.Mode == "drop" {
			names = append(names, streams[i].Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; until then, duplicates pass into the sinks of " + strings.Join(names, ", ")
}
