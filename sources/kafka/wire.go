package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/kafkaconn"
)

// wire sends requests to brokers. Every method sends a new request to the broker responsible, and
// nothing comes from a cache.
type wire struct {
	*kgo.Client
	connector *kafkaconn.Connector
	isolation int8 // 1 means read_committed
	noEpochs  bool // leader epochs of the brokers are ignored
}

// patience is the timeout of one request.
const patience = 10 * time.Second

// topology describes the requested topics.
type topology struct {
	cluster string
	topics  map[string]topic
}

// topic is the current state of a topic. If err is set, the other fields are unknown.
type topic struct {
	id         topicID
	partitions map[int32]leader
	inSync     map[int32][]int32 // brokers, by partition
	err        error
}

// topicID is a topic's id, or zero if the brokers tell none. They begin to when they are upgraded.
type topicID [16]byte

// leader is the leader of a partition and its epoch.
type leader struct {
	broker int32
	epoch  int32
}

// topology requests the state of the named topics, or of all topics except internal ones if there
// are no names.
func (w *wire) topology(ctx context.Context, names []string) (topology, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, n := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(n)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, w.Client)
	if err != nil {
		return topology{}, err
	}
	seen := readTopology(resp, len(names) == 0)
	if w.noEpochs {
		for _, t := range seen.topics {
			for n, l := range t.partitions {
				t.partitions[n] = leader{l.broker, -1}
			}
		}
	}
	return seen, kerr.ErrorForCode(resp.ErrorCode)
}

func readTopology(resp *kmsg.MetadataResponse, all bool) topology {
	out := topology{topics: map[string]topic{}}
	if resp.ClusterID != nil {
		out.cluster = *resp.ClusterID
	}
	for _, rt := range resp.Topics {
		if rt.Topic == nil || all && rt.IsInternal {
			continue
		}
		t := topic{id: rt.TopicID, err: kerr.ErrorForCode(rt.ErrorCode), partitions: map[int32]leader{}, inSync: map[int32][]int32{}}
		for _, rp := range rt.Partitions {
			t.partitions[rp.Partition] = leader{rp.Leader, rp.LeaderEpoch}
			t.inSync[rp.Partition] = rp.ISR
		}
		out.topics[*rt.Topic] = t
	}
	return out
}

// spot is a partition with the leader to ask.
type spot struct {
	topic  string
	number int32
	leader
}

var errNoLeader = fmt.Errorf("the partition has no leader: %w", kerr.LeaderNotAvailable)

// offset returns the offset for a time in milliseconds, or for one of the special timestamps. It
// returns -1 for a time after the last record.
func (w *wire) offset(ctx context.Context, s spot, millis int64, isolation int8) (int64, error) {
	got := w.offsets(ctx, []spot{s}, millis, isolation)[key{s.topic, s.number}]
	return got.offset, got.err
}

// listedOffset is the answer about one partition.
type listedOffset struct {
	offset int64
	err    error
}

// offsets is offset for several partitions, with one request for each leader. The result has all of them.
func (w *wire) offsets(ctx context.Context, spots []spot, millis int64, isolation int8) map[key]listedOffset {
	byBroker := map[int32][]spot{}
	for _, s := range spots {
		byBroker[s.broker] = append(byBroker[s.broker], s)
	}
	out := make(map[key]listedOffset, len(spots))
	var mu sync.Mutex
	var asking sync.WaitGroup
	for broker, led := range byBroker {
		guard.Go(ctx, &asking, func() {
			listed, err := w.listOffsets(ctx, broker, led, millis, isolation)
			mu.Lock()
			defer mu.Unlock()
			for _, s := range led {
				k := key{s.topic, s.number}
				got, ok := listed[k]
				if !ok {
					got.err = cmp.Or(err, errNotListed)
				}
				out[k] = got
			}
		})
	}
	asking.Wait()
	return out
}

var errNotListed = errors.New("the ListOffsets response lacks the requested partition")

// listOffsets sends one request to a broker, about partitions that it leads.
func (w *wire) listOffsets(ctx context.Context, broker int32, spots []spot, millis int64, isolation int8) (map[key]listedOffset, error) {
	if broker < 0 {
		return nil, errNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	topics := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, s := range spots {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = s.number
		p.Timestamp = millis
		p.CurrentLeaderEpoch = s.epoch
		topics[s.topic] = append(topics[s.topic], p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for name, partitions := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = name
		t.Partitions = partitions
		req.Topics = append(req.Topics, t)
	}
	resp, err := w.Broker(int(broker)).Request(ctx, req)
	if err != nil {
		return nil, err
	}
	listed := make(map[key]listedOffset, len(spots))
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			listed[key{t.Topic, p.Partition}] = listedOffset{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return listed, nil
}

// from returns the offset that a start means for a partition.
func (w *wire) from(ctx context.Context, s spot, millis int64) (int64, error) {
	at, err := w.offset(ctx, s, millis, w.isolation)
	if err == nil && at < 0 && millis >= 0 { // the time is after the last record
		at, err = w.offset(ctx, s, askLatest, w.isolation)
	}
	return at, err
}

// extent returns the range of the log, and where the epoch of the place ends in it.
func (w *wire) extent(ctx context.Context, s spot, at place) (log extent, err error) {
	if log.start, err = w.offset(ctx, s, askEarliest, 0); err != nil {
		return log, fmt.Errorf("fetching the log start offset: %w", err)
	}
	if log.end, err = w.offset(ctx, s, askLatest, 0); err != nil {
		return log, fmt.Errorf("fetching the log end offset: %w", err)
	}
	if at.epoch < 0 || s.epoch < 0 {
		return log, nil
	}
	log.epochEnd, err = w.epochEnd(ctx, s, at.epoch)
	switch {
	case err == nil:
		log.asked = true
	case !answered(err) && !w.offers(ctx, w.Broker(int(s.broker)), kmsg.OffsetForLeaderEpoch, epochVersion):
	default:
		return log, fmt.Errorf("fetching the end offset of leader epoch %d: %w", at.epoch, err)
	}
	return log, nil
}

// epochVersion is the first version of OffsetForLeaderEpoch that is of use to a consumer.
const epochVersion = 2

// offers reports whether a broker knows a version of a request. It returns true if the broker does
// not answer. The client does not tell this case from others by its errors.
func (w *wire) offers(ctx context.Context, broker kmsg.Requestor, key kmsg.Key, version int16) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got, err := broker.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return true
	}
	for _, k := range got.(*kmsg.ApiVersionsResponse).ApiKeys {
		if k.ApiKey == int16(key) {
			return k.MaxVersion >= version
		}
	}
	return false
}

var errOldAnswer = errors.New("the broker supports only an older version of the request")

func (w *wire) epochEnd(ctx context.Context, s spot, epoch int32) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = s.number, s.epoch, epoch
	t := kmsg.NewOffsetForLeaderEpochRequestTopic()
	t.Topic, t.Partitions = s.topic, []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{t}
	got, err := w.Broker(int(s.broker)).Request(ctx, req)
	if err != nil {
		return 0, err
	}
	resp := got.(*kmsg.OffsetForLeaderEpochResponse)
	switch {
	case resp.Version < epochVersion:
		return 0, errOldAnswer
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return 0, errors.New("the OffsetForLeaderEpoch response lacks the requested partition")
	}
	rp := resp.Topics[0].Partitions[0]
	return rp.EndOffset, kerr.ErrorForCode(rp.ErrorCode)
}

// commit is the committed offset of one partition.
type commit struct {
	offset   int64
	metadata string
}

// committed returns the group's commits for all partitions of the topics. Partitions without a
// commit are missing in the result.
func (w *wire) committed(ctx context.Context, group string, topics map[string]topic) (map[key]commit, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	for name, t := range topics {
		rt := kmsg.NewOffsetFetchRequestGroupTopic()
		rt.Topic, rt.TopicID = name, t.id
		for n := range t.partitions {
			rt.Partitions = append(rt.Partitions, n)
		}
		g.Topics = append(g.Topics, rt)
	}
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, w.Client)
	if err != nil {
		return nil, err
	}
	return readCommits(resp, topics)
}

func readCommits(resp *kmsg.OffsetFetchResponse, topics map[string]topic) (map[key]commit, error) {
	names := map[topicID]string{}
	for name, t := range topics {
		names[t.id] = name
	}
	out := map[key]commit{}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, err
		}
		for _, t := range g.Topics {
			name := t.Topic
			if name == "" {
				name = names[t.TopicID]
			}
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, err
				}
				if c := (commit{offset: p.Offset}); p.Offset >= 0 {
					if p.Metadata != nil {
						c.metadata = *p.Metadata
					}
					out[key{name, p.Partition}] = c
				}
			}
		}
	}
	return out, nil
}

// byName is a fetch that names its topics. Later versions have only their ids, and some brokers
// offer those versions without telling ids.
type byName struct{ *kmsg.FetchRequest }

func (byName) MaxVersion() int16 { return 12 }

// fetch sends one fetch request to one broker.
func (w *wire) fetch(ctx context.Context, broker int32, req *kmsg.FetchRequest, named bool) (*kmsg.FetchResponse, error) {
	var sent kmsg.Request = req
	if named {
		sent = byName{req}
	}
	got, err := w.Broker(int(broker)).Request(ctx, sent)
	if err != nil {
		return nil, err
	}
	resp := got.(*kmsg.FetchResponse)
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// denied reports whether the answer means that an operator must grant a right.
func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed)
}
