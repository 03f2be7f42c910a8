//go:build e2e

package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// newOwnedTable loads 20 orders into the Postgres table applied_t. With a key, they are those of ten people.
func newOwnedTable(t *testing.T, key int) *ownedWalk {
	w := &ownedWalk{editWalk: &editWalk{T: t, dir: harness.Dir(t), dsn: suite.Database(t), topic: suite.Topic(t, 2, nil), sql: "select * from s",
		sinks:   []editedSink{{name: "t", kind: "postgres", from: "clean", key: key}},
		columns: map[string]string{"id": "bigint", "person": "text", "region": "text", "email": "text", "qty": "bigint", "items": "json"}}, people: 20 / (1 + key)}
	w.producer = suite.Producer(t, w.topic)
	w.node = suite.Node(t, "a", w.stream("applied"))
	w.add(20)
	return w
}

func TestPlanNamesWhatPreventsANewType_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	w.exec("CREATE SCHEMA reports; CREATE VIEW reports.plain AS SELECT qty FROM applied_t; CREATE INDEX ON applied_t (qty)")
	w.columns["qty"] = "text"
	for _, c := range []struct{ name, create, drop string }{
		{"policy few", "CREATE POLICY few ON applied_t USING (qty < 3)", "DROP POLICY few ON applied_t"},
		{"generated column twice", "ALTER TABLE applied_t ADD twice bigint GENERATED ALWAYS AS (qty * 2) STORED", "ALTER TABLE applied_t DROP twice"},
		{"constraint positive", "ALTER TABLE applied_t ADD CONSTRAINT positive CHECK (qty > 0)", "ALTER TABLE applied_t DROP CONSTRAINT positive"},
		{"index large", "CREATE INDEX large ON applied_t (id) WHERE qty > 2", "DROP INDEX large"},
		{"view public.odd", "CREATE VIEW odd AS SELECT qty % 2 FROM reports.plain", "DROP VIEW odd"},
	} {
		w.exec(c.create)
		w.says(5, "apply --yes --allow-loss", c.name, "nothing was changed")
		w.exec(c.drop)
	}
	w.says(0, "apply --yes")
	w.selects("SELECT string_agg(DISTINCT qty, '') FROM reports.plain", "1234")
}

func TestPlanTriesAMaskUnderAUniqueIndex_Long(t *testing.T) {
	t.Parallel()
	for key, rows := range []string{"20 rows -> 1", "20 rows -> 2"} {
		w := newOwnedTable(t, key)
		w.exec("CREATE UNIQUE INDEX one_email ON applied_t (email); ALTER TABLE applied_t ADD n serial")
		w.sql = "select * replace ('hidden' as email) from s"
		w.says(5, "apply --yes", rows, "constraint one_email")
		w.selects("SELECT last_value FROM applied_t_n_seq", strconv.Itoa(w.people))
		w.sql = editedQueries[0]
		w.says(0, "apply --yes", "20 rows -> 20")
		w.selects("SELECT count(*) FROM applied_t WHERE length(email) = 32", strconv.Itoa(w.people))
	}
}

func TestAFilterDoesNotDeleteTheOwnersValues_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	w.exec(`ALTER TABLE applied_t ADD note text, ADD UNIQUE (id); UPDATE applied_t SET note = 'called' WHERE id = 15;
		CREATE TABLE calls (id bigint REFERENCES applied_t (id) ON DELETE CASCADE); INSERT INTO calls VALUES (12);
		CREATE TABLE bills (id bigint REFERENCES applied_t (id)); INSERT INTO bills VALUES (5)`)
	w.sql = "select * from s where id < 18"
	w.says(0, "apply --yes", "20 rows -> 18", "Some rows will be removed")
	w.sql = "select * from s where id < 5"
	w.says(5, "apply --yes --allow-loss", "foreign key bills_id_fkey")
	w.sql = "select * from s where id < 10"
	w.says(5, "apply --yes", "values in column note", "rows of table calls")
	w.says(3, "sink rebuild s/t", "stopped before a loss")
	w.selects("SELECT count(note) + (SELECT count(*) FROM calls) FROM applied_t", "2")
	w.says(0, "apply --yes --allow-loss")
	w.selects("SELECT count(*) FROM applied_t", "10")
}

func TestFewerUnnestedRowsDoNotDeleteTheOwnersValues_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	w.sql = "select id, part from s, unnest(string_to_array(email, '@')) as part"
	w.says(0, "apply --yes")
	w.exec("ALTER TABLE applied_t ADD note text; UPDATE applied_t SET note = 'called' WHERE part = 'p3'")
	w.sql += " where part <> 'p4'"
	w.says(0, "apply --yes", "40 rows -> 39")
	w.sql += " and part <> 'p3'"
	w.says(5, "apply --yes", "values in column note")
	w.says(3, "sink rebuild s/t", "stopped before a loss")
	w.selects("SELECT count(note) FROM applied_t", "1")
}

func TestARetypedIcebergColumnKeepsItsNewName_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.sinks = w.sinks[3:4]
	w.configure()
	w.add(2)
	table := map[string]any{"place": w.place("applied", w.sinks[0])}
	w.python("rename", table)
	w.columns["qty"] = "double"
	w.says(0, "apply --yes")
	w.add(1)
	if got := w.python("quantities", table); !slices.Equal(got, []string{"1.0", "2.0", "3.0"}) {
		t.Errorf("the renamed column has %v", got)
	}
	w.says(0, "audit --values --strict")
}

func TestApplyWaitsForAReaderAndDropsAnAbandonedStage_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	reader, err := pgx.Connect(t.Context(), w.dsn)
	harness.Must(t, err)
	_, err = reader.Exec(t.Context(), "BEGIN; SELECT FROM applied_t")
	harness.Must(t, err)
	time.AfterFunc(8*time.Second, func() { reader.Close(t.Context()) })
	w.columns["qty"] = "double"
	w.says(0, "apply --yes", "until other transactions release the table")

	const stages = "SELECT count(*) FROM pg_tables WHERE starts_with(tablename, '_twg_stage')"
	w.add(20)
	w.exec("ALTER TABLE applied_t ADD note text DEFAULT 'called'")
	w.sinks[0].key = 1
	w.says(3, "apply --yes", "would lose 20 rows with values that twgd did not write")
	w.selects(stages, "1")
	w.sinks[0].key = 0
	w.says(0, "apply --yes", "an abandoned replacement")
	w.selects(stages, "0")
	w.selects("SELECT count(note) FROM applied_t", "40")
}

func TestAQueryWithAnotherTypeCommitsNoNull_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	w.add(2000)
	w.sql = "select * replace (length(email) as email) from s"
	stop := w.watchForNulls("applied_t", "email")
	w.says(0, "apply --yes")
	stop()
	w.selects("SELECT count(DISTINCT xmin::text) || ' ' || min(email) + 1 FROM applied_t", "1 15")
}

func TestARenamedColumnIsReported_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedTable(t, 0)
	w.exec("ALTER TABLE applied_t RENAME qty TO quantity")
	w.says(3, "plan --check", "if column qty was renamed to quantity")
	w.producer.Send(harness.Record{Value: []byte(`{"id":20,"qty":1}`)})
	w.says(0, "run --once", "if column qty was renamed to quantity")
}

func TestPlanListsAnExcludedColumnOfTheSource_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), partitionedItems, "public.items")
	b.twgd(0, "run --once")
	b.options["exclude_columns"] = []string{"public.items.body"}
	code, printed := b.node.Ask("plan", "--check")
	if code != 3 || !strings.Contains(printed, "[public.items.body]") || !strings.Contains(printed, "excluded values remain in raw") {
		t.Errorf("the plan exits with code %d:\n%s", code, printed)
	}
	b.twgd(0, "apply --yes")
	b.twgd(0, "plan --check")
}
