//go:build linux && e2e

package chaos

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// shop is the source of a stream with several tables, which faults rename, drop, expire and lock. All of them
// start empty, so the checker excuses none of their changes.
type shop struct {
	steady   shopTable // gets no fault, and so shows that the stream continues
	moving   shopTable // is renamed, or dropped and replaced by another
	expiring shopTable // loses partitions
	kept     shopTable // loses partitions, and matches keep_expired
}

const (
	shopStream = "shop"
	steadyName = "shop_steady"
	keptName   = "shop_kept"
)

// keptAhead is how many partitions the table kept has in advance, as with pg_partman. After a crash of the server, an
// unseen partition with rows cannot be told from an attached one, and requires a copy.
const keptAhead = 8

// shopTable is a table with its own producer. mu guards the other fields.
type shopTable struct {
	mu sync.Mutex
	*sourceTable
	writer *producer
	newest int // the number of the newest partition in use; it and the one before it get rows
	ahead  int // how many further partitions exist
}

func (s *soak) shopSource() source {
	src := s.slotSource(shopStream, "public.shop_*").migrating()
	src.config["postgres"].(object)["keep_expired"] = []string{"public." + keptName}
	src.seed = s.shop.create
	src.send = s.shop.send
	src.ready = s.shopReady
	return src
}

// shopReady also requires that raw has the end of the first copy of the table kept, which finds no rows. Any copied
// row of that table then shows a second copy.
func (s *soak) shopReady() (seen string, ok bool) {
	for _, t := range s.shop.tables() {
		if seen, ok := s.follows(shopStream, t.name); !ok {
			return seen, false
		}
	}
	if s.copies(keptName) == 0 {
		return keptName + " is not copied", false
	}
	key := keyPrefix(s.shop.kept.newest) + "first"
	s.shop.kept.mark(key)
	return s.replicated(keptName, key)
}

func (s *shop) tables() []*shopTable { return []*shopTable{&s.steady, &s.moving, &s.expiring, &s.kept} }

func (s *shop) create(p *producer) {
	s.steady.create(p, steadyName, "")
	s.moving.create(p, "shop_moving", "")
	s.expiring.createPartitioned(p, "shop_expiring", 0)
	s.kept.createPartitioned(p, keptName, keptAhead)
}

// send commits a transaction to a random table, unless a fault is using it.
func (s *shop) send(p *producer) {
	t := pick(p.dice, s.tables())
	if t.mu.TryLock() {
		defer t.mu.Unlock()
		t.changeRows()
		t.commit(t.writer)
	}
}

// create makes t a new, empty table. options follow the columns in CREATE TABLE.
func (t *shopTable) create(parent *producer, name, options string) {
	t.writer = parent.forTable(name)
	t.sourceTable = parent.createTable(name, options)
	t.writer.note(entry{Event: "named", Name: name})
}

func (t *shopTable) createPartitioned(parent *producer, name string, ahead int) {
	t.create(parent, name, "PARTITION BY RANGE (person)")
	t.newest, t.ahead = -ahead, ahead
	for range 2 + ahead {
		harness.Exec(parent.t, parent.bed.sourceDSN, fmt.Sprintf(t.nextPartition(), name))
	}
}

// nextPartition begins to use the next partition, and returns the statement that creates one more. %[1]s is the table.
func (t *shopTable) nextPartition() string {
	t.newest++
	number := t.newest + t.ahead
	return fmt.Sprintf("CREATE TABLE %s PARTITION OF %%[1]s FOR VALUES FROM ('%s') TO ('%s')", partitionName(number), keyPrefix(number), keyPrefix(number+1))
}

// partitionName does not match the source's pattern, so a detached partition is not read. %[1]s is the table.
func partitionName(number int) string { return fmt.Sprintf("part_%d_of_%%[1]s", number) }

func keyPrefix(partition int) string { return fmt.Sprintf("p%04d", partition) }

// changeRows adds a few changes to the transaction. A changed key can move its row to another partition.
func (t *shopTable) changeRows() {
	dice := t.writer.dice
	key := func() string { return keyPrefix(max(0, t.newest-dice.IntN(2))) + regular(dice) }
	for range 2 + dice.IntN(4) {
		t.changeRow(t.writer, key(), key())
	}
}

// mark commits a row whose key the producer does not use.
func (t *shopTable) mark(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.put(t.writer, key)
	t.commit(t.writer)
}

// follows reports whether the stream's slot exists, and a table is published and in the status. Every later change of
// the table must reach raw.
func (s *soak) follows(stream, table string) (seen string, ok bool) {
	if !slices.ContainsFunc(s.partitions(stream), func(p partitionStatus) bool { return p.Topic == "public."+table }) {
		return table + " is not in the status", false
	}
	const published = `SELECT FROM pg_replication_slots, pg_publication p JOIN pg_publication_rel ON prpubid = p.oid
		WHERE slot_name = '%s' AND confirmed_flush_lsn IS NOT NULL AND pubname = slot_name AND prrelid = '%s'::regclass`
	return table + " is not published to a slot", s.returnsRows(s.bed.sourceDSN, fmt.Sprintf(published, stream, table))
}

// partitions returns those of a stream that the responsive nodes read.
func (s *soak) partitions(stream string) (all []partitionStatus) {
	for _, n := range s.responsiveNodes() {
		if o, err := n.statusAt("/status"); err == nil {
			all = append(all, o.stream(stream).Partitions...)
		}
	}
	return all
}

// replicated reports whether the Postgres replica of a table has a key.
func (s *soak) replicated(table, key string) (seen string, ok bool) {
	return fmt.Sprintf("the replica of %s lacks %s", table, key), s.returnsRows(s.bed.dsn, fmt.Sprintf("SELECT FROM %s WHERE person = '%s'", table, key))
}

// eventually waits for something that other faults can delay. If it does not happen, the run ends with a finding.
func (s *soak) eventually(what string, look func() (seen string, ok bool)) bool {
	ok := s.await(what, time.Now().Add(*healFlag), look)
	if !ok {
		s.abort()
	}
	return ok
}
