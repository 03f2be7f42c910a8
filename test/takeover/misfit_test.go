//go:build e2e

package takeover

import (
	"regexp"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

var advisedRename = regexp.MustCompile("give the field a new column, with `select \\* rename \\((.*?)\\)`")

// The connector has created the column price, and twgd adds views. Both are long, and both then get a fraction.
func TestMisfitsGetNewColumnsAndTheConnectorsRowsStay(t *testing.T) {
	t.Parallel()
	needConnect(t)
	producer := topicHalves{}.createTopic(t, "misfits")
	producer.Send(schemaless(1, `"price":3`))
	settings := properties(creates + noSchemas + "topics=misfits\niceberg.tables=misfits.orders")
	replaced := startConnector(t, "iceberg-misfits", icebergSettings(suite.Topic(t, 1, nil).Name, settings))
	replaced.awaitOffsets(1)
	replaced.awaitRows("misfits.orders", 1)
	replaced.stop()

	twgd := replaced.convert()
	producer.Send(schemaless(2, `"price":4,"views":7`))
	twgd.must("run", "--once")
	producer.Send(schemaless(3, `"price":2.5,"views":0.5`))
	twgd.must("run", "--once")

	advice := func(output string) string {
		t.Helper()
		found := advisedRename.FindStringSubmatch(output)
		if found == nil {
			t.Fatalf("no new column is advised:\n%s", output)
		}
		return found[1]
	}
	ofAudit := advice(twgd.must("audit", "--values"))
	twgd.edit("others: infer", "others: infer\n        columns: {price: double, views: double}")
	ofApply := advice(twgd.refusal("would be deleted", "apply", "--yes"))
	twgd.edit("select *", "select * rename ("+ofAudit+", "+ofApply+")")
	twgd.must("apply", "--yes")
	twgd.must("audit", "--values")

	var read map[string]map[string]table
	harness.Must(t, catalog.Python(t.Context(), readIceberg, nil, &read, "misfits"))
	for column, want := range map[string]string{"price": "long 1=3", "price_2": "double 2=4.0 3=2.5", "views_2": "double 2=7.0 3=0.5", "_extra": "string"} {
		if got := read["misfits"]["orders"].describe(column); got != want {
			t.Errorf("column %s is %s, want %s", column, got, want)
		}
	}
}
