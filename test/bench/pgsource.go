//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/servers"
)

// changedOrders has a procedure that makes changesPerStep changes in each step.
const changedOrders = `
CREATE TABLE orders (id bigint PRIMARY KEY, customer int, status text, total numeric(12, 2), weight float8, paid boolean,
	placed timestamptz, due date, token uuid, city text, note text, details jsonb);
CREATE PROCEDURE change(first bigint, steps bigint) LANGUAGE plpgsql AS $$ BEGIN
	FOR step IN first .. first + steps - 1 LOOP
		INSERT INTO orders SELECT i, i % 9973, 'new', i % 100000 / 100.0, i % 977 / 8.0, false, clock_timestamp(), current_date + 30, md5(i::text)::uuid,
			'city ' || i % 500, md5(i || 'note'), jsonb_build_object('items', i % 7, 'gift', i % 2 = 0) FROM generate_series(20 * step, 20 * step + 19, 2) i;
		COMMIT;
		UPDATE orders SET status = 'paid', paid = true WHERE id BETWEEN 20 * step AND 20 * step + 19;
		COMMIT;
		UPDATE orders SET status = 'shipped' WHERE id BETWEEN 20 * step AND 20 * step + 19;
		COMMIT;
		DELETE FROM orders WHERE id BETWEEN 20 * step AND 20 * step + 19;
		COMMIT;
	END LOOP;
END $$`

const (
	changesPerStep = 40
	// maxRoundChanges limits the time of Debezium's rounds.
	maxRoundChanges = 100_000
	// warmUpRounds are not counted, because Debezium's CPU time falls while the JVM compiles it.
	warmUpRounds = 8
)

// follower is a process that reads the changes of a database.
type follower struct {
	db    *pgx.Conn
	pid   int
	await func(changes int) error // since its start
}

// round makes the changes of a round, and returns what reading them has cost.
func (f follower) round(ctx context.Context, round, steps int) (cost, error) {
	before := cpuOf(procFile(f.pid, "stat"))
	if _, err := f.db.Exec(ctx, fmt.Sprintf("CALL change(%d, %d)", round*steps, steps)); err != nil {
		return cost{}, err
	}
	err := f.await((round + 1) * steps * changesPerStep)
	return cost{cpu: cpuOf(procFile(f.pid, "stat")) - before}, err
}

// measurePostgresSource is the changes of a table into raw in a local directory, beside Debezium sending them to Kafka.
func measurePostgresSource(ctx context.Context, b *bench) (err error) {
	b.say("starting PostgreSQL, Kafka and Debezium")
	var closers []func() error
	defer func() {
		for _, end := range slices.Backward(closers) {
			err = errors.Join(err, end())
		}
	}()
	server, err := servers.Postgres(ctx, servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off"}})
	if err != nil {
		return err
	}
	closers = append(closers, server.Close)
	var followers [2]follower
	for i, start := range []func(context.Context, string, *[]func() error) (follower, error){b.followWithTwgd, followWithDebezium} {
		dsn, err := server.NewDatabase(ctx)
		if err != nil {
			return err
		}
		db, err := pgx.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		defer db.Close(ctx)
		if _, err := db.Exec(ctx, changedOrders); err != nil {
			return err
		}
		if followers[i], err = start(ctx, dsn, &closers); err != nil {
			return err
		}
		followers[i].db = db
	}
	steps := max(min(b.records/2, maxRoundChanges)/changesPerStep, 1)
	var spent [2]costs
	for round := range warmUpRounds + b.runs {
		for i, f := range followers {
			c, err := f.round(ctx, round, steps)
			if err != nil {
				return err
			}
			b.say("round %d of %d: %s took %.2f CPU-s for %d changes", round+1, warmUpRounds+b.runs, [...]string{"twgd", "Debezium"}[i], c.cpu.Seconds(), steps*changesPerStep)
			if round >= warmUpRounds {
				spent[i] = append(spent[i], c)
			}
		}
	}
	twgd, debezium := spent[0].perCPUSecond(steps*changesPerStep), spent[1].perCPUSecond(steps*changesPerStep)
	b.report.add("twgd", "changes/CPU-s", twgd)
	b.report.add("Debezium", "changes/CPU-s", debezium)
	b.report.addLead("Postgres changes", "Debezium", ratios(twgd, debezium), 3)
	return nil
}

// readOrders starts a node that reads the table orders into raw in dir.
func (b *bench) readOrders(dsn, dir string) (*node, error) {
	return launch(b.twgd, dir, "id: bench", fmt.Sprintf("streams:\n  - {name: bench, source: {postgres: {dsn: %q, slot: twgd, publication: twgd, "+
		"tables: [public.orders]}}, raw: {to: \"file://%s/raw\"}}\n", dsn, dir), nil)
}

func (b *bench) followWithTwgd(ctx context.Context, dsn string, closers *[]func() error) (f follower, err error) {
	dir, err := b.scratch()
	if err != nil {
		return f, err
	}
	n, err := b.readOrders(dsn, dir)
	if err != nil {
		return f, err
	}
	*closers = append(*closers, func() error { return errors.Join(n.kill(), os.RemoveAll(dir)) })
	for err = n.awaitReady(ctx); err == nil && !strings.Contains(n.printed(), "copied a table"); {
		err = n.sleep(ctx, 50*time.Millisecond)
	}
	return follower{pid: n.cmd.Process.Pid, await: func(changes int) error {
		_, _, err := n.await(ctx, "twg_raw_records_total", float64(changes))
		return err
	}}, err
}

func followWithDebezium(ctx context.Context, dsn string, closers *[]func() error) (follower, error) {
	return startDebezium(ctx, dsn, closers, "")
}

func startDebezium(ctx context.Context, dsn string, closers *[]func() error, setting string) (f follower, err error) {
	const topic = "bench.public.orders"
	kafka, err := servers.Kafka(ctx, servers.KafkaOptions{})
	if err != nil {
		return f, err
	}
	*closers = append(*closers, kafka.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Brokers()...))
	if err != nil {
		return f, err
	}
	*closers = append(*closers, func() error { client.Close(); return nil })
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		return f, err
	}
	// This variable overrides the options that make the JVM start quickly in tests.
	if err := os.Setenv("_JAVA_OPTIONS", "-XX:TieredStopAtLevel=4 -Xmx1g"); err != nil {
		return f, err
	}
	defer os.Unsetenv("_JAVA_OPTIONS")
	connector, err := servers.Debezium(ctx, dsn, kafka.Brokers(), "bench", "tombstones.on.delete=false", "converter.schemas.enable=false", setting)
	if err != nil {
		return f, err
	}
	*closers = append(*closers, connector.Close)
	return follower{pid: connector.PID(), await: func(changes int) error {
		const patience = 2 * time.Minute
		for sent, moved := int64(0), time.Now(); sent < int64(changes); time.Sleep(250 * time.Millisecond) {
			ends, err := admin.ListEndOffsets(ctx, topic)
			if end, _ := ends.Lookup(topic, 0); end.Offset > sent {
				sent, moved = end.Offset, time.Now()
			}
			if connector.PID() == 0 {
				err = errors.New("its process has ended")
			} else if time.Since(moved) > patience {
				err = fmt.Errorf("no progress for %v", patience)
			}
			if err != nil {
				return fmt.Errorf("after %d of Debezium's %d changes: %w", sent, changes, err)
			}
		}
		return nil
	}}, nil
}
