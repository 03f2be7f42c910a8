//go:build e2e

package mysql

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// values returns the sorted rows of a table, with some of its columns.
func (t table) values(names ...string) (lines []string) {
	var columns []column
	var at []int
	for _, name := range names {
		if i := slices.IndexFunc(t.Columns, func(c column) bool { return c.Name == name }); i >= 0 {
			columns, at = append(columns, column{Name: name}), append(at, i)
		}
	}
	return t.lines(columns, at)
}

func TestARunningNodeReplicatesALaterTableInGlue(t *testing.T) {
	needServers(t)
	glue, err := servers.Glue(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, glue.Close()) })
	lake, err := servers.Iceberg(t.Context(), servers.IcebergOptions{S3: suite.S3, Glue: glue})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, lake.Close()) })
	harness.Must(t, lake.Python(t.Context(), `catalog().create_namespace("crm", {"location": sys.argv[1]}); print(0)`, nil, new(int), lake.Warehouse))

	query(t, "CREATE DATABASE crm; CREATE TABLE crm.people (id INT PRIMARY KEY, name TEXT); INSERT INTO crm.people VALUES (1, 'a'), (2, 'b')")
	c := startConnector(t, "glue", "crm", true, nil)
	r := &replica{name: "crm", sink: iceberg, dir: harness.Dir(t), catalog: lake}
	r.initialize(t, c, "", "--iceberg", "--to", "https://glue.us-east-1.amazonaws.com/iceberg?namespace=crm") // init does not contact the catalog
	config := strings.NewReplacer("https://glue.us-east-1.amazonaws.com", glue.URL(),
		"region=us-east-1", "region=us-east-1&use_path_style=true&endpoint="+suite.S3.Endpoint()).Replace(r.config(t))
	if strings.Contains(config, "amazonaws.com") || !strings.Contains(config, suite.S3.Endpoint()) {
		t.Fatalf("expected only the emulated services:\n%s", config)
	}
	r.save(t, config)
	r.env = []string{"AWS_EC2_METADATA_DISABLED=true"}
	node, err := servers.Spawn(r.command(t.Context(), suite.Program, "run"), syscall.SIGKILL)
	harness.Must(t, err)

	awaitEquality := func() {
		source := map[string]table{}
		for name, content := range dump(t, "crm") {
			source["crm_"+name] = content
		}
		harness.Await(t, "equal tables", 2*patience, func() (string, bool) {
			found := r.differences(t, source)
			return fmt.Sprint(found), len(found) == 0
		})
	}
	awaitEquality()
	query(t, "USE crm; CREATE TABLE later LIKE people; INSERT INTO later VALUES (7, 'x'); DELETE FROM people WHERE id = 1")
	awaitEquality()
	r.succeeds(t, "twgd audit --values --strict")
	harness.Must(t, node.Signal(syscall.SIGTERM))
	if !node.Wait(patience) || node.Code() != 0 {
		t.Error("the node did not stop cleanly")
	}
}

func TestTruncatingOneShardIsRejectedAndKeepsTheOthers(t *testing.T) {
	needServers(t)
	query(t, `CREATE DATABASE shard1; CREATE TABLE shard1.orders (id INT PRIMARY KEY, v TEXT); INSERT INTO shard1.orders VALUES (1, 'a');
		CREATE DATABASE shard2; CREATE TABLE shard2.orders LIKE shard1.orders; INSERT INTO shard2.orders VALUES (1, 'x'), (2, 'y')`)
	var connectors []*connector
	var replicas []*replica
	for name, avro := range map[string]bool{"json_shards": false, "avro_shards": true} {
		c := startConnector(t, name, "shard1,shard2", avro, map[string]string{
			"transforms":                         "merge",
			"transforms.merge.type":              "io.debezium.transforms.ByLogicalTableRouter",
			"transforms.merge.topic.regex":       name + `\.shard\d\.(.*)`,
			"transforms.merge.topic.replacement": name + ".all.$1",
		})
		connectors = append(connectors, c)
		for _, to := range sinks {
			replicas = append(replicas, newReplica(t, c, "all.", to))
		}
	}
	forEach(t, "snapshot", replicas, func(t *testing.T, r *replica) {
		r.succeeds(t, "twgd run --once --strict")
		r.succeeds(t, "twgd audit --values --strict")
	})

	query(t, "TRUNCATE shard1.orders; INSERT INTO shard2.orders VALUES (3, 'z')")
	for _, c := range connectors {
		c.catchUp(t)
	}
	forEach(t, "truncate", replicas, func(t *testing.T, r *replica) {
		if code, printed := r.shell(t, "twgd run --once --strict"); code == 0 || !strings.Contains(printed, "1 record rejected") {
			t.Errorf("the run exits with code %d, and should report one reject:\n%s", code, printed)
		}
		if code, printed := r.shell(t, "twgd audit --values --strict"); code == 0 {
			t.Errorf("a strict audit passes:\n%s", printed)
		}
		want := []string{` id="1" v="a"`, ` id="1" v="x"`, ` id="2" v="y"`, ` id="3" v="z"`}
		if got := r.read(t)["orders"].values("id", "v"); !slices.Equal(got, want) {
			t.Errorf("the replica has %q, want %q", got, want)
		}
	})
}
