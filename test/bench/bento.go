//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/codectest"
)

// bentoBatch is the number of records in a file or an INSERT. With a fifth of it Bento takes as much of
// its processor, with four times as many more.
const bentoBatch = 5000

// bentoFlow is what a pass of Bento is made of.
type bentoFlow struct {
	steps func(dir string) string                     // YAML of its processors and output
	check func(ctx context.Context, dir string) error // nil once its sink has all records
}

// bentoSchema is the schema of an order as Bento needs it: its decoder makes of a decimal a number
// that no other part of it understands, while it can read the bytes of one. Files get the instant as
// it is sent too, for they know no instants.
func bentoSchema(instants bool) string {
	plain := []string{`,"logicalType":"decimal","precision":12,"scale":2`, ""}
	if !instants {
		plain = append(plain, `,"logicalType":"timestamp-micros"`, "")
	}
	return strings.NewReplacer(plain...).Replace(codectest.OrderSchema)
}

// ordersToParquet writes a file of each batch, with a column for each field of an order, where
// checkParquet looks for it.
func ordersToParquet(f flow) bentoFlow {
	return bentoFlow{check: f.check, steps: func(dir string) string {
		return fmt.Sprintf(`
pipeline:
  processors:
    - avro: {operator: to_json, encoding: binary, schema: %q}
    - mutation: |
        root.amount = this.amount.parse_big_decimal(scale: 0).int64()
        root.note = this.note.string
        root.topic = metadata("kafka_topic")
        root.partition = metadata("kafka_partition")
        root.offset = metadata("kafka_offset")
    - parquet_encode:
        default_compression: zstd
        schema:
          - {name: topic, type: UTF8}
          - {name: partition, type: INT32}
          - {name: offset, type: INT64}
          - {name: order_id, type: UTF8}
          - {name: customer_id, type: INT64}
          - {name: status, type: UTF8}
          - {name: amount, type: DECIMAL64, decimal_precision: 12, decimal_scale: 2}
          - {name: currency, type: UTF8}
          - {name: created_at, type: INT64}
          - {name: note, type: UTF8, optional: true}
          - {name: shipping, type: STRUCT, fields: [{name: street, type: UTF8}, {name: city, type: UTF8}, {name: zip, type: UTF8}, {name: country, type: UTF8}]}
          - {name: items, type: LIST, fields: [{name: element, type: STRUCT, fields: [{name: sku, type: UTF8}, {name: quantity, type: INT32}, {name: price, type: DOUBLE}]}]}
          - {name: labels, type: MAP, fields: [{name: key, type: UTF8}, {name: value, type: UTF8}]}
          - {name: payment, type: STRUCT, optional: true, fields: [{name: string, type: UTF8, optional: true}, {name: long, type: INT64, optional: true}]}
          - {name: gift, type: BOOLEAN}
output:
  file: {codec: all-bytes, path: '%s/lake/bench/peer/${! metadata("kafka_partition") }/${! metadata("kafka_offset") }.parquet'}
`, bentoSchema(false), dir)
	}}
}

// orderTable are the columns that twgd makes of an order, and where the record was.
const orderTable = `(topic text, partition integer, "offset" bigint, order_id text, customer_id bigint, status text, amount numeric, currency text, created_at timestamptz,
	note text, shipping jsonb, items jsonb, labels jsonb, payment jsonb, gift boolean)`

// ordersToPostgres sends each batch as one JSON document, of which the server makes rows. Bento has
// no COPY, and its sql_insert, which sends each value as a parameter, takes more of its processor.
func (b *bench) ordersToPostgres(n int) bentoFlow {
	return bentoFlow{check: b.checkPeer(n), steps: func(string) string {
		return fmt.Sprintf(`
pipeline:
  processors:
    - avro: {operator: to_json, encoding: binary, schema: %q}
    - mutation: |
        root.amount = this.amount.parse_big_decimal(scale: 2)
        root.note = this.note.string
        root.topic = metadata("kafka_topic")
        root.partition = metadata("kafka_partition")
        root.offset = metadata("kafka_offset")
    - archive: {format: json_array}
output:
  sql_raw:
    driver: postgres
    dsn: %q
    query: INSERT INTO peer SELECT * FROM json_populate_recordset(null::peer, $1::json)
    args_mapping: root = [content().string()]
`, bentoSchema(true), b.dsn)
	}}
}

// checkPeer counts the rows of Bento's table once it has stopped growing, so that counting takes
// nothing from the server while it works.
func (b *bench) checkPeer(n int) func(context.Context, string) error {
	last := int64(-1)
	return func(ctx context.Context, _ string) error {
		var size int64
		if err := b.db.QueryRow(ctx, "SELECT pg_relation_size('peer')").Scan(&size); err != nil {
			return err
		}
		if size != last {
			last = size
			return errors.New("the table grows")
		}
		return b.checkPostgres(ctx, "peer", n)
	}
}

// sameOrders compares the contents of both tables.
func (b *bench) sameOrders(ctx context.Context) error {
	var sums [2]string
	for i, table := range []string{"typed", "peer"} {
		query := "SELECT sum(hashtextextended(ROW(order_id, customer_id, status, amount, currency, created_at, note, shipping, items, labels, payment, gift)::text, 0))::text FROM " + table
		if err := b.db.QueryRow(ctx, query).Scan(&sums[i]); err != nil {
			return err
		}
	}
	if sums[0] != sums[1] {
		return errors.New("the rows of twgd and Bento differ")
	}
	return nil
}

// startBento runs Bento over a topic, and returns since when it reads.
func (b *bench) startBento(ctx context.Context, program string, f bentoFlow, topic, dir string) (n *node, reading time.Time, err error) {
	b.groups++
	config := fmt.Sprintf(`
http: {enabled: false}
metrics: {none: {}}
input:
  kafka_franz:
    seed_brokers: [%q]
    topics: [%s]
    consumer_group: bench-%d
    checkpoint_limit: %d
    batching: {count: %d, period: 2s}
`, b.kafka.Brokers()[0], topic, b.groups, 2*bentoBatch, bentoBatch) + f.steps(dir)
	file := filepath.Join(dir, "bento.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, reading, err
	}
	if n, err = execute(filepath.Join(dir, "bento.log"), nil, program, "-c", file); err != nil {
		return nil, reading, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !strings.Contains(n.printed(), "new group session begun") {
		if err := n.sleep(ctx, 20*time.Millisecond); err != nil {
			return nil, reading, errors.Join(err, n.kill(), n.logTail())
		}
	}
	return n, time.Now(), nil
}

// bentoIdle measures what starting and ending take, over a topic without records.
func (b *bench) bentoIdle(ctx context.Context, program string, f bentoFlow) (u used, err error) {
	err = b.inScratch(func(dir string) error {
		n, _, err := b.startBento(ctx, program, f, emptyTopic, dir)
		if err != nil {
			return err
		}
		if err := n.sleep(ctx, 500*time.Millisecond); err != nil {
			return errors.Join(err, n.kill(), n.logTail())
		}
		u, err = n.stop()
		return err
	})
	return u, err
}

// bentoPass runs Bento over the topic once. Starting and ending, which idle has measured, are taken
// off.
func (b *bench) bentoPass(ctx context.Context, program string, f bentoFlow, topic string, idle used) (p pass, err error) {
	err = b.inScratch(func(dir string) error {
		n, begin, err := b.startBento(ctx, program, f, topic, dir)
		if err != nil {
			return err
		}
		end, err := n.awaitCheck(ctx, func(ctx context.Context) error { return f.check(ctx, dir) })
		if err != nil {
			return errors.Join(err, n.kill(), n.logTail())
		}
		u, err := n.stop()
		p = pass{cost: cost{cpu: u.cpu - idle.cpu, wall: end.Sub(begin)}, peak: u.peak}
		return errors.Join(err, f.check(ctx, dir)) // nothing has come twice at the end
	})
	return p, err
}

// awaitCheck asks until check finds nothing missing, and returns when that was.
func (n *node) awaitCheck(ctx context.Context, check func(context.Context) error) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		asked := time.Now()
		missing := check(ctx)
		if missing == nil {
			return asked, nil
		}
		if err := n.sleep(ctx, 100*time.Millisecond); err != nil {
			return asked, errors.Join(err, missing)
		}
	}
}
