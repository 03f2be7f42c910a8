package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cluster/rpc/rpctest"
)

const (
	brokerHost = "broker"
	senderHost = "sender"
)

// sources are the broker and the producers.
type sources struct {
	broker   *kfake.Cluster
	producer *kgo.Client
	sender   *http.Client

	people   int
	active   map[string]*[3]person // by stream: those who are sending
	posting  int                   // records whose requests are in progress
	failures int                   // of HTTP requests so far
	quiet    bool                  // the producers send nothing, so that an action knows which records a file has
}

// person sends a few records, changes their address halfway, and then never returns.
type person struct {
	name  string
	topic string // of all their records; empty for HTTP
	left  int    // records
}

const recordsPerPerson = 4

func newSources(network *rpctest.Network, topics []string) *sources {
	host := network.Host(senderHost)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	listen := func(string, string) (net.Listener, error) { return network.Host(brokerHost).Listen(":9092") }
	return &sources{
		broker:   must(kfake.NewCluster(kfake.ListenFn(listen), kfake.Ports(9092), kfake.SeedTopics(3, topics...))),
		producer: must(kgo.NewClient(kgo.SeedBrokers(brokerHost+":9092"), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.MetadataMaxAge(time.Hour))),
		sender:   &http.Client{Timeout: 40 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}},
		active:   map[string]*[3]person{orders: {}, clicks: {}},
	}
}

// produce sends records to both streams, and repeats a few of them. stop waits for the last responses.
func (o *operator) produce() (stop func()) {
	stopSending := o.repeat(func() time.Duration { return o.between(0, o.Traffic) }, func() {
		if o.sources.quiet {
			return
		}
		e := o.newEntry(pick(o, streams))
		times := 1
		if o.oneIn(10) {
			times = 2
		}
		o.fork().send(e, times)
	})
	return func() {
		stopSending()
		o.awaitResponses()
	}
}

func (w *world) awaitResponses() {
	w.await("the HTTP requests to succeed", func() bool { return w.sources.posting == 0 })
}

func (o *operator) newEntry(stream string) *entry {
	p := &o.sources.active[stream][o.IntN(3)]
	if p.left == 0 {
		o.sources.people++
		*p = person{name: fmt.Sprintf("person%05d", o.sources.people), left: recordsPerPerson}
		if stream == orders {
			p.topic = pick(o, o.current().TopicNames())
		}
	}
	email := p.name + ".old@example.com"
	if p.left <= recordsPerPerson/2 {
		email = p.name + ".new@example.com"
	}
	p.left--
	e := &entry{event: event{len(o.ledger), p.name, email, 1 + o.IntN(99)}, stream: stream, topic: p.topic, sent: time.Now(), offset: -1, oldest: o.applied}
	o.ledger = append(o.ledger, e)
	return e
}

// send delivers a record one or more times. HTTP requests continue in the background, on random nodes, until they succeed.
func (o *operator) send(e *entry, times int) {
	value := must(json.Marshal(e.event))
	if e.stream == orders {
		e.copies += times
		var r *kgo.Record
		for range times {
			r = &kgo.Record{Topic: e.topic, Key: []byte(e.Person), Value: value}
			o.outside(func() { check(o.sources.producer.ProduceSync(context.Background(), r).FirstErr()) })
		}
		e.partition, e.offset = r.Partition, r.Offset
		e.arrived = time.Now()
		return
	}
	o.sources.posting++
	o.spawn(func() {
		tried := map[*machine]bool{} // a node recognizes the retries that reach it again
		for times > 0 {
			m := pick(o, o.members())
			tried[m] = true
			e.copies = len(tried)
			if o.post(m, e.ID, value) {
				times--
				continue
			}
			o.sources.failures++
			o.sleep(o.between(time.Second, 10*time.Second))
		}
		e.acknowledged = time.Now()
		e.arrived = e.acknowledged
		o.sources.posting--
	})
}

func (w *world) post(m *machine, id int, value []byte) (stored bool) {
	request := must(http.NewRequest(http.MethodPost, "http://"+m.name+":8080/", bytes.NewReader(value)))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", fmt.Sprint(id))
	w.outside(func() {
		response, err := w.sources.sender.Do(request)
		if err == nil {
			stored = response.StatusCode == http.StatusOK
			check(response.Body.Close())
		}
	})
	return stored
}

// noteCommits marks the records whose offsets twgd has committed to the broker.
func (w *world) noteCommits() {
	group := w.sources.broker.GroupInfo("twgd")
	if group == nil {
		return
	}
	for _, e := range w.ledger {
		if e.acknowledged.IsZero() && e.offset >= 0 && e.offset < group.Commits[e.topic][e.partition].Offset {
			e.acknowledged = time.Now()
		}
	}
}
