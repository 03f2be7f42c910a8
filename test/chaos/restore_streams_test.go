//go:build linux && e2e

package chaos

import (
	"slices"
	"time"
)

const (
	// witness is the sink of each stream that stays reachable, and so shows that ingestion continues.
	witness = "witness"
	// keptFiles is the stream whose source still has some of the files that raw loses.
	keptFiles = "drops"
	// ledger is the stream of the Postgres source.
	ledger = "ledger"
)

// restoreStreams returns the streams of the restore test. Their sources bypass the proxies of
// Kafka and Postgres, so that an outage affects only sinks.
func (s *soak) restoreStreams() []*stream {
	topic := s.kafkaSource("orders", kafkaOptions{})
	topic.config["kafka"].(object)["brokers"] = s.bed.kafka.Brokers()
	table := s.postgresSource(ledger)
	table.config["postgres"].(object)["dsn"] = s.bed.sourceDSN
	return []*stream{
		{Name: "orders", source: topic, Sinks: s.appendSinks("orders")},
		{Name: "clicks", source: s.sequentialHTTPSource("127.0.0.1:8080"), Sinks: append(s.appendSinks("clicks"), s.replicas("clicks")...)},
		{Name: keptFiles, source: s.expiringFilesSource("in/drops", 2), Sinks: s.appendSinks(keptFiles)},
		{Name: "inbox", source: s.expiringFilesSource("in/inbox", 1), Sinks: s.appendSinks("inbox")},
		{Name: ledger, Table: true, source: table, Sinks: append(s.appendSinks(ledger), s.replicas(ledger)...)},
	}
}

func (s *soak) appendSinks(name string) []sink {
	return []sink{s.parquet(witness), s.parquet("lake"), s.postgres("db", name), s.iceberg("ice", name), s.delta("delta", name),
		s.kafkaSink("once", name+"-once").with("delivery", "exactly_once").ordered(), s.pulsarSink("pulsar", name)}
}

func (s *soak) replicas(name string) []sink {
	table := "latest_" + name
	return []sink{s.postgres("db_latest", table).latest(), s.iceberg("ice_latest", table).latest(), s.delta("delta_latest", table).latest()}
}

// sequentialHTTPSource sends one request at a time, and retries on the same node. Each record is
// therefore stored once, and the highest id of a key is its latest record.
func (s *soak) sequentialHTTPSource(listen string) source {
	src := s.httpSource(listen)
	src.lose = (*producer).sentIDs
	src.send = func(p *producer) {
		key := regular(p.dice)
		if p.dice.IntN(3) == 0 {
			key = p.stream.people.next(p.dice)
		}
		r := p.next(key)
		p.note(entry{Event: "sent", Record: &r})
		req, n := request{producer: p, listen: listen, ids: []int64{r.ID}, body: *r.Value + "\n"}, s.nodes[int(r.ID)%len(s.nodes)]
		for deadline := time.Now().Add(catchUpWithin); !req.post(n); {
			if time.Now().After(deadline) {
				s.report(finding{Kind: "refused", Where: p.stream.Name, Text: n.Name + " acknowledges no request"})
				s.abort()
			}
			if !sleep(s.ctx, time.Second) {
				return
			}
		}
		p.note(entry{Event: "acknowledged", IDs: req.ids})
	}
	return src
}

// expiringFilesSource deletes one of so many files when raw is restored.
func (s *soak) expiringFilesSource(folder string, oneIn int) source {
	var files []sourceFile
	src := s.filesSource(folder)
	src.send = func(p *producer) { files = append(files, p.upload(folder)) }
	src.lose = func(p *producer) (ids []int64) {
		files = slices.DeleteFunc(files, func(f sourceFile) bool {
			if p.dice.IntN(oneIn) > 0 {
				return false
			}
			s.deleteObject(f.key)
			ids = append(ids, f.ids...)
			return true
		})
		return ids
	}
	return src
}

func (p *producer) sentIDs() (ids []int64) {
	for id := range p.count {
		ids = append(ids, id+1)
	}
	return ids
}

// target is a sink of a stream.
type target struct {
	sink
	stream string
}

func (k target) String() string { return k.stream + "/" + k.Name }

func (s *soak) targets(selects func(target) bool) (selected []target) {
	for _, st := range s.streams {
		for _, k := range st.Sinks {
			if t := (target{k, st.Name}); selects(t) {
				selected = append(selected, t)
			}
		}
	}
	return selected
}

func anySink(target) bool { return true }

func isWitness(k target) bool { return k.Name == witness }
