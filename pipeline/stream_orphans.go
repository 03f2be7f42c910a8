package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/adoption"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// perNode reports whether each node has a partition of its own, which no source reassigns.
func (c *Config) perNode() bool { return sources.Describe(c.Source.Options).PerNode }

// slot returns sources.Deps.Slot.
func (s *Stream) slot(ctx context.Context, o *openStream, exclusive bool) (int32, error) {
	switch {
	case exclusive:
		return 0, nil
	case s.cfg.perNode():
		return adoption.Slot(ctx, o.bucket, s.cfg.Name, s.opt.Node, s.opt.Ordinal)
	}
	return adoption.PreferredSlot(s.opt.Node, s.opt.Ordinal), nil
}

// openAdoption creates the watcher of partition owners, and returns where the intake stores records.
func (s *Stream) openAdoption(o *openStream, exclusive bool) sinks.Raw {
	opt := adoption.Options{Node: s.opt.Node, Peers: s.opt.Peers, Raw: o.raw, Lanes: o.lanes, Ingest: s.opt.Ingest, Once: s.opt.Once,
		PerNode: s.cfg.perNode(), Log: s.log}
	if s.opt.standalone() && o.relay == nil {
		opt.Readable = s.readable
	}
	o.owners = adoption.New(opt)
	if s.cfg.perNode() && !exclusive && o.relay == nil {
		return o.owners.Keeper()
	}
	return o.records()
}

// standalone reports whether the node keeps reading its source without a cluster.
func (o *Options) standalone() bool { return !o.Shared && o.Ingest && !o.Once }

// readable implements adoption.Options.Readable. If the source cannot list its partitions, any may have a reader. A node
// with a partition of its own needs no protection, because it takes that back within its next write.
func (s *Stream) readable(ctx context.Context) func(record.Partition) bool {
	if s.cfg.perNode() {
		return func(record.Partition) bool { return false }
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	logs, err := s.cfg.Source.Options.Ranges(ctx)
	if err != nil {
		return func(record.Partition) bool { return true }
	}
	listed := map[partitionName]record.Partition{}
	for p := range logs {
		listed[partitionName{p.Topic, p.Number}] = p
	}
	rule := s.cfg.split()
	return func(chain record.Partition) bool {
		chain = rule.Parent(chain)
		p, exists := listed[partitionName{chain.Topic, chain.Number}]
		recreated := p.Cluster == chain.Cluster && p.TopicID != chain.TopicID && chain.TopicID != [16]byte{}
		return exists && !recreated
	}
}

// addAdopted lists the partitions that this node has adopted.
func (s *Stream) addAdopted(st *Status, o *openStream) {
	listed := st.partitionNames()
	for _, a := range o.owners.Adopted() {
		p := newPartitionStatus(a.Partition, a.Raw.From, a.Raw.To)
		if p.Adopted, p.Pending = true, a.Pending; s.cfg.perNode() { // the source has nothing more
			p.End, p.Lag, p.Delay = p.RawNext, 0, new(float64)
		}
		if !listed[p.name()] { // a recreated topic has the same names
			st.Partitions, listed[p.name()] = append(st.Partitions, p), true
		}
	}
}

// doubtBacklogs is for a starting node that has not examined all partitions in raw.
func (st *Status) doubtBacklogs() {
	st.Settling = true
	for i := range st.Sinks {
		k := &st.Sinks[i]
		k.Behind, k.Delay, k.Done = Unknown, nil, nil
	}
}

// addOrphans adds partitions to those without a reader.
func (st *Status) addOrphans(orphans []adoption.Orphan) {
	for _, o := range orphans {
		u := UnreadPartition{Topic: o.Partition.Topic, Number: o.Partition.Number, Owner: o.Node}
		if !o.Since.IsZero() {
			u.For = seconds(time.Since(o.Since))
		}
		if i := slices.IndexFunc(st.Unread, func(v UnreadPartition) bool { return v.Topic == u.Topic && v.Number == u.Number }); i < 0 {
			st.Unread = append(st.Unread, u)
		} else {
			st.Unread[i].Owner = o.Node
		}
	}
}

// Account completes the status that Merge made of all: it adds the partitions in raw for which none of
// these nodes has answered, and their backlog. Tables get the state unknown if no node has reported on
// some of their partitions. silent says that some node did not answer. s is the
// stream on this node, and may be nil. Account reads raw only if nodes or partitions are missing.
func (st *Status) Account(ctx context.Context, s *Stream, all []NodeStatus, silent bool) {
	defer func() { st.Verdict = st.verdict() }()
	st.Settling = st.Settling && !silent
	var o *openStream
	if s != nil {
		o, _ = s.state()
	}
	defer st.doubtTables(o, all) // once all unread partitions are known
	if o == nil || silent && o.exclusive() || (silent || !o.owners.Current()) && o.raw.CheckOwned(ctx) != nil {
		st.Unchecked = s != nil || silent
		return
	}
	listed := st.partitionNames()
	answered := func(node string) bool {
		return slices.ContainsFunc(all, func(n NodeStatus) bool { return n.Node == node })
	}
	orphans := o.owners.Orphans(func(h raw.Holder, _ bool) bool {
		return !listed[partitionName{h.Partition.Topic, h.Partition.Number}] && (s.cfg.perNode() || !answered(h.Node))
	})
	st.addOrphans(orphans)
	for _, orphan := range orphans {
		owner := []string{orphan.Node}
		switch {
		case s.opt.Peers.Draining(orphan.Node):
			st.absent.stopping = union(st.absent.stopping, owner)
		case orphan.Node == "" || answered(orphan.Node):
		case s.opt.Peers.Of(orphan.Node).State == liveness.Left:
			st.absent.stopped = union(st.absent.stopped, owner)
		default:
			st.absent.unreachable = union(st.absent.unreachable, owner)
		}
	}
	behind, err := o.owners.Backlog(ctx, orphans)
	for i := range st.Sinks {
		if k := &st.Sinks[i]; err != nil {
			k.Behind, k.Delay, k.Done = Unknown, nil, nil
		} else if n := behind[k.id()]; n > 0 {
			k.Behind, k.Delay, k.Done = add(k.Behind, Count(n)), nil, nil
		}
	}
}

// countLeftOut adds to a finished load what its sinks lack of the partitions that it has not read, such as those of a
// deleted topic. A load is too short to adopt them.
func (o *openStream) countLeftOut(ctx context.Context, p *LoadProgress) error {
	if o.relay != nil { // there are no records to fill from
		return nil
	}
	for _, orphan := range o.owners.Orphans(func(h raw.Holder, _ bool) bool { return !h.Ours }) {
		lacking, err := o.owners.Lacking(ctx, orphan.Partition)
		if err != nil {
			return fmt.Errorf("cannot check that the sinks have the records of %v, which is no longer read: %w", orphan.Partition, err)
		}
		for i, l := range o.lanes {
			p.Sinks[i].Pending += lacking[l.Name()]
		}
	}
	return nil
}

// addStranded adds to a sink's backlog what it lacks of the partitions of standalone nodes that store nothing.
func (k *SinkStatus) addStranded(all []adoption.Stranded) {
	var lacking Count
	var first *adoption.Stranded
	for i, s := range all {
		if s.Err != nil {
			k.Behind, k.Delay, k.Done = Unknown, nil, nil
			k.Warnings = append(k.Warnings, fmt.Sprintf("cannot count the backlog of %v, which belongs to node %s: %v", s.Partition, s.Node, s.Err))
			return
		}
		if n := s.Lacking[k.id()]; n > 0 {
			lacking, first = lacking+Count(n), cmp.Or(first, &all[i])
		}
	}
	if first == nil {
		return
	}
	k.Behind, k.Delay, k.Done = add(k.Behind, lacking), nil, nil
	if worse("behind", k.State) {
		k.State = "behind"
	}
	k.Warnings = append(k.Warnings, fmt.Sprintf("it lacks %s of partitions that this node does not own, such as %v of node %s; "+
		"if that node has stopped, this node takes them over within 20 minutes", records(lacking), first.Partition, first.Node))
}

// owned lists what raw has of the partitions that this node may change, whether it reads them or not.
func (o *openStream) owned(ctx context.Context) map[record.Partition]record.Span {
	if o.exclusive() {
		return o.extents(ctx)
	}
	owned := o.raw.Owned()
	if o.relay != nil { // the chains have no records, and may be empty
		for p := range owned {
			if given, ok := o.lanes[0].Given(p); ok {
				owned[p] = given
			}
		}
	}
	return owned
}

// exclusive reports whether raw belongs to this process alone.
func (o *openStream) exclusive() bool { return !o.shared && o.chains != nil }

// stillOwned is owned after a check with the store, or nil if that fails. An idle node would
// otherwise work on a partition of which the next owner has stored more. It is also nil during a
// rebuild, which erasure and retention must wait for.
func (o *openStream) stillOwned(ctx context.Context) map[record.Partition]record.Span {
	owned, _ := o.checkOwned(ctx)
	return owned
}

func (o *openStream) checkOwned(ctx context.Context) (map[record.Partition]record.Span, error) {
	if running, err := permit.Running(ctx, o.bucket, o.name); running || err != nil {
		return nil, err
	}
	if err := o.raw.CheckOwned(ctx); err != nil {
		return nil, err
	}
	return o.owned(ctx), nil
}
