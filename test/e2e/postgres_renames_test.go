//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestOptionsThatNameARenamedColumn_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, nil)
	for name, test := range map[string]func(*testing.T, *servers.PostgresServer){
		"mask":         masksFollowRenames,
		"key":          renamedKeyBlocks,
		"columns":      renamedDeclarationBlocks,
		"partition_by": renamedPartitionColumnBlocks,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server)
		})
	}
}

func masksFollowRenames(t *testing.T, server *servers.PostgresServer) {
	for _, migrations := range []string{"follow", "copy"} {
		b := layPostgres(t, server, `CREATE TABLE users (login text PRIMARY KEY, email text, city text); INSERT INTO users VALUES ('secret', 'secret', 'Oslo');
			CREATE TABLE letters (id int PRIMARY KEY, mail text); INSERT INTO letters VALUES (1, 'airmail')`, "public.*")
		b.options["migrations"] = migrations
		b.twgd(0, "run --once")
		for _, sql := range []string{
			"ALTER TABLE users RENAME email TO mail; INSERT INTO users VALUES ('secret2', 'secret')",
			"ALTER TABLE users ADD email text; ALTER TABLE users RENAME login TO handle",
			"ALTER TABLE users RENAME mail TO unseen; UPDATE users SET city = 'Rome'; ALTER TABLE users RENAME unseen TO contact",
			"ALTER TABLE users RENAME TO people; ALTER TABLE people RENAME contact TO address",
		} {
			b.exec(sql)
			b.twgd(0, "run --once")
		}
		for _, mask := range [][]string{{"email", "login"}, {"address", "handle"}} {
			b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"mask": mask}}
			if printed := b.twgd(0, "raw cat --decode", "Oslo", "Rome", "airmail", `"address":"***"`); strings.Contains(printed, "secret") {
				t.Errorf("with migrations: %s, the mask %v shows a value:\n%s", migrations, mask, printed)
			}
		}
	}
}

func renamedKeyBlocks(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items+"ALTER TABLE items REPLICA IDENTITY FULL", "public.items")
	byKey := b.addReplicaPair("by_key", "")
	byKey.setKey("id", "key")
	byValue := b.addReplicaPair("by_value", "")
	byValue.setKey("name", "value")
	b.twgd(0, "run --once --strict")

	b.exec("ALTER TABLE items RENAME name TO title; INSERT INTO items VALUES (3, 'c'); DELETE FROM items WHERE id = 1")
	b.twgd(1, "run --once", "the option key names the column name, which is now called title")
	byValue.has("concat(id, name)", "1a, 2b")
	byValue.setKey("title", "value")
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	byValue.has("concat(id, title)", "2b, 3c")

	b.exec("ALTER TABLE items RENAME id TO code; DELETE FROM items WHERE code = 2")
	b.twgd(1, "run --once", "the option key names the column id, which is now called code")
	byKey.setKey("code", "key")
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	byKey.has("concat(code, title)", "3c")
	b.twgd(0, "audit --end-to-end")
}

func renamedDeclarationBlocks(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, "CREATE TABLE items (id int PRIMARY KEY, n text); INSERT INTO items VALUES (1, '10')", "public.items")
	p := b.addReplicaPair("typed", "")
	declare := func(name string) {
		b.node.Streams[0].Decode = map[string]any{"value": map[string]any{"columns": map[string]any{name: "bigint"}}}
	}
	declare("n")
	b.twgd(0, "run --once --strict")
	b.exec("ALTER TABLE items RENAME n TO amount; INSERT INTO items VALUES (2, '20')")
	b.twgd(1, "run --once", "declares the column n, which is now called amount")
	p.has("CAST(n + 1 AS text)", "11")
	declare("amount")
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	p.has("CAST(amount + 1 AS text)", "11, 21")
	b.twgd(0, "audit --values")
}

func renamedPartitionColumnBlocks(t *testing.T, server *servers.PostgresServer) {
	b := layMirror(t, server, items, "public.items")
	lakes := b.withLakes()
	partitionBy := func(name string) {
		for _, sink := range b.node.Streams[0].Sinks[1:] {
			sink.Other[sink.Name].(map[string]any)["partition_by"] = []string{name}
		}
	}
	partitionBy("name")
	b.twgd(0, "run --once --strict")
	b.exec("CREATE TABLE earlier AS TABLE items; ALTER TABLE items RENAME name TO title; INSERT INTO items VALUES (3, 'c')")
	b.twgd(1, "run --once", "partition_by names the column name")
	lakes.equal("public.items", b.source, "earlier", "id, name", nil)
	partitionBy("title")
	b.twgd(0, "apply --yes")
	b.twgd(0, "run --once --strict")
	b.inLakes(lakes, false, "public.items")
	b.twgd(0, "plan --check")
	b.twgd(0, "audit --end-to-end")
}
