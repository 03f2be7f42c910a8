//go:build e2e

package main

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	flatOrderTopic = "bench_json"
	flatOrderJSON  = `{"id":%d,"customer":%d,"quantity":%d,"sku":"SKU-%06d","status":%q,"currency":%q,"city":%q,` +
		`"email":"user%d@example.com","note":%q,"price":%v,"gift":%t,"created_at":%q}`
	flatOrderColumns = "{id: bigint, customer: bigint, quantity: bigint, sku: text, status: text, currency: text, city: text, " +
		"email: text, note: text, price: double, gift: boolean, created_at: timestamp}"
	// decodeFlatOrders ends the configuration of a stream.
	decodeFlatOrders = "    decode: {value: {format: json, columns: " + flatOrderColumns + "}}\n"
)

// digest identifies a set of rows: their number, and the sum of a hash of each row's position and fields.
type digest struct {
	Rows int
	Sum  uint64
}

// newFlatOrders returns n JSON orders of 12 scalar fields and about 250 bytes, and their digest.
func newFlatOrders(n, partitions int, now time.Time) (workload, digest) {
	return newFlatOrdersOf(flatOrderTopic, n, partitions, now)
}

func newFlatOrdersOf(topic string, n, partitions int, now time.Time) (workload, digest) {
	rng := rand.New(rand.NewPCG(1, 2))
	oneOf := func(values ...string) string { return values[rng.IntN(len(values))] }
	w, d := make(workload, partitions), digest{Rows: n}
	for i := range n {
		customer, at := rng.IntN(5_000_000), now.Add(time.Duration(i)*10*time.Microsecond).UTC()
		value := fmt.Appendf(nil, flatOrderJSON, i, customer, 1+rng.IntN(9), rng.IntN(1e6), oneOf("created", "paid", "shipped", "returned"),
			oneOf("EUR", "USD", "PLN"), oneOf("Hamburg", "Lyon", "Gdansk", "Porto", "Utrecht"), customer,
			fmt.Sprintf("%s %08x", oneOf("invoice", "voucher", "locker"), rng.Uint32()), float64(100*rng.IntN(1000)+1+rng.IntN(99))/100,
			rng.IntN(8) == 0, at.Format("2006-01-02T15:04:05.000000Z"))
		p, offset := i%partitions, int64(i/partitions)
		w[p] = append(w[p], record.Record{Key: fmt.Appendf(nil, "%08x", i), Value: value, Offset: offset, Timestamp: at.UnixMilli()})
		hash := md5.Sum(fmt.Appendf(nil, "%s %d %d %s", topic, p, offset, value))
		d.Sum += binary.BigEndian.Uint64(hash[:])
	}
	return w, d
}

// digestScript rebuilds each record from its row with DuckDB, and hashes it as newFlatOrders does. The script
// before it defines the connection db and the table function scan.
const digestScript = `
rows, total = db.execute(f"""
    select count(*), sum(('0x' || md5(concat_ws(' ', __kafka_topic, __kafka_partition, __kafka_offset, to_json(struct_pack(
        id, customer, quantity, sku, status, currency, city, email, note, price, gift,
        created_at := strftime(make_timestamp(epoch_us(created_at)), '%Y-%m-%dT%H:%M:%S.%fZ')))))[:16])::ubigint)
    from {scan}(?)""", [sys.argv[1]]).fetchone()
print(json.dumps({"Rows": rows, "Sum": total % 2**64}))
`

// check compares the folder lake in dir with the produced records.
func (d digest) check(ctx context.Context, dir string) error { return d.compare(ctx, dir+"/lake") }

// compare compares the Parquet files below dir with the produced records.
func (d digest) compare(ctx context.Context, dir string) error {
	var got digest
	if err := servers.PythonJSON(ctx, "import duckdb, json, sys; db, scan = duckdb, 'read_parquet'"+digestScript, nil, &got, dir+"/**/*.parquet"); err != nil {
		return err
	}
	return d.equals(got)
}

// compareDelta compares the Delta table in dir with the produced records.
func (d digest) compareDelta(ctx context.Context, dir string) error {
	var got digest
	if err := servers.DeltaReaders(ctx, "db, scan = duck(), 'delta_scan'"+digestScript, nil, &got, dir); err != nil {
		return err
	}
	return d.equals(got)
}

func (d digest) equals(got digest) error {
	if got != d {
		return fmt.Errorf("the files differ from the produced records: digest %+v, want %+v", got, d)
	}
	return nil
}
