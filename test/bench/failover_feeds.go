//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Names of the streams and their tables.
const (
	kafkaFeed = "failover_kafka"
	httpFeed  = "failover_http"
	filesFeed = "failover_files"
)

// feed sends numbered records to one stream, and watches them arrive in its table.
type feed struct {
	name, label string
	source      func(node int) string // keys of the stream's configuration
	share       int                   // partitions of each node
	every       time.Duration
	send        func(ctx context.Context, id int) error
	longest     time.Duration // wait in the last run

	mu      sync.Mutex
	count   int
	pending map[int]time.Time // by id: when it was first sent
}

func feedRecord(id int) string { return fmt.Sprintf(`{"n":%d}`, id) }

func (f *failover) openFeeds(ctx context.Context) error {
	const partitions = 6
	if _, err := f.b.kafka.CreateTopic(ctx, kafkaFeed, partitions, nil); err != nil {
		return err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(f.b.kafka.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	f.ends = append(f.ends, producer.Close)
	objects := f.s3.Client()
	f.feeds = []*feed{{
		name: kafkaFeed, label: "Kafka", share: partitions / len(f.nodes), every: 50 * time.Millisecond,
		source: func(int) string {
			return fmt.Sprintf("source: {kafka: {brokers: [%q], topics: [%s], group: %[2]s}}, decode: {value: {format: json, columns: {n: bigint}}}", f.b.kafka.Brokers()[0], kafkaFeed)
		},
		send: func(ctx context.Context, id int) error {
			return producer.ProduceSync(ctx, &kgo.Record{Topic: kafkaFeed, Partition: int32(id % partitions), Value: []byte(feedRecord(id))}).FirstErr()
		},
	}, {
		name: httpFeed, label: "HTTP", share: 1, every: 200 * time.Millisecond,
		source: func(node int) string { return fmt.Sprintf("source: {http: {listen: %q}}", f.listen[node]) },
		send: func(ctx context.Context, id int) error {
			for node := id; f.post(ctx, node%len(f.nodes), id) != nil && ctx.Err() == nil; node++ {
				time.Sleep(10 * time.Millisecond)
			}
			return ctx.Err()
		},
	}, {
		name: filesFeed, label: "files in a bucket", share: partitions / len(f.nodes), every: 250 * time.Millisecond,
		source: func(int) string {
			return fmt.Sprintf("source: {files: {from: %q, shards: %d}}", f.s3.URL(f.bucket, "in"), partitions)
		},
		send: func(ctx context.Context, id int) error {
			key := fmt.Sprintf("in/%06d.ndjson", id)
			_, err := objects.PutObject(ctx, &s3.PutObjectInput{Bucket: &f.bucket, Key: &key, Body: strings.NewReader(feedRecord(id) + "\n")})
			return err
		},
	}}
	return nil
}

func (f *failover) post(ctx context.Context, node, id int) error {
	return post(ctx, http.DefaultClient, f.listen[node], feedRecord(id))
}

// next returns the id of a record that is about to be sent.
func (f *feed) next() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pending == nil {
		f.pending = map[int]time.Time{}
	}
	f.count++
	f.pending[f.count] = time.Now()
	return f.count
}

// run sends records until stop is closed, and returns when the table has all of them.
func (f *feed) run(ctx context.Context, dsn string, stop <-chan struct{}) error {
	db, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	var sending sync.WaitGroup
	var failed firstError
	send, look := time.NewTicker(f.every), time.NewTicker(100*time.Millisecond)
	defer send.Stop()
	defer look.Stop()
	f.longest = 0
	for missing := 0; err == nil && failed.get() == nil; {
		select {
		case <-stop:
			send.Stop()
			stop = nil
		case <-send.C:
			id := f.next()
			sending.Go(func() { failed.note(f.send(ctx, id)) })
		case <-look.C:
			if missing, err = f.look(ctx, db); err != nil {
				err = fmt.Errorf("%s: waiting for %d rows: %w", f.label, missing, err)
			} else if missing == 0 && stop == nil {
				sending.Wait()
				return failed.get()
			}
		}
	}
	return errors.Join(err, failed.get())
}

// look notes the waits of the rows that have arrived, and returns how many have not.
func (f *feed) look(ctx context.Context, db *pgx.Conn) (missing int, err error) {
	f.mu.Lock()
	ids := slices.Collect(maps.Keys(f.pending))
	f.mu.Unlock()
	var arrived []int
	err = db.QueryRow(ctx, "SELECT array_agg(DISTINCT n) FROM "+f.name+" WHERE n = ANY($1)", ids).Scan(&arrived)
	const undefinedTable, undefinedColumn = "42P01", "42703"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == undefinedTable || e.Code == undefinedColumn) {
		err = nil // before the first row
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range arrived {
		f.longest = max(f.longest, time.Since(f.pending[id]))
		delete(f.pending, id)
	}
	return len(f.pending), err
}
