package harness

import (
	"encoding/json"
	"strings"
)

// AuditReport is the output of "twgd audit -o json" for one stream.
type AuditReport struct {
	Verdict    string
	Findings   []AuditFinding
	Partitions []struct {
		Broker *struct{ From, To int64 }
		Sinks  []struct {
			Name    string
			LeftOut map[string]int64 `json:"left_out"`
		}
	}
}

// AuditFinding is one finding of an audit.
type AuditFinding struct {
	Kind      string
	Topic     string
	Partition int32
	Sink      string
	Span      *struct{ From, To int64 }
	Text      string
}

// Audit audits the node's first stream, and returns the exit code and the report.
func (n *Node) Audit(args ...string) (code int, report AuditReport) {
	n.t.Helper()
	code, printed, errs := n.ask(append([]string{"audit", "-o", "json"}, args...)...)
	var reports []AuditReport
	if err := json.NewDecoder(strings.NewReader(printed)).Decode(&reports); err != nil || len(reports) == 0 {
		n.t.Fatalf("audit %q exits with code %d and prints %s%s: %v", args, code, printed, errs, err)
	}
	return code, reports[0]
}

// LeftOut returns how many records are left out for a reason, by sink.
func (r AuditReport) LeftOut(reason string) map[string]int64 {
	out := map[string]int64{}
	for _, p := range r.Partitions {
		for _, s := range p.Sinks {
			out[s.Name] += s.LeftOut[reason]
		}
	}
	return out
}
