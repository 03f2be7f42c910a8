//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// generatedStream runs a command that prints a configuration, and returns the source and the sinks of its stream.
func (b *pgBed) generatedStream(stdin string, args ...string) (source map[string]any, sinks []harness.Sink) {
	b.Helper()
	var stderr strings.Builder
	cmd := b.node.Command(args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = harness.Dir(b), strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("twgd %s: %v\n%s%s", args[0], err, out, &stderr)
	}
	var config struct {
		Streams []struct {
			Source struct{ Postgres map[string]any }
			Sinks  []harness.Sink
		}
	}
	harness.Must(b, yaml.Unmarshal(out, &config))
	return config.Streams[0].Source.Postgres, config.Streams[0].Sinks
}

func TestTakingOverDebeziumsSlot_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), "CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT 'hunter2'); CREATE TABLE other (n int)")
	const insert = "INSERT INTO orders SELECT FROM generate_series(1, 10)"
	topic := b.slot + ".public.orders"
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...), kgo.ConsumeTopics(topic))
	harness.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, topic)
	harness.Must(t, err)
	const settings = "table.include.list=public.ord.*\ncolumn.exclude.list=public.orders.card\nsnapshot.mode=no_data\noffset.flush.interval.ms=0"
	connector, err := servers.Debezium(t.Context(), b.source, suite.Kafka.Brokers(), b.slot, settings)
	harness.Must(t, err)
	stop := sync.OnceFunc(func() { harness.Must(t, connector.Close()) })
	defer stop()

	db, err := pgx.ParseConfig(b.source)
	harness.Must(t, err)
	source, _ := b.generatedStream(fmt.Sprintf("connector.class=io.debezium.connector.postgresql.PostgresConnector\nplugin.name=pgoutput\n"+
		"database.hostname=%s\ndatabase.port=%d\ndatabase.user=%s\ndatabase.dbname=%s\nslot.name=%[4]s\n%s", db.Host, db.Port, db.User, b.slot, settings), "config", "from-connect", "-")
	b.node.Streams[0].Source.Other["postgres"] = source
	b.twgd(0, "validate --connect")
	b.node.Start().Says(sourcePatience, "is in use by process")
	b.node.Stop()

	// Debezium confirms a position when it gets a later change.
	b.exec(insert)
	confirmed := fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots", b.value("SELECT pg_current_wal_lsn()"))
	ctx, cancel := context.WithTimeout(t.Context(), sourcePatience)
	defer cancel()
	var event struct {
		Payload struct{ After struct{ ID int } }
	}
	for sent := 20; sent == 20 || b.value(confirmed) != "true"; sent += 10 {
		for b.exec(insert); event.Payload.After.ID < sent; {
			fetches := client.PollFetches(ctx)
			harness.Must(t, ctx.Err())
			fetches.EachRecord(func(r *kgo.Record) { harness.Must(t, json.Unmarshal(r.Value, &event)) })
		}
	}
	stop()
	b.exec(insert)
	b.twgd(0, "run --once --strict")
	last := event.Payload.After.ID
	ids := harness.Query[int](t, b.replica, `SELECT id FROM "public.orders" ORDER BY id`)
	if len(ids) < 10 || ids[0] <= 10 || ids[0]+len(ids)-1 != last+10 {
		t.Errorf("Debezium has sent the rows up to %d of %d, and twgd has read %v", last, last+10, ids)
	}
	if strings.Contains(b.twgd(0, "raw cat --decode"), "hunter2") {
		t.Error("raw has the excluded column")
	}
	b.twgd(0, "source copy s public.orders")
	b.twgd(0, "run --once --strict")
	b.twgd(0, "audit --end-to-end")
}
