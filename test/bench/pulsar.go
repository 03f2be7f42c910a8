//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/log"

	"github.com/stream-arrow/twgd/test/servers"
)

// measurePulsar is Pulsar into raw in a local directory, beside Apache's client that discards, and then into
// another topic, beside that client copying it.
func measurePulsar(ctx context.Context, b *bench) (err error) {
	b.say("starting Pulsar")
	server, err := servers.Pulsar(ctx, servers.PulsarOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	client, err := pulsar.NewClient(pulsar.ClientOptions{URL: server.URL, Logger: log.DefaultNopLogger()})
	if err != nil {
		return err
	}
	defer client.Close()
	topic, w := fmt.Sprint("bench-", time.Now().Unix()), newWorkload(b.records, b.valueSize, b.partitions, time.Now())
	path := "persistent/public/default/" + topic
	if err := errors.Join(server.Admin(ctx, http.MethodPut, path+"/partitions", b.partitions, nil),
		server.Admin(ctx, http.MethodPut, path+"/subscription/retain", nil, nil), producePulsar(ctx, client, topic, w)); err != nil {
		return err
	}
	var twgd, bare costs
	for run := range b.runs {
		own, err := b.pulsarPass(ctx, fmt.Sprintf("{url: %q, topics: [%s], subscription: run-%d}", server.URL, topic, run), "", "twg_raw_records_total")
		if err != nil {
			return err
		}
		other, err := measure(func() error { return copyPulsar(ctx, client, topic, "", w) })
		if err != nil {
			return err
		}
		twgd, bare = append(twgd, own), append(bare, other)
	}
	n, r := b.records, &b.report
	r.add("twgd", "records/s", twgd.perSecond(n))
	r.add("twgd, with its start and stop", "records/CPU-s", twgd.perCPUSecond(n))
	r.add("bare client that discards", "records/s", bare.perSecond(n))
	r.add("bare client that discards", "records/CPU-s", bare.perCPUSecond(n))
	r.add("rate of twgd / bare client", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)), aim{AtLeast: 0.5})
	return b.measurePulsarSink(ctx, server, client, topic, w)
}

// measurePulsarSink copies a topic into new ones that have deduplication.
func (b *bench) measurePulsarSink(ctx context.Context, server *servers.PulsarServer, client pulsar.Client, from string, w workload) error {
	namespace := "public/" + from
	if err := errors.Join(server.Admin(ctx, http.MethodPut, "namespaces/"+namespace, nil, nil),
		server.Admin(ctx, http.MethodPost, "namespaces/"+namespace+"/deduplication", true, nil)); err != nil {
		return err
	}
	var twgd, bare costs
	for run := range b.runs {
		ours, theirs := fmt.Sprint(namespace, "/twgd-", run), fmt.Sprint(namespace, "/bare-", run)
		for _, to := range []string{ours, theirs} {
			if err := server.Admin(ctx, http.MethodPut, "persistent/"+to+"/partitions", b.partitions, nil); err != nil {
				return err
			}
		}
		own, err := b.pulsarPass(ctx, fmt.Sprintf("{url: %q, topics: [%s]}", server.URL, from),
			fmt.Sprintf("{name: copy, pulsar: {url: %q, topic: %s}}", server.URL, ours), "twg_sink_rows_total")
		if err != nil {
			return err
		}
		other, err := measure(func() error { return copyPulsar(ctx, client, from, theirs, w) })
		if err != nil {
			return err
		}
		twgd, bare = append(twgd, own), append(bare, other)
	}
	n, r := b.records, &b.report
	r.add("twgd into a topic, with raw and record ids", "records/s", twgd.perSecond(n))
	r.add("bare client that copies", "records/s", bare.perSecond(n))
	r.add("rate of the sink / bare client", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)), aim{AtLeast: 0.5})
	r.add("the sink / bare client, by CPU", "ratio", ratios(twgd.perCPUSecond(n), bare.perCPUSecond(n)))
	return nil
}

// pulsarPass runs a node until a metric has counted all records. sink may be empty.
func (b *bench) pulsarPass(ctx context.Context, source, sink, metric string) (c cost, err error) {
	dir, err := b.scratch()
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := launch(b.twgd, dir, "id: bench", fmt.Sprintf("streams:\n  - {name: bench, source: {pulsar: %s}, raw: {to: \"file://%s/raw\"}, sinks: [%s]}\n", source, dir, sink), nil)
	if err == nil {
		err = n.awaitReady(ctx)
	}
	if err != nil {
		return c, err
	}
	return n.finish(ctx, metric, b.records)
}

func producePulsar(ctx context.Context, client pulsar.Client, topic string, w workload) error {
	var failed firstError
	for number, records := range w {
		p, err := client.CreateProducer(pulsar.ProducerOptions{Topic: fmt.Sprint(topic, "-partition-", number), SendTimeout: 5 * time.Minute})
		if err != nil {
			return err
		}
		for _, r := range records {
			p.SendAsync(ctx, &pulsar.ProducerMessage{Key: string(r.Key), Payload: r.Value},
				func(_ pulsar.MessageID, _ *pulsar.ProducerMessage, err error) { failed.note(err) })
		}
		failed.note(p.FlushWithCtx(ctx))
		p.Close()
	}
	return failed.get()
}

// copyPulsar reads all partitions at once, each with a reader that has the client's defaults. Unless to is empty, it
// sends the messages there, routed by key and compressed like those of the sink.
func copyPulsar(ctx context.Context, client pulsar.Client, from, to string, w workload) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var failed firstError
	var p pulsar.Producer
	if to != "" {
		if p, err = client.CreateProducer(pulsar.ProducerOptions{Topic: to, CompressionType: pulsar.LZ4, SendTimeout: 5 * time.Minute}); err != nil {
			return err
		}
		defer p.Close()
	}
	acknowledged := func(_ pulsar.MessageID, _ *pulsar.ProducerMessage, err error) {
		if err != nil {
			failed.note(err)
		}
	}
	var running sync.WaitGroup
	for number, records := range w {
		running.Go(func() {
			r, err := client.CreateReader(pulsar.ReaderOptions{Topic: fmt.Sprint(from, "-partition-", number), StartMessageID: pulsar.EarliestMessageID()})
			if err == nil {
				defer r.Close()
			}
			for i := 0; i < len(records) && err == nil; i++ {
				var m pulsar.Message
				if m, err = r.Next(ctx); err == nil && p != nil {
					p.SendAsync(ctx, &pulsar.ProducerMessage{Key: m.Key(), Payload: m.Payload()}, acknowledged)
				}
			}
			failed.note(err)
		})
	}
	if running.Wait(); p != nil {
		failed.note(p.FlushWithCtx(ctx))
	}
	return failed.get()
}
