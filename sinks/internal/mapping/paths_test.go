package mapping

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"
)

func TestFullNamesOfColumnsAreUnique(t *testing.T) {
	optional := parquet.Repetitions.Optional
	leaf := func(name string) schema.Node { return schema.NewInt64Node(name, optional, -1) }
	group := func(name string, members ...schema.Node) *schema.GroupNode {
		return schema.MustGroup(schema.NewGroupNode(name, optional, members, -1))
	}
	list := func(name string) schema.Node { return schema.MustGroup(schema.ListOf(leaf(name), optional, -1)) }
	for want, fields := range map[string][]schema.Node{
		"a a.b a.b__2":                {group("a", leaf("b")), leaf("a.b")},
		"A.B a a.b__2":                {leaf("A.B"), group("a", leaf("b"))},
		"a a.b a.b.c a.b.c__2":        {group("a", leaf("b.c")), group("a.b", leaf("c"))},
		"a a.element a.element__2":    {list("a"), leaf("a.element")},
		"a.element a__2 a__2.element": {leaf("a.element"), list("a")},
		"a a.b a.c":                   {group("a", leaf("b")), leaf("a.c")},
	} {
		for _, widths := range [][]int{{1, 2, 2}, {2, 2}} { // the fields arrive in turn or together, and then again
			table := Of(nil)
			for _, n := range widths {
				fit, err := table.Fit(schema.NewSchema(group("root", fields[:n]...)))
				if err != nil {
					t.Fatal(err)
				}
				table = table.WithColumns(fit.Table.Fields(), fit.Table.HighestFieldID())
			}
			names, err := iceberg.IndexNameByID(table.Schema())
			if got := strings.Join(slices.Sorted(maps.Values(names)), " "); err != nil || got != want {
				t.Errorf("the columns are %s, want %s; %v", got, want, err)
			}
		}
	}
}
