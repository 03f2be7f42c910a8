//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
)

// changeFeed chooses the keys of change events: half of a topic's events insert a row, 45% update a row, and 5% delete one.
type changeFeed struct {
	random *rand.Rand
	events map[string]int // the number of events so far, by topic
}

func newChangeFeed() *changeFeed {
	return &changeFeed{random: rand.New(rand.NewPCG(1, 2)), events: map[string]int{}}
}

// next returns the key of a topic's next event, and whether that event is a delete.
func (f *changeFeed) next(topic string) (id int, deleted bool) {
	event := f.events[topic]
	f.events[topic]++
	newest := event / 2
	if event%2 == 0 {
		return newest, false
	}
	return f.random.IntN(newest + 1), f.random.IntN(10) == 0
}

// measureReplicas returns a section that runs so many replicas beside as many appended tables, for one format after the other.
func measureReplicas(count int) func(context.Context, *bench) error {
	return func(ctx context.Context, b *bench) error {
		return errors.Join(measureTopics(count, deltaTables, deltaReplicas)(ctx, b), measureTopics(count, icebergTables, icebergReplicas)(ctx, b))
	}
}

// compareDelays reports the ratio of the longest delays, if a node with replicas has run beside one with appended tables.
func (m *manyTopics) compareDelays() {
	if len(m.nodes) == 2 && !m.nodes[0].layout.isReplica() && m.nodes[1].layout.isReplica() {
		appended, replicas := m.nodes[0], m.nodes[1]
		m.add(replicas, "longest delay / that of appended tables", "ratio", replicas.longestDelay/appended.longestDelay, aim{AtMost: 1.2})
	}
}

// auditReplicas stops each node that writes replicas, and compares its tables with raw. A count cannot show that the right rows were replaced.
func (m *manyTopics) auditReplicas(ctx context.Context) error {
	for _, n := range m.nodes {
		if !n.layout.isReplica() {
			continue
		}
		if _, err := n.stop(); err != nil {
			return err
		}
		m.say("%s: auditing", n.layout)
		n.proxy.SetLatency(0)
		audit, err := execute(filepath.Join(n.dir, "audit.log"), n.env, m.twgd, "audit", "--values", "-c", filepath.Join(n.dir, "twgd.yaml"))
		if err != nil {
			return err
		}
		select {
		case <-audit.ended:
		case <-ctx.Done():
			return errors.Join(ctx.Err(), audit.kill())
		}
		if !audit.cmd.ProcessState.Success() {
			return fmt.Errorf("%s: the audit has failed: %w", n.layout, audit.logTail())
		}
	}
	return nil
}
