//go:build e2e

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/latesttest"
)

// modelFixture returns a user's table with these further columns, in which the field loose has no column. Without any,
// the sink creates the table.
func (d *database) modelFixture(columns string, unfit ...string) latesttest.Fixture {
	loose := "loose"
	if columns != "" {
		loose = "_extra->>'loose'"
		d.exec(`CREATE TABLE orders (id integer PRIMARY KEY, ` + columns + `, doc varchar(20), n text CHECK (n <> 'bad'), region text, _extra jsonb,
			_twg_record_id uuid, __kafka_topic text, __kafka_partition int, __kafka_offset bigint, __kafka_tombstone boolean, _twg_version bytea, _twg_unchanged jsonb)`)
	}
	return latesttest.Fixture{Unfit: unfit, NotNull: strings.Contains(columns, "NOT NULL"), KeepsTruncatedValues: true,
		Sink: func() sinks.Sink {
			return d.opened(func(o *Options) { latestSink(o); o.Create, o.KeyOnly = columns == "", columns != "" })
		},
		Rows: func() []string {
			result, _ := d.sql.Query(d.t.Context(), "SELECT array_to_string(ARRAY[id::text, n, region, body, doc, "+loose+"], '|', '<nil>') FROM orders")
			rows, err := pgx.CollectRows(result, pgx.RowTo[string])
			if err != nil {
				d.t.Fatal(err)
			}
			return rows
		}}
}

func TestLatestFollowsModel(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(*testing.T, *database)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase(t, server))
		})
	}
	run("LaggingPartitions", func(t *testing.T, d *database) {
		latesttest.LaggingPartitions(t, d.modelFixture(""), latesttest.Size{Seed: 1, Keys: 20, Steps: 72, Load: 12})
	})
	run("AnyOrder/created", func(t *testing.T, d *database) {
		latesttest.AnyOrder(t, d.modelFixture(""), latesttest.Size{Keys: 200, Steps: 1500, Load: 150})
	})
	run("AnyOrder/existing", func(t *testing.T, d *database) { // tags needs a text COPY
		latesttest.AnyOrder(t, d.modelFixture("body text, tags text[]", "bad"), latesttest.Size{Seed: 1, Keys: 200, Steps: 1500, Load: 150})
	})
	for seed, load := range []int{8, 60, 2000} {
		run(fmt.Sprint("ChangedKeys/", seed), func(t *testing.T, d *database) {
			const held = "SELECT count(*) FROM _twg_carried WHERE kind = 'value'"
			f := d.modelFixture("body text NOT NULL", "bad", "a\x00b")
			f.BeforeRebuild = func() {
				d.ask(held, "0")
				d.exec("UPDATE orders SET body = 'wrong', _extra = NULL")
			}
			latesttest.ChangedKeys(t, f, latesttest.Size{Seed: uint64(seed), Keys: 25, Steps: 300, Load: load})
			d.ask(held, "0")
		})
	}
	run("RecordsWithoutRows", func(t *testing.T, d *database) {
		latesttest.RecordsWithoutRows(t, d.modelFixture(""), latesttest.Size{Keys: 6, Steps: 30, Load: 12})
	})
}

func TestRowsOfAReplicaHaveTheTimestampOfTheirVersion(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	s := d.modelFixture("body text").Sink().(*Sink)
	version := keyed.VersionOf(orders0).With(&record.Record{Timestamp: 1234})
	d.exec("INSERT INTO orders (id, __kafka_topic, __kafka_partition, __kafka_offset, _twg_version) VALUES (1, $1, 0, 0, $2), (2, $1, 0, 1, NULL)", orders0.Topic, version[:])
	var got []int64
	for row, err := range s.ReadRows(t.Context(), orders0, sinks.Prefix(2)) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.Timestamp)
	}
	if fmt.Sprint(got) != "[1234 0]" {
		t.Errorf("the timestamps are %v", got)
	}
}
