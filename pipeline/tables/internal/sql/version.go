package sql

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/pattern"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// A recorded plan keeps the results that it had when it was recorded. Code whose result differs from that of
// the first version of the dialect tests compiler.original, and revised must match the nodes that reach it.

// Original returns the query with the meaning that it has in the first version of the dialect.
func (q *Query) Original() *Query {
	out := *q
	out.original = true
	return &out
}

// Revised reports whether the query or a rule may have another result than its Original.
func (q *Query) Revised() bool { return q.has(revised) }

func revised(n *syntax.Node) bool {
	if t := typeNames[n.Type.Name]; n.Kind == syntax.Cast && (t.Kind == column.Date || hasFraction(t)) {
		return !isTime(n.Args[0]) && (n.Args[0].Kind != syntax.String || n.Text == "try_cast") // a literal that was valid has the same value
	}
	if n.Kind != syntax.Call || len(n.Args) < 2 {
		return false
	}
	switch second := n.Args[1]; n.Text {
	case "||":
		return mergesLiteral(n)
	case "to_date", "hmac":
		return true
	case "substring":
		return len(n.Args) == 2 && second.Kind == syntax.String
	case "~", "~*", "!~", "!~*", "regexp_match", "regexp_replace":
		return second.Kind != syntax.String || pattern.HasClasses(second.Text)
	}
	return false
}

// isTime reports whether a node is a time, whatever the types of the columns are.
func isTime(n *syntax.Node) bool {
	return n.Kind == syntax.Name && n.Text == "__kafka_timestamp" ||
		n.Kind == syntax.Call && slices.Contains([]string{"at time zone", "date_trunc", "to_timestamp"}, n.Text)
}
