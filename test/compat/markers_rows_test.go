//go:build e2e

package compat

import (
	"crypto/md5"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/test/harness"
)

// This file has the cases of markers.zip in which the release has deleted or changed old rows on purpose.

// retainRows is about 40 years. Of the release's records, it lets only oldRecords expire.
const retainRows = "14600d"

var expiringSinks = []string{"delta", "iceberg", "db"}

// recordFloors expires the rows of oldRecords, which raw keeps.
func (m *markers) recordFloors() {
	m.env["RETAIN_ROWS"] = retainRows
	m.load(0, releasedTo)
	for _, sink := range expiringSinks {
		m.expectStored(1, "raw/floors/_changes/_retain/"+sink+".json")
		m.expectStored(1, fmt.Sprintf("raw/floors/_expiry/%s/*/0/%020d-*", sink, oldRecords.To))
	}
}

// checkFloors checks that expired rows are neither missed nor written again.
func (m *markers) checkFloors() []expectation {
	m.env["RETAIN_ROWS"] = retainRows
	m.expectPending() // a period that was not accepted would be a pending step

	// Without the option, only the release's floors explain the missing rows, and no further row expires on any date.
	delete(m.env, "RETAIN_ROWS")
	m.audit(0, "--strict")
	m.env["QTY"] = "double"
	m.twgd("apply --yes") // it rewrites all tables from raw
	m.load(releasedTo, continueTo)
	m.audit(0, "--strict")
	rows := customerRows(func(c *customer) { c.qty += ".0" }, oldRecords)
	return []expectation{expect(customerColumns, rows, "delta floors", "iceberg sales.floors", "postgres floors")}
}

// recordMasks masks the column email in three streams whose oldRecords are older than raw. The mask has reached all rows of
// the stream masked, and has skipped the old rows of partial. In interrupted, it has reached all rows, but its apply has failed.
func (m *markers) recordMasks() {
	m.env["RETAIN"] = "1ms" // raw keeps only its newest segment
	m.load(0, oldRecords.To)
	m.produce(oldRecords.To, releasedTo)
	for _, stream := range []string{"masked", "partial", "interrupted"} {
		harness.Await(m, "the retention of raw", patience, func() (string, bool) {
			m.twgd("run --once")
			first := m.firstInRaw(stream)
			return fmt.Sprint("raw begins at ", first), first == oldRecords.To
		})
	}
	delete(m.env, "RETAIN")

	m.env["EMAIL"] = "md5(email)"
	m.twgd("apply --yes --allow-loss --stream masked")
	m.twgd("apply --yes --partial --stream partial")
	harness.Exec(m, m.env["DSN"], `create function fail() returns trigger language plpgsql as $$begin raise disk_full; end$$;
		create trigger fail before insert on interrupted execute function fail()`)
	m.expectExit(1, "apply --yes --allow-loss --stream interrupted")
	harness.Exec(m, m.env["DSN"], "drop function fail cascade")

	m.expectStored(4, "raw/masked/_changes/sinks/*/rows.json")
	m.expectStored(1, "raw/partial/_changes/sinks/lake/rows.json")
	if cohorts := readFile(m.T, m.path("raw/interrupted/_changes/sinks/db/rows.json")); !strings.Contains(cohorts, `"mask":`) {
		m.Fatalf("the fixture lacks a mask that has begun: %s", cohorts)
	}
	if unmasked := harness.Query[string](m, m.env["DSN"], "select email from interrupted where email like '%@%'"); len(unmasked) > 0 {
		m.Fatalf("the apply has failed before it masked %q", unmasked)
	}
}

// checkMasks checks that each value is masked exactly once. Raw no longer has the old records, so that is possible only
// for a program that reads which rows the release has masked.
func (m *markers) checkMasks() []expectation {
	m.env["EMAIL"] = "md5(email)"
	m.expectPending("partial/lake", "interrupted/db")
	m.audit(0, "--strict --stream masked")

	m.env["NAME"] = "md5(name)" // only the stream masked gets this second mask
	m.twgd("apply --yes --allow-loss")
	m.load(releasedTo, continueTo)
	m.audit(0, "--strict")

	maskEmail := func(c *customer) { c.email = md5Of(c.email) }
	maskBoth := func(c *customer) {
		c.email = md5Of(c.email)
		c.name = md5Of(c.name)
	}
	return []expectation{
		expect(customerColumns, customerRows(maskBoth), "parquet lake/masked", "delta masked", "iceberg sales.masked", "postgres masked"),
		expect(customerColumns, customerRows(maskEmail), "parquet lake/partial", "postgres interrupted"),
	}
}

func md5Of(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }
