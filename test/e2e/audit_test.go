//go:build e2e

package e2e

import (
	"os"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// TestAudit_Long: an audit finds everything that is missing, and accounts for rejected records.
func TestAudit_Long(t *testing.T) {
	t.Parallel()
	lake, dsn := "file://"+harness.Dir(t), suite.Database(t)
	b := lay(t, 3, func(s *harness.Stream) {
		s.Raw = harness.Raw{To: suite.Bucket(t, "raw"), Flush: harness.Flush{Age: "100ms"}}
		s.Sinks = []harness.Sink{harness.ToParquet("lake", lake), harness.ToPostgres("db", dsn)}
		s.Sinks[1].Postgres.ValueAs = "jsonb"
	})
	b.node.Start()
	for round := range 3 {
		for n := range 90 {
			b.Send(harness.Record{Partition: int32(n % 3), Value: []byte(`{"n":1}`)})
		}
		b.Send(harness.Record{Partition: int32(round), Value: []byte("no JSON")})
		b.complete(b.Count())
	}
	b.stop()
	audit := func(want int, what string, args ...string) {
		t.Helper()
		if code, printed := b.node.Ask(append([]string{"audit"}, args...)...); code != want {
			t.Errorf("%s: audit %q exits with %d, want %d:\n%s", what, args, code, want, printed)
		}
	}
	audit(0, "with all there")
	audit(0, "with all there", "--rows")

	harness.Exec(t, dsn, `create table spare as select * from orders where __kafka_partition = 1 and __kafka_offset = 40;
		delete from orders where __kafka_partition = 1 and __kafka_offset = 40`)
	audit(3, "without one row", "--rows")
	harness.Exec(t, dsn, "insert into orders select * from spare")
	audit(0, "with the row again", "--rows")

	file := files(t, lake)[1]
	harness.Must(t, os.Rename(file, file+".away"))
	audit(3, "without one Parquet file")
	harness.Must(t, os.Rename(file+".away", file))
	audit(0, "with the file again")

	objects, last := suite.LogObjects(t, b.raw)
	var restore []func()
	for _, key := range objects[:last+1] {
		restore = append(restore, suite.Remove(t, b.raw, key))
	}
	audit(3, "without the last commit and what follows it")
	for _, again := range restore {
		again()
	}
	audit(0, "with the commit again")
	suite.Remove(t, b.raw, objects[last])
	audit(4, "without a commit in the middle")
}
