//go:build e2e

package mysql

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// loadedReplicas creates a database, and returns its connector and a loaded replica in each sink.
func loadedReplicas(t *testing.T, database, statements string) (c *connector, replicas []*replica) {
	t.Helper()
	needServers(t)
	query(t, "CREATE DATABASE %[1]s; USE %[1]s; %[2]s", database, statements)
	c = startConnector(t, "json_"+database, database, false, nil)
	for _, to := range sinks {
		replicas = append(replicas, newReplica(t, c, database+".", to))
	}
	forEach(t, "snapshot", replicas, func(t *testing.T, r *replica) { r.succeeds(t, "twgd run --once --strict") })
	return c, replicas
}

func TestADatetimeThatBecomesATimestampKeepsItsTypeAndGetsUTC(t *testing.T) {
	c, replicas := loadedReplicas(t, "zones", "CREATE TABLE visits (id INT PRIMARY KEY, v DATETIME); INSERT INTO visits VALUES (1, '2026-01-02 03:04:05')")
	query(t, "USE zones; ALTER TABLE visits MODIFY v TIMESTAMP NULL; SET time_zone = '+02:00'; INSERT INTO visits VALUES (2, '2026-06-07 08:09:10')")
	c.catchUp(t)
	source := dump(t, "zones")
	source["visits"].Columns[1].Type = "datetime"
	forEach(t, "migration", replicas, func(t *testing.T, r *replica) {
		r.loadAndRepair(t)
		r.equals(t, source)
	})
}

func TestARenamedKeyColumnBlocksOnlyItsTableAndPostgresCanFollowIt(t *testing.T) {
	c, replicas := loadedReplicas(t, "renames", `CREATE TABLE items (former_id INT PRIMARY KEY); CREATE TABLE others (id INT PRIMARY KEY);
		INSERT INTO items VALUES (1); INSERT INTO others VALUES (1)`)
	before := dump(t, "renames")
	query(t, "USE renames; ALTER TABLE items RENAME COLUMN former_id TO item_id; INSERT INTO items VALUES (2); INSERT INTO others VALUES (2)")
	c.catchUp(t)
	want := dump(t, "renames")["others"].values("id")
	forEach(t, "migration", replicas, func(t *testing.T, r *replica) {
		code, printed := r.shell(t, "twgd run --once")
		if code != 1 || !strings.Contains(printed, `the record keys have the field "item_id"`) {
			t.Errorf("the run exits with code %d, and should name the new key:\n%s", code, printed)
		}
		tables := r.read(t)
		if got := tables["items"].values("former_id"); !slices.Equal(got, before["items"].values("former_id")) {
			t.Errorf("the blocked table has %q", got)
		}
		if got := tables["others"].values("id"); !slices.Equal(got, want) {
			t.Errorf("the other table has %q, want %q", got, want)
		}
		if r.sink == postgres {
			r.follow(t, remediesIn(printed))
		}
	})

	s := series{connectors: []*connector{c}}
	s.loseBinlog(t, func(t *testing.T) { query(t, "INSERT INTO renames.items VALUES (3)") }) // the message also asks for a snapshot
	r := replicas[slices.Index(sinks, postgres)]
	r.succeeds(t, "twgd run --once")
	r.succeeds(t, "twgd audit --values --strict") // it ends the finding about the snapshot
	r.succeeds(t, "twgd run --once --strict")
	r.equals(t, dump(t, "renames"))
}

func TestAnAuditNamesTheRowsThatASnapshotOfOneRowLacks(t *testing.T) {
	c, replicas := loadedReplicas(t, "single", "CREATE TABLE settings (id INT PRIMARY KEY); INSERT INTO settings VALUES (1), (3)")
	query(t, "INSERT INTO single.settings VALUES (4)")
	s := series{connectors: []*connector{c}}
	s.loseBinlog(t, func(t *testing.T) { query(t, "DELETE FROM single.settings WHERE id > 1") })
	forEach(t, "report", replicas, func(t *testing.T, r *replica) {
		r.succeeds(t, "twgd run --once")
		code, printed := r.shell(t, "twgd audit --values")
		keys := regexp.MustCompile(`\bid=\d+`).FindAllString(printed, -1)
		slices.Sort(keys)
		if code == 0 || !slices.Equal(keys, []string{"id=3", "id=4"}) || !strings.Contains(printed, "insert and delete their keys there") {
			t.Errorf("the audit exits with code %d, and should name the keys 3 and 4:\n%s", code, printed)
		}
	})

	query(t, "USE single; INSERT INTO settings VALUES (3), (4); DELETE FROM settings WHERE id > 1")
	c.catchUp(t)
	source := dump(t, "single")
	forEach(t, "remedy", replicas, func(t *testing.T, r *replica) {
		r.succeeds(t, "twgd run --once")
		r.succeeds(t, "twgd audit --values --strict")
		r.equals(t, source)
	})
}

// If this test fails after an upgrade of the connector or the converter, update the limits in the manual.
func TestValuesAreLostOnlyAsTheManualSays(t *testing.T) {
	needServers(t)
	query(t, `CREATE DATABASE odd; USE odd; SET sql_mode = '';
		CREATE TABLE things (id INT PRIMARY KEY, status VARCHAR(9) DEFAULT 'new', optional DATE, required DATE NOT NULL, bits BIT(16));
		INSERT INTO things VALUES (1, NULL, '0000-00-00', '0000-00-00', 0x0102)`)
	for name, status := range map[string]string{"json_odd": "NULL", "avro_odd": `"new"`} {
		r := newReplica(t, startConnector(t, name, "odd", name == "avro_odd", nil), "odd.", delta)
		r.succeeds(t, "twgd run --once --strict")
		want := []string{" status=" + status + ` optional=NULL required="1970-01-01" bits="0201"`}
		if got := r.read(t)["things"].values("status", "optional", "required", "bits"); !slices.Equal(got, want) {
			t.Errorf("%s: the replica has %q, want %q", name, got, want)
		}
	}
}
