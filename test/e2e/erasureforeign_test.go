//go:build e2e

package e2e

import (
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

const backfillIceberg = `
import uuid, pyarrow
table = catalog().load_table("sales.history")
rows = table.scan(row_filter="email == 'first@x.org'").to_arrow().to_pylist()
rows[0].update(email="added@x.org", __kafka_key=b"9", _twg_record_id=uuid.uuid4().bytes)
table.append(pyarrow.Table.from_pylist(rows, schema=table.schema().as_arrow()))
print("null")
`

// backfill loads two records, and adds a row with the first one's offset and a random id to both histories.
func (c customerTables) backfill() {
	c.set("1", "first")
	c.set("2", "second")
	c.succeeds("run --once")
	harness.Exec(c, c.dsn, `CREATE TABLE more AS SELECT * FROM history WHERE email = 'first@x.org';
		UPDATE more SET email = 'added@x.org', __kafka_key = '9', _twg_record_id = gen_random_uuid(); INSERT INTO history TABLE more`)
	harness.Must(c, c.lake.catalog.Python(c.Context(), backfillIceberg, nil, new(struct{})))
}

func TestBackfilledRowAtAnErasedOffsetIsReportedAndKept_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{})
	c.backfill()
	c.node.Start()
	for _, name := range []string{"first", "second"} { // the second request looks for rows at erased offsets
		c.forget(0, "--where email="+name+"@x.org --yes", "db-history has rows that other programs", "lake-history has rows that other programs")
	}
	c.node.Stop()
	c.succeeds("sink rebuild s/db-history")
	c.succeeds("sink rebuild s/lake-history")
	c.expect("history", "added", "added")
}

func TestBackfilledRowDoesNotSelectTheOldRecordAtItsOffset_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{Fold: "2s", Retain: "4s"})
	c.backfill()
	c.node.Start()
	c.awaitRetention()
	c.forget(3, "--where email=added@x.org --yes", "db-history has rows at matching offsets that another", "lake-history has rows at matching offsets that another")
	c.node.Stop()
	c.expect("history", "added first second", "added first second")
	c.expect("latest", "first second", "first second")

	c.node.Start()
	c.forget(0, "--key 9 --yes")
	c.node.Stop()
	c.succeeds("audit --values") // the record at that offset does not count as erased
	c.expect("history", "first second", "first second")
}

const exportFromIceberg = `
import pyarrow.csv
table = catalog().load_table("sales.history")
with table.io.new_output(table.location() + "/data/export.csv").create() as out:
    pyarrow.csv.write_csv(table.scan(selected_fields=("email",)).to_arrow(), out)
print("null")
`

func TestErasureReportsACSVFileInAnIcebergTable_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{})
	c.set("1", "first")
	c.succeeds("run --once")
	c.forget(0, "--key 1")
	harness.Must(c, c.lake.catalog.Python(c.Context(), exportFromIceberg, nil, new(struct{})))
	c.forget(3, "--key 1", "/data/export.csv (it is in the folder of")
}

const deleteBackfill = `
catalog().load_table("sales.history").delete("email == 'added@x.org'")
print("null")
`

func TestErasureReportsADeletedBackfillInOldSnapshots_Long(t *testing.T) {
	t.Parallel()
	c := layCustomers(t, harness.Raw{})
	c.backfill()
	harness.Must(c, c.lake.catalog.Python(c.Context(), deleteBackfill, nil, new(struct{})))
	c.forget(0, "--where email=second@x.org", "the files of sink lake-history may still store rows")
}
