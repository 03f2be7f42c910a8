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
func (st *Status) showClusterFault(streams []pipeline.Config) {
	var c cluster.Status
	if json.Unmarshal(st.Cluster, &c) != nil || c.Mend == "" {
		return
	}
	fault := c.Mend + duplicatesWarning(streams)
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
// shows the verdict of only one stream, so each verdict names them all. It reads the configuration, because a stream
// that is still starting reports no deduplication.
func duplicatesWarning(streams []pipeline.Config) string {
	var names []string
	for i := range streams {
		if streams[i].Dedup.Mode == "drop" {
			names = append(names, streams[i].DisplayName())
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; until then, duplicates pass into the sinks of " + strings.Join(names, ", ")
}
