package simulation

import (
	"context"
	"encoding/json"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/cli"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	twgdsources "github.com/stream-arrow/twgd/sources"
)

// A Kafka client costs more CPU time than all other parts of a history, so its source reads the model's records directly.

const historyPartitions = 2

func historyPartition(number int) record.Partition {
	return record.Partition{Cluster: "c", Topic: orders, Number: int32(number)}
}

// historyProgram is twgd with the source kind ledger.
func historyProgram() *cli.Program {
	kinds := builtin.Kinds()
	kinds["source"] = append(kinds["source"], config.Kind{Name: "ledger", Doc: "The records of a history.", New: func() any { return new(ledgerConfig) }})
	return &cli.Program{Build: program.Build, Format: nodeconfig.Format(kinds)}
}

// logs has the records of each partition, by offset. A process finds them in its context, under logsKey.
type logs [historyPartitions][]*account

type logsKey struct{}

func logsOf(ctx context.Context) logs { return ctx.Value(logsKey{}).(logs) }

// ledgerConfig implements sources.Config.
type ledgerConfig struct{}

func (*ledgerConfig) Check(twgdsources.Report)    {}
func (*ledgerConfig) Probe(context.Context) error { return nil }

func (*ledgerConfig) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", []string{orders}, ""
}

func (*ledgerConfig) New(twgdsources.Deps) (twgdsources.Source, error) { return &ledgerSource{}, nil }

func (*ledgerConfig) Ranges(ctx context.Context) (map[record.Partition]record.Span, error) {
	ranges := map[record.Partition]record.Span{}
	for number, log := range logsOf(ctx) {
		ranges[historyPartition(number)] = record.Span{To: int64(len(log))}
	}
	return ranges, nil
}

// ledgerSource assigns all partitions, and delivers the records that raw lacks.
type ledgerSource struct {
	gate     twgdsources.Gate
	assigned bool
	unread   []*record.Batch
}

func (s *ledgerSource) Open(_ context.Context, gate twgdsources.Gate) error {
	s.gate = gate
	return nil
}

func (s *ledgerSource) Next(ctx context.Context) (twgdsources.Event, error) {
	if !s.assigned {
		return s.assign(ctx)
	}
	if len(s.unread) > 0 {
		polled := twgdsources.Polled{Batches: s.unread}
		s.unread = nil
		return polled, nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s *ledgerSource) assign(ctx context.Context) (twgdsources.Event, error) {
	const epoch = 1
	var assigned twgdsources.Assigned
	for number, log := range logsOf(ctx) {
		p := historyPartition(number)
		start, err := s.gate(ctx, p, func(context.Context) (int64, error) { return 0, nil })
		if err != nil {
			return nil, err
		}
		assigned.Partitions = append(assigned.Partitions, twgdsources.Assignment{Partition: p, Epoch: epoch, Next: start.Next})
		batch := &record.Batch{Partition: p, Epoch: epoch, First: start.Next, Next: int64(len(log)), LeaderEpoch: -1}
		for _, a := range log[start.Next:] {
			batch.Records = append(batch.Records, record.Record{Offset: a.offset, Timestamp: a.sent.UnixMilli(), ProducerID: -1, LeaderEpoch: -1,
				Key: []byte(a.Person), Value: must(json.Marshal(a.event))})
		}
		if len(batch.Records) > 0 {
			s.unread = append(s.unread, batch.Weigh(nil))
		}
	}
	s.assigned = true
	return assigned, nil
}

func (*ledgerSource) Traits() twgdsources.Traits {
	return twgdsources.Traits{Kind: "ledger", Replayable: true}
}

func (*ledgerSource) Commit(context.Context, []twgdsources.Position) error { return nil }
func (*ledgerSource) Close(context.Context) error                          { return nil }
func (*ledgerSource) Buffered() int64                                      { return 0 }
func (*ledgerSource) Seek(record.Partition, int64)                         {}
func (*ledgerSource) Pause()                                               {}
func (*ledgerSource) Resume()                                              {}
func (*ledgerSource) Rejoin()                                              {}
