// Package dialect finds the expressions whose result differs from that in the first version of the dialect.
// A recorded plan keeps the results that it had when it was recorded, so such a query needs a newer plan.
package dialect

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/pattern"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Revised reports whether a node may have another result in the first version.
func Revised(n *syntax.Node) bool {
	if n.Kind == syntax.Cast && slices.Contains([]string{"date", "time", "timestamp", "timestamptz"}, n.Type.Name) {
		return !isTime(n.Args[0]) && (n.Args[0].Kind != syntax.String || n.Text == "try_cast") // a literal that was valid has the same value
	}
	if n.Kind != syntax.Call || len(n.Args) < 2 {
		return false
	}
	switch second := n.Args[1]; n.Text {
	case "||": // the first version joins json || '{…}' as text
		return slices.ContainsFunc(n.Args, func(a *syntax.Node) bool { return a.Kind == syntax.String && jsonb.IsContainer(a.Text) })
	case "to_date", "hmac":
		return true
	case "substring":
		return len(n.Args) == 2 && second.Kind == syntax.String
	case "~", "~*", "!~", "!~*", "regexp_match", "regexp_replace":
		return second.Kind != syntax.String || pattern.Revised(second.Text)
	}
	return false
}

// isTime reports whether a node is a time, whatever the types of the columns are.
func isTime(n *syntax.Node) bool {
	return n.Kind == syntax.Name && n.Text == "__kafka_timestamp" ||
		n.Kind == syntax.Call && slices.Contains([]string{"at time zone", "date_trunc", "to_timestamp"}, n.Text)
}
