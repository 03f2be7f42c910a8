//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var (
	//go:embed postgres_migrations.sql
	everydayMigrations string
	//go:embed postgres_migrations.py
	compareMigrated string
)

// visits is a script for pgbench, which writes to the table with the most migrations.
const visits = `\set id random(1, 300)
UPDATE users SET visits = visits + 1 WHERE id = :id;`

// application is a database with a replica in Postgres, Iceberg and Delta, each as init configures it.
type application struct {
	*pgBed
	difference func(scope string) string // see compareMigrated
}

func (a *application) replicate() {
	lake, delta := newLakehouse(a.T, servers.IcebergOptions{}), filepath.Join(harness.Dir(a), "delta")
	a.node.Streams = nil
	for kind, to := range map[string][]string{"postgres": {a.replica}, "iceberg": {lake.catalog.URL + "?namespace=shop", "--iceberg"}, "delta": {delta, "--delta"}} {
		source, sinks := a.generatedStream("", append([]string{"init", "--from", a.source, "--name", kind, "--to"}, to...)...)
		// Intervals are shortened, and lakes get the decimal type that init offers.
		source["discover"] = "1s"
		if kind != "postgres" {
			source["numeric"] = "decimal(38,9)"
			sinks[0].Other[kind].(map[string]any)["roll"] = map[string]any{"age": "2s"}
		}
		stream := harness.Stream{Name: kind, Raw: harness.Raw{To: "file://" + harness.Dir(a)}, Sinks: sinks}
		stream.Source.Other = map[string]any{"postgres": source}
		a.node.Streams = append(a.node.Streams, stream)
	}

	packages, err := servers.DeltaPythonPath(a.Context())
	harness.Must(a, err)
	cmd, err := lake.catalog.PythonCommand(a.Context(), compareMigrated, a.source, a.replica, delta, packages)
	harness.Must(a, err)
	requests, err := cmd.StdinPipe()
	harness.Must(a, err)
	out, err := cmd.StdoutPipe()
	harness.Must(a, err)
	cmd.Stderr = os.Stderr
	spawnUntilEnd(a.T, cmd)
	replies := json.NewDecoder(out)
	a.difference = func(scope string) (found string) {
		fmt.Fprintln(requests, scope)
		harness.Must(a, replies.Decode(&found))
		return found
	}
}

// migrate runs a migration, and returns its name.
func (a *application) migrate(migration string) string {
	name, statements, _ := strings.Cut(strings.TrimPrefix(migration, "-- "), "\n")
	conn := harness.Connect(a, a.source)
	defer conn.Close(a.Context())
	for statement := range strings.Lines(statements) {
		if _, err := conn.Exec(a.Context(), statement); err != nil {
			a.Fatalf("%s: %v", name, err)
		}
	}
	return name
}

func (a *application) awaitReplicas(after, scope string) {
	a.Helper()
	began := time.Now()
	for found := a.difference(scope); found != ""; found = a.difference(scope) {
		if time.Since(began) > 3*time.Minute {
			_, status, _ := a.node.Get("/status")
			a.Fatalf("after %q: %s\n%s", after, found, status)
		}
		time.Sleep(time.Second)
	}
	a.Logf("%s: %v", after, time.Since(began).Round(time.Second))
}

// killInCopy locks pgbench's accounts once a copy of them has begun, and kills the node. It reports whether a copy was
// still unfinished then. logged is the length of the log before the copy.
func (a *application) killInCopy(logged int) bool {
	count := func(message string) int {
		return len(slices.DeleteFunc(strings.Split(a.node.Log()[logged:], "\n"), func(line string) bool {
			return !strings.Contains(line, message) || !strings.Contains(line, "pgbench_accounts")
		}))
	}
	harness.Await(a, "a copy", 3*time.Minute, func() (string, bool) { return "none", count(`"copying a table"`) > 0 })
	conn := harness.Connect(a, a.source)
	_, err := conn.Exec(a.Context(), "BEGIN; LOCK pgbench_accounts; SELECT pg_sleep(2)") // raw stores the rows so far
	harness.Must(a, err)
	a.node.Kill()
	harness.Must(a, conn.Close(a.Context()))
	defer a.node.Start()
	return count(`"copying a table"`) > count(`"copied a table"`)
}

func TestReplicasFollowRailsAndDjangoMigrations_Long(t *testing.T) {
	for _, version := range []string{"default", "18"} {
		t.Run(version+"/singly", func(t *testing.T) { followsEverydayMigrations(t, version == "18", 1) })
		t.Run(version+"/in releases", func(t *testing.T) { followsEverydayMigrations(t, version == "18", 7) })
	}
}

func followsEverydayMigrations(t *testing.T, version18 bool, perRelease int) {
	server := logicalServer(t, version18, nil)
	a, migrations := application{pgBed: layPgbench(t, server)}, strings.Split(everydayMigrations, "\n\n")[1:]
	first := a.migrate(migrations[0])
	a.replicate()
	script := filepath.Join(t.TempDir(), "visits.sql")
	harness.Must(t, os.WriteFile(script, []byte(visits), 0o600))
	stop := a.pgbench(server, "--rate=10", "--time=3600", "--builtin=tpcb-like", "--file="+script)
	a.node.Start()
	interrupted := []bool{a.killInCopy(0)}
	a.awaitReplicas(first, "")
	for release := range slices.Chunk(migrations[1:], perRelease) {
		var names []string
		for _, migration := range release {
			logged := len(a.node.Log())
			names = append(names, a.migrate(migration))
			if strings.Contains(migration, "pgbench_accounts") {
				interrupted = append(interrupted, a.killInCopy(logged))
			}
		}
		a.awaitReplicas(strings.Join(names, "; "), "")
	}
	if clients := a.value("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'"); clients != "3" {
		t.Errorf("only %s clients of pgbench have survived", clients)
	}
	stop()
	a.awaitReplicas("pgbench", "all")
	t.Logf("%d migrations, %s transactions, kills in mid-copy: %v", len(migrations), a.value("SELECT count(*) FROM pgbench_history"), interrupted)
	if !slices.Contains(interrupted, true) {
		t.Error("no kill has interrupted a copy")
	}
	for _, stream := range a.node.Streams {
		a.twgd(0, "audit --end-to-end --stream "+stream.Name)
	}
	a.node.Kill()
	a.exec("UPDATE users SET balance = balance + 0.0001 WHERE id = 1")
	if a.difference("") == "" {
		t.Error("the comparison misses a changed value")
	}
}
