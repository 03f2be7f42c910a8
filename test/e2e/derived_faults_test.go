//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestRunOnceFailsForAQueryThatDoesNotFit_Long(t *testing.T) {
	t.Parallel()
	b := layTable(t, "select * except (crad) from s", harness.ToPostgres("db", suite.Database(t)))
	b.sendValue(`{"id":1,"card":"4111"}`)
	b.exits(1, `stream s: sink db: table `, "run", "--once")
	b.exits(3, `did you mean "card"?`, "audit", "--strict")
}

func TestErasureRemovesTheRowsOfAnEarlierLookup_Long(t *testing.T) {
	t.Parallel()
	dsn, names := suite.Database(t), filepath.Join(t.TempDir(), "names.csv")
	b := layTable(t, "select name as v from s join names using (id)", harness.ToPostgres("db", dsn))
	b.node.Streams[0].Lookups = []map[string]any{{"name": "names", "file": names, "key": []string{"id"}}}
	b.node.Config()
	harness.Must(t, os.WriteFile(names, []byte("id,name\n1,Ann\n2,Bo\n"), 0o600))
	b.sendValues(`{"id":2}`)
	b.takeTurn(b.node, `{"id":1}`)
	b.hasValues(dsn, "Bo", "Ann")

	harness.Must(t, os.WriteFile(names, []byte("id,name\n3,Cy\n"), 0o600))
	b.node.Start()
	b.sendValues(`{"id":3}`)
	b.committed()
	b.exits(0, "", "forget", "--key", "ann@secret.example", "--yes")
	b.hasValues(dsn, "Bo", "Cy")
	b.exits(0, "2 rows compared with raw, 0 differences", "audit", "--values", "--strict")
}
