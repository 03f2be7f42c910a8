//go:build linux && e2e

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

// record is what a producer sends. All streams have the same fields.
type record struct {
	ID    int64   `json:"id"`
	Key   string  `json:"key"`
	Value *string `json:"value"`        // JSON; nil for a tombstone
	Op    string  `json:"op,omitempty"` // in a table: opCreate or another of those constants

	at time.Time
}

// people names the keys of a stream. A group of keys is used for a while and then never again, so
// that they can be erased.
type people struct {
	mu      sync.Mutex
	used    int
	retired []string
}

const groupSize, recordsPerGroup = 4, 24

func (p *people) next(dice *rand.Rand) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := func(group, i int) string { return fmt.Sprintf("person-%d-%d", group, i) }
	group := p.used / recordsPerGroup
	if p.used%recordsPerGroup == 0 && group >= 2 { // a record of the previous group may still be sent again
		for i := range groupSize {
			p.retired = append(p.retired, name(group-2, i))
		}
	}
	p.used++
	return name(group, dice.IntN(groupSize))
}

func (p *people) former() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.retired...)
}

// regular returns one of a few keys that are used throughout a run, and never erased.
func regular(dice *rand.Rand) string { return fmt.Sprintf("regular-%d", dice.IntN(12)) }

// producer feeds one stream.
type producer struct {
	*soak
	stream *stream
	dice   *rand.Rand
	count  int64
	table  string // see entry.Table
}

// forTable returns a producer with its own ids, for one of the stream's tables.
func (p *producer) forTable(name string) *producer {
	return &producer{soak: p.soak, stream: p.stream, dice: rand.New(rand.NewPCG(p.seed, p.dice.Uint64())), table: name}
}

// run sends in bursts until ctx ends. The silences let the stream claim that it has caught up.
func (p *producer) run(ctx context.Context) {
	for {
		for range 10 + p.dice.IntN(30) {
			p.stream.source.send(p)
			if !sleep(ctx, between(p.dice, 50*time.Millisecond, 450*time.Millisecond)) {
				return
			}
		}
		for seconds := 3 + p.dice.IntN(15); seconds > 0 && p.leaving.Load() == nil; seconds-- {
			if !sleep(ctx, time.Second) {
				return
			}
		}
	}
}

var notes = []any{"plain", "", nil, "Zoë \"Z\" O'Neil", "tab\tand\nline \\", "注文 🧾"}

// next returns a new record, which is not journaled yet.
func (p *producer) next(key string) record { return p.nextWithNote(key, pick(p.dice, notes)) }

func (p *producer) nextWithNote(key string, note any) record {
	p.count++
	at := time.Now().UTC()
	if p.dice.IntN(8) == 0 {
		at = at.AddDate(0, 0, -1-p.dice.IntN(2))
	}
	items := make([]object, p.dice.IntN(4))
	for i := range items {
		items[i] = object{"sku": fmt.Sprintf("sku-%d", p.dice.IntN(1000)), "qty": 1 + p.dice.IntN(9)}
	}
	body, err := json.Marshal(object{"id": p.count, "person": key, "at": at.Format("2006-01-02T15:04:05.000000Z"), "items": items,
		"amount": json.Number(fmt.Sprintf("%d.%02d", p.dice.IntN(2000)-500, p.dice.IntN(100))), "note": note})
	harness.Must(p.t, err)
	return record{ID: p.count, Key: key, Value: new(string(body)), at: at}
}

func (p *producer) note(e entry) {
	e.Stream = p.stream.Name
	e.Table = p.table
	p.journal.add(e)
}

// lines journals up to most new records, and returns them as NDJSON.
func (p *producer) lines(most int) (ids []int64, body string) {
	for range 1 + p.dice.IntN(most) {
		r := p.next(p.stream.people.next(p.dice))
		p.note(entry{Event: "sent", Record: &r})
		ids, body = append(ids, r.ID), body+*r.Value+"\n"
	}
	return ids, body
}

func (s *soak) createTopic(name string, partitions int32) {
	_, err := s.bed.kafka.CreateTopic(s.t.Context(), name, partitions, nil)
	harness.Must(s.t, err)
}

type kafkaOptions struct {
	repeatEvery int  // one record in so many is sent again, to any partition
	keyed       bool // a key stays in its partition, some keys are used throughout, and there are tombstones
}

func (s *soak) kafkaSource(topic string, o kafkaOptions) source {
	const partitions = 3
	s.createTopic(topic, partitions)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.bed.kafka.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	harness.Must(s.t, err)
	s.t.Cleanup(client.Close)
	produce := func(p *producer, r record) {
		message := &kgo.Record{Topic: topic, Partition: p.dice.Int32N(partitions), Key: []byte(r.Key), Timestamp: r.at}
		if o.keyed {
			message.Partition = int32(crc32.ChecksumIEEE(message.Key) % partitions)
		}
		if r.Value != nil {
			message.Value = []byte(*r.Value)
		}
		p.note(entry{Event: "sent", Record: &r})
		harness.Must(s.t, client.ProduceSync(s.t.Context(), message).FirstErr())
		p.note(entry{Event: "acknowledged", IDs: []int64{r.ID}, Place: []int64{int64(message.Partition), message.Offset}})
	}
	var previous record
	send := func(p *producer) {
		if o.repeatEvery > 0 && previous.ID > 0 && p.dice.IntN(o.repeatEvery) == 0 {
			produce(p, previous)
		}
		key := p.stream.people.next(p.dice)
		if o.keyed && p.dice.IntN(3) == 0 {
			key = regular(p.dice)
		}
		previous = p.next(key)
		if o.keyed && p.dice.IntN(8) == 0 {
			previous.Value = nil
		}
		produce(p, previous)
	}
	return source{send: send, notice: 5 * time.Second, server: broker, config: object{"kafka": object{"brokers": s.bed.kafka.FaultyBrokers(),
		"topics": []string{topic}, "group": topic, "session_timeout": "15s"}}}
}

// sourceFile is an object for the files source.
type sourceFile struct {
	key string
	ids []int64
}

func (p *producer) upload(folder string) sourceFile {
	ids, body := p.lines(8)
	key := fmt.Sprintf("%s/%08d.ndjson", folder, ids[0])
	p.putObject(key, []byte(body))
	p.note(entry{Event: "acknowledged", IDs: ids})
	return sourceFile{key, ids}
}

func (s *soak) filesSource(folder string) source {
	send := func(p *producer) {
		if p.dice.IntN(4) == 0 {
			p.upload(folder)
		}
	}
	// With this poll, the manual promises that a lag of zero is based on a listing of the last 9 seconds.
	return source{send: send, notice: 10 * time.Second, server: store,
		config: object{"files": object{"from": s.bed.location(folder), "key": "person", "shards": 3, "poll": "2s", "settle": "1s"}}}
}

func (s *soak) httpSource(listen string) source {
	send := func(p *producer) {
		if p.dice.IntN(2) > 0 {
			return
		}
		ids, body := p.lines(3)
		r := request{producer: p, listen: listen, ids: ids, body: body}
		dice := rand.New(rand.NewPCG(p.dice.Uint64(), 0))
		s.producers.Go(func() { r.deliver(dice) })
	}
	return source{send: send, config: object{"http": object{"listen": listen, "key": "person", "timeout": "5s"}}}
}

// request is a POST with an Idempotency-Key.
type request struct {
	*producer
	listen string
	ids    []int64
	body   string
}

// deliver retries until a node acknowledges, mostly on the same node. It repeats some acknowledged
// requests, like a client that has lost the response.
func (r request) deliver(dice *rand.Rand) {
	n := cmp.Or(r.leaving.Load(), pick(dice, r.nodes))
	for !r.post(n) {
		if !sleep(r.ctx, time.Second) {
			return
		}
		if dice.IntN(4) == 0 {
			n = pick(dice, r.nodes)
		}
	}
	r.note(entry{Event: "acknowledged", IDs: r.ids})
	if dice.IntN(10) == 0 && sleep(r.ctx, between(dice, 0, 2*time.Second)) {
		r.post(n)
	}
}

// post connects from the node's own host, so clients also reach a node that is cut off from its peers.
func (r request) post(n *node) (acknowledged bool) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := n.Host().Dial(ctx, network, address)
		if err == nil {
			r.note(entry{Event: "posted", IDs: r.ids, Node: n.Name})
		}
		return conn, err
	}}
	req, err := http.NewRequestWithContext(r.ctx, http.MethodPost, "http://"+r.listen, strings.NewReader(r.body))
	harness.Must(r.t, err)
	req.Header.Set("Content-Type", "application/x-ndjson")
	req.Header.Set("Idempotency-Key", fmt.Sprint(r.ids[0]))
	resp, err := (&http.Client{Transport: transport, Timeout: 8 * time.Second}).Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK, http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusServiceUnavailable:
	default:
		text, _ := io.ReadAll(resp.Body) // only for the message
		r.report(finding{Kind: "refused", Where: r.stream.Name, Text: fmt.Sprintf("%s answered a valid request with %s: %s", n.Name, resp.Status, text)})
	}
	return resp.StatusCode == http.StatusOK
}
