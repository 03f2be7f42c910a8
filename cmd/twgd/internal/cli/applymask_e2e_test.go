//go:build e2e

package cli

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/test/servers"
)

// postgresKind starts a server, in which each sink gets a database of its own.
func postgresKind(t *testing.T) sinkKind {
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return func(t *testing.T) string {
		dsn, err := server.NewDatabase(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf(`postgres: {dsn: %q, table: orders, rows: typed}`, dsn)
	}
}

// exec runs a statement in the database of a Postgres sink.
func (l *oldRowLab) exec(statement string) {
	conn, err := pgconn.Connect(l.Context(), regexp.MustCompile(`dsn: "(.*?)"`).FindStringSubmatch(l.sink)[1])
	l.must(err)
	defer conn.Close(l.Context())
	_, err = conn.Exec(l.Context(), statement).ReadAll()
	l.must(err)
}

func TestEditsReachOldRowsInPostgres_Long(t *testing.T) {
	kind := postgresKind(t)
	for name, test := range map[string]func(*testing.T, sinkKind){"mask": maskOldRows, "type": maskToNumber, "partial": completePartialMask,
		"node": maskAfterNode, "restore": maskAfterRestore, "harmless": editHarmlessly, "failure": correctFailedMask, "foreign": refuseForeignRows,
		"removal": removeOldValues, "null": nullEarlierMask, "required": refuseRequiredColumn, "topic": maskOneTopic, "other topic": maskOtherTopic,
		"metadata": narrowMetadata, "old metadata": narrowOldMetadata, "mask and metadata": maskAndNarrow, "later": narrowLater, "owner": narrowWithoutCreate} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

func correctFailedMask(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.query = allFields
	l.load("", "")
	l.expire()
	l.exec("ALTER TABLE orders ADD CHECK (email <> upper('p1@example.com'))")
	l.query = "select * replace (upper(email) as email) from orders"
	l.says(exit.Failed, "apply --yes --allow-loss", "mask the rows of public.orders", "check_violation")
	l.has("email", address)
	l.says(exit.Refused, "sink rebuild orders/db --from 1000", "an apply has begun to mask")
	l.query = hashEmail
	l.says(exit.Done, "apply --yes --allow-loss")
	l.has("email", hashedAddress)
}

func refuseForeignRows(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", "")
	l.expire()
	l.exec("ALTER TABLE orders ALTER __kafka_offset DROP NOT NULL; UPDATE orders SET __kafka_offset = NULL WHERE id = 0")
	l.query = hashEmail
	l.says(exit.Refused, "apply --yes --allow-loss", "may have rows that this sink did not write", "add --partial")
}

// killApply runs an apply that can make at most some writes to its buckets, and returns how many it has made. It may
// still release its locks, which would otherwise have to expire.
func (l *oldRowLab) killApply(most int) (writes int) {
	ctx, cancel := context.WithCancel(l.Context())
	defer cancel()
	l.setFault(func(c storetest.Call) storetest.Fault {
		isLock := strings.Contains(c.Key, "/_rebuild/") && !strings.Contains(c.Key, "/sinks/") && !strings.Contains(c.Key, "/staged/")
		if isLock || c.Op == "read" || c.Op == "list" || c.Op == "dirs" {
			return storetest.None
		}
		if writes < most {
			writes++
			return storetest.None
		}
		cancel()
		return storetest.Deny
	})
	code, stdout, stderr := l.run(ctx, "apply --yes --allow-loss")
	l.setFault(nil)
	if ctx.Err() == nil && code != exit.Done {
		l.Fatalf("the apply ends with %d:\n%s%s", code, stdout, stderr)
	}
	return writes
}

// maskEdit is an edit of a query, and the values that it gives the column email.
type maskEdit struct {
	before, after string
	masked        func(id int) string
}

// killAndContinue kills an apply after some writes, and returns their number. Before the apply is continued, a node
// writes new rows unless the sink is blocked, and raw deletes the records that may have been rewritten.
func (e maskEdit) killAndContinue(t *testing.T, kind sinkKind, most int) (writes int) {
	l := newLabOf(t, kind)
	l.query = e.before
	l.load("", "")
	l.expire()
	l.query = e.after
	writes = l.killApply(most)
	l.offer("")
	if code, _, _ := l.run(l.Context(), "run --once"); code == exit.Done {
		l.expire()
	}
	l.says(exit.Done, "apply --yes --allow-loss")
	l.has("email", e.masked)
	l.isSettled()
	return writes
}

// killAtEveryStep runs several cases at once, because they mostly wait for retention.
func (e maskEdit) killAtEveryStep(t *testing.T, kind sinkKind) {
	var cases sync.WaitGroup
	turns := make(chan struct{}, 16)
	for most := range e.killAndContinue(t, kind, math.MaxInt) {
		turns <- struct{}{}
		cases.Go(func() {
			t.Run(fmt.Sprint(most), func(t *testing.T) { e.killAndContinue(t, kind, most) })
			<-turns
		})
	}
	cases.Wait()
}

func TestAKilledApplyNeverMasksTwice_Long(t *testing.T) {
	kinds := maps.Clone(lakeKinds)
	kinds["postgres"] = postgresKind(t)
	edits := map[string]maskEdit{
		"hash":   {allFields, hashEmail, hashedAddress},
		"length": {"", "select * replace (length(email) as email) from orders", func(id int) string { return fmt.Sprint(len(address(id))) }},
	}
	for name, edit := range edits {
		for sink, kind := range kinds {
			t.Run(name+"/"+sink, func(t *testing.T) { edit.killAtEveryStep(t, kind) })
		}
	}
}

func refuseRequiredColumn(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", "")
	l.expire()
	l.exec("ALTER TABLE orders ALTER email SET NOT NULL")
	l.query = "select * except (email) from orders"
	l.says(exit.Refused, "apply --yes --allow-loss", "email")
	l.has("email", address)
}

func narrowWithoutCreate(t *testing.T, kind sinkKind) {
	l := newKeyedLab(t, kind)
	l.load("", "")
	l.setMetadata("key, create: false")
	out := l.says(exit.Refused, "apply --yes", "have the owner run")
	l.hasKeys(2)
	l.exec(regexp.MustCompile(`ALTER TABLE .*?;`).FindString(out))
	l.endsWith("apply --yes", "Applied.")
	l.continuesWithoutMetadata()
}

func TestAPostgresReplicaLosesItsMetadata_Long(t *testing.T) {
	kind := postgresKind(t)
	narrowReplica(t, kind)
	refuseToOmitTheKey(t, kind)
}
