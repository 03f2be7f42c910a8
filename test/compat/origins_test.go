//go:build e2e

package compat

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goamqp "github.com/Azure/go-amqp"
	"github.com/coder/websocket"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
	"github.com/stream-arrow/twgd/test/sharinglab"
)

//go:embed connectors.py
var connectorsScript string

// Record i of every origin has the id firstID+i and the name "Zoë i", here and in connectors.py. The
// fixtures depend on that.
const firstID = 1<<53 + 1

func document(i int) string {
	return fmt.Sprintf(`{"id":%d,"name":"Zoë %d","at":%d,"parts":[{"side":"left"},{"side":"right"}]}`, firstID+i, i, watermark(i))
}

// watermark is equal for so many of the released records that the position does not fit in the cursor.
func watermark(i int) int { return (i + 30) / 70 }

// change returns the key of record i in the topic changes, and whether the record deletes it. Most
// keys do not change after the upgrade.
func change(i int) (key string, deletes bool) {
	keys := 30
	if i >= releasedTo {
		keys = 10
	}
	return fmt.Sprint("key-", i%keys), i%7 == 6
}

// origins is a deployment of testdata/connectors.yaml with the servers that its sources read.
type origins struct {
	*warehouse
	published atomic.Int64 // the records that the API and the feed serve
	countFile string       // the same for the Flight server
}

func (s *services) startOrigins(d *deployment) *origins {
	o := &origins{warehouse: s.warehouseOf(d), countFile: filepath.Join(d.TempDir(), "count")}
	writeFile(d.T, d.config, readFile(d.T, "testdata/connectors.yaml"))
	d.env["RABBITMQ"], d.env["ARTEMIS"] = s.rabbit.Address, s.artemis.Address

	sharing := sharinglab.New(d.path("delta"), d.Error)
	d.Cleanup(sharing.Listen())
	// A profile in the table's folder would become part of the fixture.
	d.env["PROFILE"] = filepath.Join(d.TempDir(), "profile")
	writeFile(d.T, d.env["PROFILE"], fmt.Sprintf(`{"shareCredentialsVersion":1,"endpoint":%q,"bearerToken":%q}`, sharing.Endpoint(), sharinglab.Token))

	mux := http.NewServeMux()
	mux.HandleFunc("/{pages}", o.servePage)
	mux.HandleFunc("/feed", o.serveFeed)
	web := httptest.NewServer(mux)
	d.Cleanup(web.Close)
	d.env["WEB"] = web.Listener.Addr().String()

	d.reserve("POSTS", "UPLOADS", "FLIGHTS")
	writeFile(d.T, o.countFile, "0")
	var flights sync.WaitGroup
	address := d.env["FLIGHTS"]
	flights.Go(func() {
		if err := servers.PythonJSON(d.Context(), connectorsScript, nil, nil, "serve_flight", address, o.countFile); d.Context().Err() == nil {
			d.Errorf("the Flight server exited: %v", err)
		}
	})
	d.Cleanup(flights.Wait)
	d.Cleanup(d.kill) // before the servers wait for its connections
	return o
}

// servePage serves a list in pages of 40 records. The path names the kind of paging.
func (o *origins) servePage(w http.ResponseWriter, r *http.Request) {
	query, pages := r.URL.Query(), r.PathValue("pages")
	since, _ := strconv.Atoi(query.Get("since"))
	first, _ := strconv.Atoi(query.Get("offset") + strings.TrimPrefix(query.Get("cursor"), "t"))
	page := struct {
		Data []json.RawMessage `json:"data"`
		Next string            `json:"next,omitempty"`
	}{Data: []json.RawMessage{}}
	i, end := first, int(o.published.Load())
	for ; i < end && len(page.Data) < 40; i++ {
		if watermark(i) >= since {
			page.Data = append(page.Data, json.RawMessage(document(i)))
		}
	}
	switch {
	case i >= end || pages == "offset":
	case pages == "cursor":
		page.Next = fmt.Sprint("t", i)
	default:
		query.Set("offset", strconv.Itoa(i))
		w.Header().Set("Link", fmt.Sprintf(`<http://%s/%s?%s>; rel="next"`, r.Host, pages, query.Encode()))
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(page) // the node may have stopped
}

// serveFeed resumes at the given id, so it repeats one message.
func (o *origins) serveFeed(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer conn.CloseNow()
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	ctx := conn.CloseRead(o.Context())
	for i := max(from-firstID, 0); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		for ; i < int(o.published.Load()) && conn.Write(ctx, websocket.MessageText, []byte(document(i))) == nil; i++ {
		}
	}
}

// writeFiles adds the records [from, to) to the origins that consist of files.
func (o *origins) writeFiles(from, to int) {
	o.Helper()
	start, end := strconv.Itoa(from), strconv.Itoa(to)
	concurrently(o.T, func(ctx context.Context) error {
		return servers.PythonJSON(ctx, connectorsScript, nil, new(any), "write_files", o.path("inbox"), start, end)
	}, func(ctx context.Context) error {
		return o.catalog.Python(ctx, connectorsScript, nil, new(any), "append_iceberg", start, end)
	}, func(ctx context.Context) error {
		return servers.DeltaPython(ctx, connectorsScript, nil, new(any), "append_delta", o.path("delta"), start, end)
	})
}

// publish makes the API, the feed and the Flight server offer all records below end.
func (o *origins) publish(end int) {
	o.published.Store(int64(end))
	writeFile(o.T, o.countFile, strconv.Itoa(end))
}

// enqueue adds the records [from, to) to both queues.
func (o *origins) enqueue(from, to int) {
	o.Helper()
	var messages []servers.Message
	for i := from; i < to; i++ {
		messages = append(messages, servers.Message{ID: fmt.Sprint("message-", i), Body: []byte(document(i))})
	}
	harness.Must(o, o.rabbit.Send(o.Context(), "rabbitmq", messages...))
	harness.Must(o, o.artemis.Send(o.Context(), "amqp", messages...))
}

// loseAcknowledgements leaves the records below end in both queues as delivered but not acknowledged.
// The node must not be running.
func (o *origins) loseAcknowledgements(end int) {
	o.Helper()
	o.enqueue(0, end)
	harness.Must(o, o.rabbit.Channel(func(c *amqp091.Channel) error {
		for range end {
			if _, ok, err := c.Get("rabbitmq", false); !ok {
				return errors.Join(errors.New("a message is missing"), err)
			}
		}
		return nil
	}))
	ctx, cancel := context.WithTimeout(o.Context(), patience)
	defer cancel()
	harness.Must(o, o.artemis.Session(ctx, func(session *goamqp.Session) error {
		receiver, err := session.NewReceiver(ctx, "amqp", &goamqp.ReceiverOptions{Credit: int32(end)})
		for i := 0; i < end && err == nil; i++ {
			_, err = receiver.Receive(ctx, nil)
		}
		return err
	}))
}

// send sends all records below end to the listeners. Those that were sent before are retries, which
// the node must recognize.
func (o *origins) send(end int) {
	o.Helper()
	harness.Must(o, servers.PythonJSON(o.Context(), connectorsScript, nil, new(any), "upload", o.env["UPLOADS"], strconv.Itoa(end)))
	for first := 0; first < end; first += 10 {
		var body strings.Builder
		for i := range 10 {
			fmt.Fprintln(&body, document(first+i))
		}
		harness.Await(o, "the HTTP source", patience, func() (string, bool) { return o.post(strconv.Itoa(first), body.String()) })
	}
}

func (o *origins) post(identity, body string) (result string, stored bool) {
	request, err := http.NewRequestWithContext(o.Context(), http.MethodPost, "http://"+o.env["POSTS"], strings.NewReader(body))
	harness.Must(o, err)
	request.Header = http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {identity}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error(), false
	}
	defer response.Body.Close()
	return response.Status, response.StatusCode == http.StatusOK
}

// produce adds the records [from, to) to both Kafka topics.
func (o *origins) produce(from, to int) {
	o.Helper()
	client := o.client()
	defer client.Close()
	var batch []*kgo.Record
	for i := from; i < to; i++ {
		key, deletes := change(i)
		update := &kgo.Record{Topic: "changes", Key: []byte(key), Timestamp: timeAt(i)}
		if !deletes {
			update.Value = []byte(document(i))
		}
		batch = append(batch, update, &kgo.Record{Topic: "orders", Value: []byte(document(i)), Timestamp: timeAt(i)})
	}
	harness.Must(o, client.ProduceSync(o.Context(), batch...).FirstErr())
}
