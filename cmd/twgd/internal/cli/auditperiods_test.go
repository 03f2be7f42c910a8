package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func TestAuditFindsRowsInTheWrongDeltaPartition_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ options, query, column, wrong string }{
		"timestamp": {", partition_by: [day]", "", "_twg_day", `"2001-02-03"`},
		"null":      {", partition_by: [hour]", "", "_twg_hour", "null"},
		"replica":   {", partition_by: [month], keep: latest, key: [id], key_from: value, deletes: ignore", "", "_twg_month", `"2001-02"`},
		"field":     {`, partition_by: ["year(due)"]`, "select id, date '2020-05-06' as due from s", "_twg_year", `"2001"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &manyTables{options: c.options, query: c.query, lab: newLab(t, kfake.SeedTopics(1, "log")), topics: []string{"log"},
				raw: storetest.NewFaultBucket(), lake: storetest.NewFaultBucket()}
			m.load("", "log")
			m.run(exit.Done, "audit --values")
			partition := regexp.MustCompile(`"partitionValues":\{"` + c.column + `":"[^"]*"`)
			for _, key := range m.lake.Keys() {
				if strings.HasSuffix(key, ".json") {
					m.lake.Put(key, partition.ReplaceAll(m.lake.Get(key), []byte(`"partitionValues":{"`+c.column+`":`+c.wrong)))
				}
			}
			m.run(exit.Audit, "audit --values", c.column, "the sink has "+c.wrong, " apply -c ")
			m.run(exit.Done, "apply --yes")
			m.run(exit.Done, "audit --values", "100% of the values compared")
		})
	}
}
