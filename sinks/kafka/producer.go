package kafka

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// destination is a partition that the sink writes.
type destination struct {
	topic     string
	partition int32
}

// producer is the sink's identity as an idempotent producer. The zero value has none yet.
//
// A broker acknowledges a batch without storing it if it has seen its sequence numbers. That makes
// resending safe, and would lose another batch with the same numbers. So while the outcome of a batch
// is unknown, its partition gets only that batch, or the sink takes a new identity.
type producer struct {
	id    int64
	epoch int16
	next  map[destination]int32
	doubt map[destination]*batch
}

// admits reports whether b may be sent under this identity.
func (p *producer) admits(to destination, b *batch) bool {
	unsettled := p.doubt[to]
	return p.next != nil && (unsettled == nil || unsettled == b) && int(p.next[to]) <= math.MaxInt32-b.messages
}

// stamp returns b with its sequence numbers. repeated says that it may have been stored before.
func (p *producer) stamp(to destination, b *batch) (stamped []byte, repeated bool) {
	repeated = p.doubt[to] == b
	p.doubt[to] = b
	return b.stamped(p.id, p.epoch, p.next[to]), repeated
}

// settle notes how many records of the latest batch the partition has stored: all or none.
func (p *producer) settle(to destination, stored int) {
	delete(p.doubt, to)
	p.next[to] += int32(stored)
}

func (s *sink) newProducer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/3)
	defer cancel()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	resp, err := req.RequestWith(ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil {
		s.producer = producer{resp.ProducerID, resp.ProducerEpoch, map[destination]int32{}, map[destination]*batch{}}
	}
	return err
}

// identityLost reports whether a broker has lost track of the producer, and has not stored the batch.
func identityLost(err error) bool {
	return err == kerr.OutOfOrderSequenceNumber || err == kerr.UnknownProducerID || err == kerr.InvalidProducerEpoch || err == kerr.InvalidProducerIDMapping
}
